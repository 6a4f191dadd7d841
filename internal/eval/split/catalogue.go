package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// A catalogue is a set with few training images of most classes, and with images that have no label. A head search guesses their labels.
// In a bare catalogue, nearly all classes have a single image. None of these images can be held out, so a bare catalogue is validated
// and tested only on splits that the set has.

// fewUnlabelled is about the number of images from which their guessed labels did better than the pretrained model.
const fewUnlabelled = 30

// isCatalogue reports whether a recipe takes a set as a catalogue.
func isCatalogue(set *dataset.Set, r *recipe.Recipe) bool {
	// Only a head search takes a catalogue, and only under a protocol that keeps the set's splits, if it has any.
	keepsSplits := slices.Contains([]string{recipe.ProtocolAuto, recipe.ProtocolKnown, recipe.ProtocolTrain}, r.Data.Protocol)
	discardsSplits := !keepsSplits && !set.Halved
	if !r.Searches() || discardsSplits {
		return false
	}
	withUnlabelled := set.WithUnlabelled()
	// WithUnlabelled returns the set itself if there are no unlabelled images.
	if withUnlabelled == set {
		return false
	}
	sizes := classSizes(set)
	hasSmallClasses := 2*atLeast(4, sizes) < len(sizes) // Fewer than half of the classes have four images.
	fitsInSearch := !exceeds(len(withUnlabelled.Train.Images)+len(withUnlabelled.Test.Images), r.Model.SearchImages)
	return isBare(sizes) || (hasSmallClasses && fitsInSearch)
}

// takeAsCatalogue makes the unlabelled images of the set part of the plan.
func (p *Plan) takeAsCatalogue() {
	p.Guessed = len(p.set.WithUnlabelled().Train.Images) - len(p.set.Train.Images)
	p.Bare = isBare(classSizes(p.set))
}

// classSizes counts the images of each class that are in no given validation or test split.
func classSizes(set *dataset.Set) []int {
	sizes := make([]int, len(set.Train.Classes))
	for i, im := range set.Train.Images {
		if im.Class >= 0 && set.Part(set.Train, i) != "val" {
			sizes[im.Class]++
		}
	}
	// The test half of a set without splits is no given split, so its classes count too.
	if set.Halved {
		for _, images := range set.Test.ByClass() {
			sizes = append(sizes, len(images))
		}
	}
	return slices.DeleteFunc(sizes, func(size int) bool { return size == 0 })
}

// atLeast counts the classes that have at least the given number of images.
func atLeast(images int, sizes []int) (classes int) {
	for _, size := range sizes {
		if size >= images {
			classes++
		}
	}
	return classes
}

// isBare reports whether most classes have a single image, and too few have more to score on them.
func isBare(sizes []int) bool {
	const scorable = 10 // classes
	several := atLeast(2, sizes)
	return several < scorable && 2*several < len(sizes)
}

// TrustsGuesses reports whether a catalogue has enough unlabelled images to trust their guessed labels over its validation. The
// validation images are like the labelled ones, so they cannot show all that the guesses are worth.
func (p *Plan) TrustsGuesses() bool {
	return !p.OwnValidation && p.Guessed >= max(fewUnlabelled, len(p.Pool.Classes))
}

// Unlabelled returns the images without a label that a set's Train has, or nil. They have a negative class, and are its last images.
func Unlabelled(set *dataset.Set) *dataset.Split {
	first := slices.IndexFunc(set.Train.Images, func(im dataset.Image) bool { return im.Class < 0 })
	if first < 0 {
		return nil
	}
	return set.Train.Select(span(first, len(set.Train.Images)))
}

// Unscored reports whether the plan is that of a bare catalogue without test images.
func (p *Plan) Unscored() bool { return p.Bare && p.set.Halved }

// drawCatalogue trains on all images of a catalogue without splits. Its evaluations have no query with a match.
func (p *Plan) drawCatalogue() {
	all := span(0, len(p.Pool.Images))
	// The queries and the gallery are the images that are alone in their class.
	singles := union(slices.DeleteFunc(p.Pool.ByClass(), func(images []int) bool { return len(images) > 1 })...)
	p.Test = Fold{Train: all, Queries: singles, Gallery: singles, Known: len(singles), isGiven: true}
	p.Final = all
	p.Protocol = recipe.ProtocolKnown
	p.Given = true
}

// listUnlabelled lists the unlabelled images of a set. At the depth Contents, it includes their content hashes.
func listUnlabelled(ctx context.Context, set *dataset.Set, depth Depth) (listed []splitfile.Image, err error) {
	images := Unlabelled(set.WithUnlabelled())
	if images == nil {
		return nil, nil
	}
	sums := make([]uint64, len(images.Images))
	if depth == Contents {
		if sums, err = Hash(ctx, &dataset.Set{Train: images, Test: images.Select(nil)}); err != nil {
			return nil, err
		}
	}
	for i, sum := range sums {
		listed = append(listed, splitfile.Image{Identity: splitfile.Identify(images, i), Role: splitfile.Train, Sum: sum})
	}
	return listed, nil
}
