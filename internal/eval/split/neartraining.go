package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// A test's embeddings show the near-duplicates that its queries have in its gallery. A dataset with a gallery of its own may also have
// training images of the queries' classes. No test embeds these training images, so their thumbnails are compared.

// ChecksNearTraining reports whether the test of a run calls NearTraining. It does for a user's own split, unless the recipe ignores
// near-duplicates.
func (p *Plan) ChecksNearTraining() bool {
	return p.Given && !p.set.IsPublished() && p.recipe.GroupsNearDuplicates()
}

// NearTraining returns the queries of a fold of a pool that have a near-duplicate among its training images. It decodes nothing if the
// gallery has training images, or if the queries are of new classes.
func NearTraining(ctx context.Context, pool *dataset.Split, f Fold) (queries []int, err error) {
	pairs, err := compareWithin(ctx, pool, trainingAndQueriesByClass(pool, f))
	if err != nil {
		return nil, err
	}
	// Images that are linked by near-duplicates form a group, and each pair has the first image of such a group and another of its
	// images. A class lists its training images first, so that first image is a training image if the group has any.
	for _, pair := range slices.Concat(pairs...) {
		if f.trainsOn(pair[0]) && !f.trainsOn(pair[1]) {
			queries = append(queries, pair[1])
		}
	}
	return queries, nil
}

// trainingAndQueriesByClass lists the images of each class that has both training images and queries, with the training images first. It is
// empty if the gallery has training images.
func trainingAndQueriesByClass(pool *dataset.Split, f Fold) [][]int {
	if slices.ContainsFunc(f.Gallery, f.trainsOn) {
		return nil
	}
	byClass := make([][]int, len(pool.Classes))
	for _, i := range slices.Concat(f.Train, f.Queries) {
		class := pool.Images[i].Class
		byClass[class] = append(byClass[class], i)
	}
	return slices.DeleteFunc(byClass, func(images []int) bool {
		return len(images) == 0 || !f.trainsOn(images[0]) || f.trainsOn(images[len(images)-1])
	})
}

func (f Fold) trainsOn(image int) bool {
	_, found := slices.BinarySearch(f.Train, image)
	return found
}
