package dryrun

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/recipe"
)

// AboutClassSizes names the settings that do not suit the numbers of images in the training classes. Each check below takes the
// images of each class, and returns one sentence or none.
func (d *Plan) AboutClassSizes(r *recipe.Recipe, train *dataset.Split) []string {
	classes := train.ByClass()
	return slices.Concat(droppedClasses(r, classes), d.longTail(r, classes, len(train.Images)), d.singleImages(r, classes), d.hardNegatives(r, classes))
}

// droppedClasses says how many classes are too small for batch.by_size drop.
func droppedClasses(r *recipe.Recipe, classes [][]int) []string {
	smallClasses, images := 0, 0
	for _, class := range classes {
		if len(class) < r.Batch.Images {
			smallClasses++
			images += len(class)
		}
	}
	if r.Batch.BySize != "drop" || images == 0 {
		return nil
	}
	return []string{fmt.Sprintf("batch.by_size is drop, so the run does not train on the %s of the %s fewer than %d",
		usertext.Count(images, "image", "images"), usertext.Count(smallClasses, "class that has", "classes that have"), r.Batch.Images)}
}

// hardNegatives advises against multi-similarity where it has lost accuracy in docs/reference/results.md: with a large batch of small
// classes, and without grouped negatives.
func (d *Plan) hardNegatives(r *recipe.Recipe, classes [][]int) []string {
	const largeBatch, enoughImages = 512, 4
	smallClasses := 0
	for _, images := range classes {
		if len(images) < enoughImages {
			smallClasses++
		}
	}
	grouped := classorder.GroupCount(r.Batch.Classes, r.Loss.GroupClasses) > 1
	mostAreSmall := 2*smallClasses > len(classes)
	losesAccuracy := r.Loss.Form == "multi_similarity" && !grouped && d.Batch.Rows >= largeBatch && mostAreSmall
	if !losesAccuracy || r.Searches() { // A head search gets no such advice.
		return nil
	}
	return []string{fmt.Sprintf("%d %% of the classes have fewer than %d images. On such data, multi-similarity lost more accuracy at a large batch "+
		"than SupCon (see 'metrix help docs/guides/scaling.md'); try --set loss.form=supcon", 100*smallClasses/len(classes), enoughImages)}
}

// longTail warns of class sizes that the sampler serves badly: it visits all classes equally often, and takes batch.images each time.
func (d *Plan) longTail(r *recipe.Recipe, classes [][]int, allImages int) []string {
	drawnPerEpoch := d.PerEpoch * r.Batch.Classes * r.Batch.Images // d.PerEpoch is the number of steps of an epoch.
	drawnPerClass := max(1, drawnPerEpoch/len(classes))
	largestClass, unseenImages := 0, 0
	for _, images := range classes {
		largestClass = max(largestClass, len(images))
		unseenImages += max(0, len(images)-drawnPerClass)
	}
	drawsBySize := r.Batch.BySize == "drop" || r.Batch.BySize == "pad" // The sampler then visits large classes more often.
	// The warning needs a largest class of which an epoch draws less than a tenth, and more than a quarter of all images left out.
	hasLongTail := largestClass > 10*drawnPerClass && 4*unseenImages > allImages
	if drawsBySize || !hasLongTail {
		return nil
	}
	return []string{fmt.Sprintf("the classes have a long tail: an epoch draws about %d images of each, also of the largest with %d, and leaves out %d %% of "+
		"all images; train for more epochs", drawnPerClass, largestClass, 100*unseenImages/allImages)}
}

// singleImages warns of classes without a positive pair. The remedy depends on whether the dataset or its split is the cause.
func (d *Plan) singleImages(r *recipe.Recipe, classes [][]int) []string {
	singleImageClasses := 0
	for _, images := range classes {
		if len(images) == 1 {
			singleImageClasses++
		}
	}
	// The warning needs more than a quarter of such classes, and batches that take several images from each of them.
	if r.Batch.Images == 1 || r.Batch.BySize == "drop" || 4*singleImageClasses <= len(classes) {
		return nil
	}
	remedy := "leave them out, or take a loss with proxies and batch.images: 1"
	// If most of these classes have other images that the split has held out, the split is the cause.
	if 2*d.Data.singleBySplit > singleImageClasses {
		remedy = "most have more images, which are held out; --protocol new holds out whole classes instead"
	}
	return []string{fmt.Sprintf("%d %% of the classes of a batch have a single image, whose only positives are its own augmentations; %s",
		100*singleImageClasses/len(classes), remedy)}
}

// singleBySplit counts the classes that have one image in train, and more in the pool from which it was selected.
func singleBySplit(pool, train *dataset.Split) (n int) {
	sizes := make(map[string]int, len(pool.Classes))
	for _, image := range pool.Images {
		sizes[pool.Classes[image.Class]]++
	}
	for class, images := range train.ByClass() {
		if len(images) == 1 && sizes[train.Classes[class]] > 1 {
			n++
		}
	}
	return n
}
