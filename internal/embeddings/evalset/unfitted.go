package evalset

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/retrieval"
)

// This file makes the chosen images fit to be scored. It picks the model that has not seen them, leaves out the queries that the model
// has seen, warns of near-copies, and refuses a test that gives no score. The type choice has the model, its record and the set.
//
// The type Images is the chosen images. It embeds their dataset.Split, whose first Queries() images are the queries, and whose gallery
// begins at the index Gallery(). Its Known counts the first queries, which are of classes that were trained on. Its methods note and
// warn add to its Notes, and ignore an empty text. which is the value of --split, or "" for the default.
//
// A split.Exposure has the images that count as seen, as sets of hashes: Fitted has the files that the model was fitted on, and Files
// and Images have the training split of the scored dataset. sums are hashes of whole files, and imageSums also cover an image's box.

// asksForUnseen reports whether a value of --split stands for images that the model was not fitted on.
func asksForUnseen(which string) bool { return which == "" || which == splitTest }

// imagesToScore returns the images that --split names, with the model that is scored on them. Queries that the model has seen are left
// out. Identical files do not count as matches of each other, except in a published dataset, which is scored as its authors do.
func (c choice) imagesToScore(ctx context.Context, which string) (Images, error) {
	c, images, err := c.withModel(ctx, which)
	if err != nil {
		return Images{}, err
	}
	images.Network = c.network
	images.published = c.set.IsPublished()
	sumsBefore, exposure, err := c.hashesAndExposure(ctx, images)
	if err != nil {
		return Images{}, err
	}
	// The files that the model was fitted on count as seen too, unless the user asks for other images than the test's. "" means the
	// model with its final head, and not with an earlier one.
	if asksForUnseen(which) {
		exposure.Fitted = c.record.SeenWith("")
	}
	sums, err := images.leaveOutSeen(exposure, sumsBefore) // This may select and reorder the images, so the hashes change with them.
	if err != nil {
		return Images{}, err
	}
	imageSums := split.ImageSums(images.Split, sums) // Unlike sums, these tell the boxes of one file apart.
	if !images.published {
		// The split is copied, since it may be the set's own.
		images.Split = new(*images.Split)
		images.Identical = split.Identical(images.Images, imageSums)
	}
	images.noteLeaks(c.record, sums) // a note if the model has seen any remaining queries, or their classes
	// CopiesIn counts the queries that have an identical file in the gallery.
	images.note(sentence(evaluate.CopiesIn(images.Split, imageSums)))
	return images, checkScorable(images.Split, images.describe())
}

// withModel returns the images to score, and a copy of c with the model to score. If the run held these images out and its refit
// then trained on them, that is the model from before the refit.
func (c choice) withModel(ctx context.Context, which string) (choice, Images, error) {
	if !asksForUnseen(which) {
		images, err := c.images(ctx, which)
		return c, images, err
	}
	// tested is the model from before the refit, or nil if the run had none. plan is nil unless the run held out images of this set.
	tested, record, err := c.network.BeforeRefit(ctx, c.record)
	if err != nil {
		return c, Images{}, err
	}
	var plan *split.Plan
	if tested != nil {
		plan, err = record.HeldOut(ctx, c.set, tested.Recipe)
		if err != nil {
			return c, Images{}, err
		}
	}
	if plan == nil {
		// The run's record has just been checked, so c.images need not look for a drawn split again.
		c.drewNoTest = tested != nil
		images, err := c.images(ctx, which)
		return c, images, err
	}
	c.network = tested
	c.record = record
	images := heldOut(plan) // the plan's test images
	if c.geometry {         // --geometry needs the training images too, which only c.images supplies.
		images, err = c.images(ctx, which)
	}
	images.note("The refit has included them, so the model from before the refit is scored.")
	return c, images, err
}

// hashesAndExposure returns the content hashes of the images, and those of the training images whose copies must not be scored. It reads
// no file twice. The exposure is empty for a published benchmark, and for a split that is not the dataset's own.
func (c choice) hashesAndExposure(ctx context.Context, images Images) (sums []uint64, exposure split.Exposure, err error) {
	if images.training == nil || images.published { // training is nil unless the split is the dataset's own.
		sums, err = hashSplit(ctx, images.Split)
		return sums, exposure, err
	}
	setSums, err := split.Hash(ctx, c.set) // Train and then Test; Place gives an image's index in this list.
	if err != nil {
		return nil, exposure, err
	}
	sumsOf := func(s *dataset.Split) (splitSums []uint64) {
		for i := range s.Images {
			splitSums = append(splitSums, setSums[c.set.Place(s, i)])
		}
		return splitSums
	}
	return sumsOf(images.Split), exposureTo(images.training, sumsOf(images.training)), nil
}

// hashSplit returns the content hash of each image of a split. split.Hash takes a whole set, so it gets one with an empty Test.
func hashSplit(ctx context.Context, s *dataset.Split) ([]uint64, error) {
	return split.Hash(ctx, &dataset.Set{Train: s, Test: s.Select(nil)})
}

// exposureTo returns the exposure of a model to a training split, given the content hashes of the split's files.
func exposureTo(training *dataset.Split, sums []uint64) split.Exposure {
	return split.Exposure{Files: split.Seen{}.With(sums), Images: split.Seen{}.With(split.ImageSums(training, sums))}
}

