package split

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// belowRun matches the suffix that the address of a checkpoint, or of a folder of checkpoints, adds to the address of its run.
var belowRun = regexp.MustCompile(`/(best|checkpoints)(/step-[^/]+)?/?$`)

// RunOf returns the output folder of a model's run. For a refitted model, that is the run's folder and not the refit's.
func RunOf(model string) string {
	tested, err := rundir.BeforeRefit(model)
	if err != nil { // The checkpoints cannot be read, so the address alone decides.
		return strings.TrimSuffix(belowRun.ReplaceAllString(vfs.Abs(model), ""), rundir.Refit("/"))
	}
	return belowRun.ReplaceAllString(vfs.Abs(tested), "")
}

// halvedAsParent returns a set whose classes are in the halves that they had in the run from which a recipe starts. The first half
// of the sorted classes is for training, and the second for the test. A class that has come or gone since would move the middle,
// and the test would have a class that the initial model was trained on. The set is returned unchanged unless both runs use
// the protocol of halves, and the earlier run's images are still in the dataset at the path data. It is an error if that run cannot be read now.
func (o *Opener) halvedAsParent(ctx context.Context, set *dataset.Set, data string, r *recipe.Recipe) (*dataset.Set, error) {
	// Halves says that the recipe asks for halves, and Halved that the set has no splits of its own.
	canMoveClasses := Halves(r) && set.Halved && set.Layout != dataset.LayoutPack
	if !canMoveClasses || r.Model.Pretrained == "" {
		return set, nil
	}
	_, _, parent, err := rundir.Checkpoint(r.Model.Pretrained) // parent is the recipe of the earlier run.
	if rundir.IsUnavailable(err) {
		return nil, err
	}
	if err != nil || !Halves(parent) { // A published model is no run.
		return set, nil
	}
	stored, err := storedSplit(ctx, RunOf(r.Model.Pretrained), parent)
	if rundir.IsUnavailable(err) {
		return nil, err
	}
	if stored == nil { // A checkpoint may be without its run.
		return set, nil
	}
	found, _ := o.find(ctx, stored, data, parent) // The run may have had another dataset.
	if found.runsImages == nil {
		return set, nil
	}
	return withHalvesOf(set, found.runsImages), nil
}

// withHalvesOf moves the classes of a halved set to the halves that they have in another, unless that leaves a half empty.
func withHalvesOf(set, other *dataset.Set) *dataset.Set {
	// trains says for each class whether it is in the training half. other comes last, so it decides for the classes that it has.
	trains := map[string]bool{}
	for _, halved := range []*dataset.Set{set, other} {
		for _, half := range []*dataset.Split{halved.Train, halved.Test} {
			for _, class := range half.Classes {
				trains[dataset.CanonicalLabel(class)] = half == halved.Train
			}
		}
	}
	pool := set.Pool()
	var first, second []int // the images of the training half and of the test half
	for i, im := range pool.Images {
		if trains[dataset.CanonicalLabel(pool.Classes[im.Class])] {
			first = append(first, i)
		} else {
			second = append(second, i)
		}
	}
	isUnchanged := slices.Equal(first, span(0, len(set.Train.Images))) // The pool begins with the training images.
	if first == nil || second == nil || isUnchanged {
		return set
	}
	return set.WithSplits(pool.Select(first), pool.Select(second), 0)
}
