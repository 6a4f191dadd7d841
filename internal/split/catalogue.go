package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/recipe"
)

// A catalogue is a set with one training image of each class, and with images that have no label. A head search guesses their labels.
// Nothing of it can be held out, so it is validated and tested only on splits that the set has.

// fewUnlabelled is about the number of images from which their guessed labels did better than the pretrained model.
const fewUnlabelled = 30

// isCatalogue reports whether a recipe takes a set as a catalogue.
func isCatalogue(set *dataset.Set, r *recipe.Recipe) bool {
	keepsSplits := slices.Contains([]string{recipe.ProtocolAuto, recipe.ProtocolKnown, recipe.ProtocolTrain}, r.Data.Protocol)
	if !r.Searches() || compat.Of(r).NoCatalogues || !keepsSplits && !set.Halved {
		return false
	}
	images := 0
	for i := range set.Train.Images {
		if set.Part(set.Train, i) != "val" {
			images++
		}
	}
	singles := images <= len(set.Train.Classes) && (!set.Halved || len(set.Test.Images) == len(set.Test.Classes))
	return singles && set.WithUnlabelled() != set
}

// Unlabelled returns the images without a label that a set's Train has, or nil.
func Unlabelled(set *dataset.Set) *dataset.Split {
	first := slices.IndexFunc(set.Train.Images, func(im dataset.Image) bool { return im.Class < 0 })
	if first < 0 {
		return nil
	}
	return set.Train.Select(span(first, len(set.Train.Images)))
}

// Unscored reports whether the plan is that of a catalogue without test images.
func (p *Plan) Unscored() bool { return p.Guessed > 0 && p.set.Halved }

// drawCatalogue trains on all images of a catalogue without splits. Its evaluations have no query with a match.
func (p *Plan) drawCatalogue() {
	all := span(0, len(p.Pool.Images))
	p.Test = Fold{Train: all, Queries: all, Gallery: all, Known: len(all), given: true}
	p.Final = all
	p.Protocol = recipe.ProtocolKnown
	p.Given = true
}

// digest identifies the index of a set, with the unlabelled images of a catalogue.
func digest(set *dataset.Set, r *recipe.Recipe) string {
	if isCatalogue(set, r) {
		return set.WithUnlabelled().Digest()
	}
	return set.Digest()
}

// listUnlabelled identifies the unlabelled images of a catalogue, at the depth Contents with their sums. It is nil for other sets.
func listUnlabelled(ctx context.Context, set *dataset.Set, r *recipe.Recipe, depth Depth) (listed []storedImage, err error) {
	if !isCatalogue(set, r) {
		return nil, nil
	}
	images := Unlabelled(set.WithUnlabelled())
	sums := make([]uint64, len(images.Images))
	if depth == Contents {
		if sums, err = Hash(ctx, &dataset.Set{Train: images, Test: images.Select(nil)}); err != nil {
			return nil, err
		}
	}
	for i, sum := range sums {
		listed = append(listed, storedImage{identity: identify(images, i), Role: roleNames()[Trains], Sum: sum})
	}
	return listed, nil
}