// leaveOutSeen removes the queries that the model has seen. These images stay in the gallery. It returns the content hashes of
// the new split.
func (c *Images) leaveOutSeen(exposure split.Exposure, sums []uint64) ([]uint64, error) {
	all := candidates{
		Fold: split.Fold{Queries: indexRange(0, c.Queries()), Known: c.Known},
		sums: sums, imageSums: split.ImageSums(c.Split, sums), published: c.published,
	}
	// A published benchmark keeps all its queries, unless the model was fitted on more than half of them.
	kept := all.unseen(exposure)
	if err := kept.check(c.describe()); err != nil { // No query is left.
		return sums, err
	}
	if len(kept.Queries) == c.Queries() {
		return sums, nil
	}
	c.note(kept.String()) // says which queries are left out
	// The new split has the kept queries and then the whole gallery. c.Gallery() is the index at which the gallery starts. If it is 0,
	// all images were both queries and gallery, and the kept queries now occur twice.
	order := slices.Concat(kept.Queries, indexRange(c.Gallery(), len(c.Images)))
	c.amongGallery = c.Gallery() == 0 // The queries are then some of the gallery's images.
	c.Split = c.Select(order)
	c.QueryImages = len(kept.Queries)
	c.Known = kept.Known
	c.fold.Queries = pick(c.fold.Queries, kept.Queries) // These are the queries' indices in c.pool; nil unless they come from a plan.
	return pick(sums, order), nil
}

// describe returns the name that errors use for the images.
func (c *Images) describe() string {
	if c.Name == SplitAll {
		return "dataset " + c.Root
	}
	return c.Name + " split of " + c.Root
}

// NoteNearCopies adds warnings about the queries that have a near-identical image in the gallery, judged by the embeddings in
// rows, and about those that have one among the training images.
func (c *Images) NoteNearCopies(ctx context.Context, rows retrieval.Rows, threads int) error {
	// No warning is needed for a published benchmark, for the training split, or for a drawn split, which keeps related images together.
	if c.published || c.drawn || c.Name == splitTrain {
		return nil
	}
	queries, gallery := evaluate.Queries(c.Split, rows)
	text, err := nearCopies(ctx, c.Network, c.Split, queries, gallery, threads)
	c.warn(text)
	if err != nil || c.pool == nil { // Only images that come from a plan have a pool, in which the training images are searched.
		return err
	}
	near, err := split.NearTraining(ctx, c.pool, c.fold)
	if len(near) > 0 {
		c.warn(sentence(evaluate.NearTraining(len(near), c.Queries())))
	}
	return err
}

// nearCopies returns a warning about the queries that have a near-identical image in the gallery, or "". n is the model that
// made the embeddings, and may be nil, which counts as a trained one.
func nearCopies(ctx context.Context, n *trained.Network, test *dataset.Split, queries, gallery retrieval.Rows, threads int) (string, error) {
	// How near is near-identical depends on the model: training pulls the images of a class together, so the limit is much tighter
	// for a trained model than for the features of a pretrained one.
	limit := float32(evaluate.NearInEmbeddings)
	if n != nil && n.HasNoRun() { // The model is a pretrained one.
		limit = evaluate.NearInFeatures
	}
	pairs, err := evaluate.FindNear(ctx, test, queries, gallery, limit, threads)
	if len(pairs) == 0 {
		return "", err
	}
	return sentence(evaluate.NearCopies(test, pairs)), nil
}

// checkScorable refuses a test on which every model would score the same; training refuses such a test too. In a pack that combines
// several datasets, each must give a score. name is what the error calls the test.
func checkScorable(test *dataset.Split, name string) error {
	relations, gallery := evaluate.RelationsOf(test), indexRange(test.Gallery(), len(test.Images))
	queriesByDataset := map[string][]int{}
	for q := range test.Queries() {
		queriesByDataset[test.Dataset(q)] = append(queriesByDataset[test.Dataset(q)], q)
	}
	for _, datasetName := range slices.Sorted(maps.Keys(queriesByDataset)) {
		partName := name
		if datasetName != "" {
			partName = "part " + datasetName + " of the " + name
		}
		// Hides says which images of a class may not find each other, such as those of one group. Flaw is empty if the queries give a score.
		flaw, remedy := split.Flaw(test.Images, split.Fold{Queries: queriesByDataset[datasetName], Gallery: gallery}, partName, relations.Hides)
		if flaw != "" {
			return nothingToScore(flaw, remedy)
		}
	}
	return nil
}

func nothingToScore(flaw, remedy string) error {
	return fmt.Errorf("there is nothing to score: %s; %s", flaw, remedy)
}

// sentence adds a full stop to a clause that begins with a number, and so needs no capital. An empty clause stays empty.
func sentence(clause string) string {
	if clause == "" {
		return ""
	}
	return clause + "."
}

// indexRange returns the integers in [lo, hi).
func indexRange(lo, hi int) []int {
	all := make([]int, hi-lo)
	for i := range all {
		all[i] = lo + i
	}
	return all
}

// pick returns the values at the given indices, or nil if values is nil.
func pick[T any](values []T, at []int) (picked []T) {
	if values == nil {
		return nil
	}
	for _, i := range at {
		picked = append(picked, values[i])
	}
	return picked
}
