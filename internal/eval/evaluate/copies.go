package evaluate

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
)

// A query that finds a copy of itself makes the scores too high. This file hides such copies, and counts them for the user in clauses,
// which are the parts of a caveat that state its reason.
//
// The queries of a test split are its images before test.Queries(), and the gallery is those from test.Gallery() on. The two ranges may
// overlap. An image is hidden from a query if the search leaves it out, as it does for the query's own group. test.Identical, if not
// nil, has for each image the first image of its class with the same contents, and hides these copies from each other.

// joinIdentical changes ids so that identical files have one ID, and none finds another. ids has the ID of each image; a query does not
// find the images with its own ID. A negative ID stands for a class and a camera, and a copy then counts as taken by the camera of the
// first file. Any other ID stands for a group or a single image, and the two IDs are then merged for all images that have them.
func joinIdentical(ids []int64, test *dataset.Split) {
	// mergedInto leads from an ID to a smaller one with which it was merged. root follows these links to their end.
	mergedInto := map[int64]int64{}
	root := func(id int64) int64 {
		for next, has := mergedInto[id]; has; next, has = mergedInto[id] {
			id = next
		}
		return id
	}
	for i, first := range test.Identical {
		if ids[i] < 0 || ids[first] < 0 {
			ids[i] = ids[first]
		} else if a, b := root(ids[first]), root(ids[i]); a != b {
			mergedInto[max(a, b)] = min(a, b)
		}
	}
	if len(mergedInto) == 0 {
		return
	}
	for i := range ids {
		ids[i] = root(ids[i])
	}
}

// CopiesIn returns a clause that counts the queries with an identical file in the gallery which no camera or group hides from them.
// It is empty if there are none. imageSums are the hashes from split.ImageSums, with 0 for an unknown one.
func CopiesIn(test *dataset.Split, imageSums []uint64) string {
	firstCopy := split.Identical(test.Images, imageSums) // for each image, the first one with its contents; nil without copies
	if firstCopy == nil {
		return ""
	}
	// The copies are counted without the links between identical files, which would hide them all.
	unlinked := *test
	unlinked.Identical = nil
	copied := countQueries(pairsWithin(&unlinked, func(i int) int { return firstCopy[i] }), test)
	switch {
	case copied == 0:
		return ""
	case test.Identical != nil: // The evaluation hides the copies.
		return fmt.Sprintf("%d of the %d queries have an identical file in the gallery, which is no match for them", copied, test.Queries())
	}
	return fmt.Sprintf("%d of the %d queries have an identical file in the gallery and find themselves, so the scores are too high; "+
		"`metrix data verify` lists the copies", copied, test.Queries())
}

// Unscored returns a clause that counts the queries which were left out because they have an identical training file. It is empty
// if there are none. scored is the number of the other queries.
func Unscored(copied, scored int) string {
	if copied == 0 {
		return ""
	}
	return fmt.Sprintf("%d of the %d queries have an identical training file, and are not scored", copied, copied+scored)
}

// NearCopies returns a clause that counts the queries which the given pairs link to an image of the gallery. It is empty if there
// are none.
func NearCopies(test *dataset.Split, pairs [][2]int) string {
	n := countQueries(pairs, test)
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d of the %d queries have a near-identical or related image in the gallery, so new images will score lower", n, test.Queries())
}

// NearTraining returns a clause that counts the queries which have a near-identical or related training image.
func NearTraining(near, queries int) string {
	return fmt.Sprintf("%d of the %d test queries have a near-identical or related training image, so new images will score lower", near, queries)
}

// pairsWithin pairs each query with a gallery image that has the same key and class and is not hidden from it, if there is one.
// key maps an image's index in test to what the two must share, such as their contents or their group.
func pairsWithin(test *dataset.Split, key func(i int) int) (pairs [][2]int) {
	relations := RelationsOf(test)
	members := map[[2]int][]int{} // the gallery's images, by key and class
	for image := test.Gallery(); image < len(test.Images); image++ {
		keyAndClass := [2]int{key(image), test.Images[image].Class}
		// An image is skipped if every query that finds it also finds one of those kept so far. That keeps each list short.
		if candidates := members[keyAndClass]; !relations.cover(candidates, image) {
			members[keyAndClass] = append(candidates, image)
		}
	}
	for query := range test.Queries() {
		candidates := members[[2]int{key(query), test.Images[query].Class}]
		if at := slices.IndexFunc(candidates, func(image int) bool { return !relations.Hides(query, image) }); at >= 0 {
			pairs = append(pairs, [2]int{query, candidates[at]})
		}
	}
	return pairs
}

// countQueries counts the queries that the given pairs link to an image of the gallery.
func countQueries(pairs [][2]int, test *dataset.Split) int {
	queries := map[int]bool{}
	for _, pair := range pairs {
		for k, q := range pair { // Either image of a pair may be the query.
			other := pair[1-k]
			if q < test.Queries() && other >= test.Gallery() {
				queries[q] = true
			}
		}
	}
	return len(queries)
}

// copiesInTest returns caveats about the identical and near-identical images in a run's test. Related training images have a caveat
// of their own.
func (f *Findings) copiesInTest(plan *split.Plan) []caveat {
	test := plan.Split(plan.Test)        // the queries and the gallery of the test, as a split
	poolIndices, _ := plan.Test.Scored() // for each image of test, its index in the pool
	// Both lists have an entry for each image of the pool. poolHashes is nil if no file has been hashed.
	roles, poolHashes := plan.Roles(), plan.KnownSums()
	// sums has the content hashes of the test images only. Training images in the gallery keep 0, and so count as no copies.
	sums := make([]uint64, len(poolIndices))
	for k, i := range poolIndices {
		if poolHashes != nil && roles[i] == split.Tests {
			sums[k] = poolHashes[i]
		}
	}
	remedy := "Remove the copies, which `metrix data verify` lists."
	// Copied queries have an identical training file, and the initial model was trained on the Fitted ones. Neither kind is in Queries.
	all := []caveat{
		{code: "copies", clause: Unscored(plan.Test.Copied, len(plan.Test.Queries)+plan.Test.Fitted), remedy: remedy},
		{code: "copies", clause: CopiesIn(test, split.ImageSums(test, sums)), remedy: remedy},
	}
	// A drawn split hides related images from each other. In a given split, a query may find them: the near-duplicates that the
	// embeddings have shown (f.nearPairs), and the images of its group. Only pairs of two test images count here. A published benchmark
	// is scored as its authors have split it, and gets no such caveat.
	if set, _ := plan.Source(); plan.Given && !set.IsPublished() {
		pairs := slices.Concat(f.nearPairs, pairsWithin(test, func(k int) int { return int(plan.Groups[poolIndices[k]]) }))
		pairs = slices.DeleteFunc(pairs, func(pair [2]int) bool {
			return roles[poolIndices[pair[0]]] != split.Tests || roles[poolIndices[pair[1]]] != split.Tests
		})
		all = append(all, caveat{code: "related_gallery", clause: NearCopies(test, pairs), remedy: "Name their recordings in a column `group`."})
	}
	return slices.DeleteFunc(all, func(c caveat) bool { return c.clause == "" })
}
