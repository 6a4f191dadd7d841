package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// A test's embeddings show the near-duplicates that its queries have in its gallery. A dataset with a gallery of its own may also have
// training images of the queries' classes. No test embeds these training images, so their thumbnails are compared.

// NearTraining returns the queries of a fold of a pool that have a near-duplicate among its training images. It decodes nothing if the
// gallery has training images, or if the queries are of new classes.
func NearTraining(ctx context.Context, pool *dataset.Split, f Fold) (queries []int, err error) {
	trains := func(image int) bool {
		_, found := slices.BinarySearch(f.Train, image)
		return found
	}
	if slices.ContainsFunc(f.Gallery, trains) {
		return nil, nil
	}
	byClass := make([][]int, len(pool.Classes))
	for _, i := range slices.Concat(f.Train, f.Queries) { // A group that has a training image then begins with one.
		class := pool.Images[i].Class
		byClass[class] = append(byClass[class], i)
	}
	inBoth := slices.DeleteFunc(byClass, func(own []int) bool { return len(own) == 0 || !trains(own[0]) || trains(own[len(own)-1]) })
	pairs, err := compareWithin(ctx, pool, inBoth)
	for _, pair := range slices.Concat(pairs...) {
		if trains(pair[0]) && !trains(pair[1]) {
			queries = append(queries, pair[1])
		}
	}
	return queries, err
}
