package dryrun

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/recipe"
)

// Expected returns the numbers of images that a recipe expects, and a stand-in for its training split. It opens no dataset.
// The numbers are those of the recipe's synthetic images, or else the published ones of its benchmark.
func Expected(r *recipe.Recipe) (Data, *dataset.Split, error) {
	if synth := r.Data.Synth; synth.Classes > 0 {
		expected := func(classes int) dataset.Count {
			// synth.images is the size of the largest class, and the others are somewhat smaller.
			return dataset.Count{Classes: classes, Images: classes * max(2, synth.Images-1)}
		}
		const why = "the images are not generated yet, so these are their expected numbers"
		data, train, err := assume(why, expected(synth.Classes), expected(cmp.Or(synth.TestClasses, synth.Classes)))
		// kind has the properties of the gallery that decide whether a GPU can rank against it.
		data.galleryProperties = galleryKind{largestClass: synth.Images}
		return data, train, err
	}
	benchmark, err := dataset.PublishedCounts(r.Data.Layout)
	if err != nil {
		return Data{}, nil, fmt.Errorf("recipe %s names no dataset, and the number of images is unknown; give the folder of the dataset with --data", r.Name)
	}
	data, train, err := assume("no --data is given, so these are the published numbers of "+benchmark.Name, benchmark.Train, benchmark.Test)
	data.queries = benchmark.Query.Images
	// The classes of Stanford Online Products have at most 12 images. No other benchmark is known to have only small classes.
	if benchmark.Layout == dataset.LayoutSOP {
		data.galleryProperties = galleryKind{largestClass: 12}
	}
	return data, train, err
}

// Describe counts the images of a dataset whose split has been decided. It also returns the training images. path is the
// dataset's folder, and set is what plan.Divide has returned.
//
// Here plan is the split, and not the dry run's Plan. Its Pool has all labelled images. Its Test and each of its Validation are folds: lists
// of the pool's training, query and gallery images. For a head search (r.Searches), Data.Test counts only the queries.
func Describe(path string, set *dataset.Set, plan *split.Plan, r *recipe.Recipe) (Data, *dataset.Split) {
	count := func(s *dataset.Split) dataset.Count {
		return dataset.Count{Images: len(s.Images), Classes: len(s.Classes)}
	}
	train, test := split.Trained(set, plan, r), set.Test
	if r.Searches() {
		test = plan.Pool.Select(plan.Test.Queries)
	}
	// Contents and Protocol are texts for people. QueryImages is 0 if every test image is compared with all others.
	data := Data{
		Folder: path, Contents: plan.Contents(set), Protocol: plan.String(), Notes: plan.Notes(),
		Train: count(train), Test: count(test), queries: test.QueryImages,
	}
	if plan.BeforeGrouping { // The split is only estimated so far.
		data.Protocol += "; the counts are before near-duplicates are grouped"
	}
	data.splitPlan = plan
	data.labelledImages = len(plan.Pool.Images)
	data.searchImages = len(plan.Featured) // Featured is nil unless a head search computes features only for a sample.
	data.unlabelledImages = plan.Guessed   // Guessed counts the images whose labels the run guesses. They are not in Pool.
	// The gallery begins at the index test.Gallery(). Its kind decides whether a GPU can rank against it.
	data.galleryProperties = kindOf(test.Images[test.Gallery():])
	if embedsOnce(r) {
		// An image is in test twice if it is both a query and in the gallery. An engine whose results do not depend on the
		// batch embeds it only once.
		data.duplicateImages = len(test.Images) - len(evaluate.DistinctOf(test).Images)
	}
	data.Sampled = plan.Sampled() // These clauses tell the user which size limits of the recipe have taken effect.
	// singleBySplit counts the classes that have lost all their images but one to a test split that metrix has drawn. If a head search
	// takes only a sample of the images, the sample may be the cause instead, so nothing is counted.
	testIsDrawn, isSample := !plan.Given, plan.Featured != nil
	if testIsDrawn && !isSample {
		data.singleBySplit = singleBySplit(plan.Pool, train)
	}
	data.heldOutTest = count(heldOut(plan, plan.Test))
	if r.Searches() { // A head search cross-validates, and so holds out no images for validation.
		// Fitted keeps the images of the head search's sample, or all if there is no sample.
		data.crossValidation = count(plan.Pool.Select(plan.Fitted(plan.Test.Train)))
		data.queries = len(plan.Test.Queries)
		data.gallery = len(plan.Test.Gallery)
	} else if len(plan.Validation) > 0 { // The first fold stands for all.
		data.validation = count(heldOut(plan, plan.Validation[0]))
	}
	// The size is that of an image in the loader's cache. A raw pack stores decoded pixels, and needs no cache.
	if _, isRawPack := set.Packed(); !isRawPack {
		data.decodedImageBytes = decodedSize(train)
	}
	return data, train
}

// imagesInIndex is the number of images in a worker's index, its list of the images' paths and classes.
func (d Data) imagesInIndex() int {
	if d.searchImages > 0 { // A head search takes only a sample of the images, but lists them all.
		return d.labelledImages
	}
	return d.Train.Images + d.Test.Images
}

// imagesWithFeatures is the number of images whose features are computed, if the run caches them.
func (d Data) imagesWithFeatures() int {
	if d.labelledImages == 0 { // The counts are assumed, and not read from a dataset.
		return d.Train.Images + d.Test.Images
	}
	return cmp.Or(d.searchImages, d.labelledImages+d.unlabelledImages)
}

// heldOut returns the queries and gallery images of a fold that it does not train on, each once.
func heldOut(plan *split.Plan, f split.Fold) *dataset.Split {
	trained := make([]bool, len(plan.Pool.Images))
	for _, i := range f.Train {
		trained[i] = true
	}
	images := slices.DeleteFunc(slices.Concat(f.Queries, f.Gallery), func(i int) bool { return trained[i] })
	slices.Sort(images)
	return plan.Pool.Select(slices.Compact(images))
}

// photographBytes is the assumed size in bytes of a decoded image, when no image can be read.
const photographBytes = decodedPixelBytes * 500 * 375

// decodedSize decodes a few images of a split, and returns their mean size in bytes.
func decodedSize(s *dataset.Split) int64 {
	const mostImages = 8
	var totalBytes, decodedImages int64
	sampleSize := min(mostImages, len(s.Images))
	for k := range sampleSize {
		img, err := s.Decode(k * len(s.Images) / sampleSize)
		if err == nil {
			totalBytes += int64(len(img.Pix))
			decodedImages++
		}
	}
	if decodedImages == 0 {
		return photographBytes
	}
	return totalBytes / decodedImages
}

// assume makes a training split of the given size, with the images spread evenly over the classes. Its images have only a class,
// and cannot be decoded. why tells the user why the counts are assumed. The error is always nil.
func assume(why string, train, test dataset.Count) (Data, *dataset.Split, error) {
	s := &dataset.Split{Classes: make([]string, train.Classes), Images: make([]dataset.Image, train.Images)}
	for i := range s.Images {
		s.Images[i].Class = i % train.Classes
	}
	return Data{Assumed: why, Train: train, Test: test, decodedImageBytes: photographBytes}, s, nil
}
