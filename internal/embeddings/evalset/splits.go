package evalset

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/recipe"
)

// What --split takes.
const (
	splitTest  = "test"
	splitVal   = "val"
	splitTrain = "train"
	SplitAll   = "all"
)

// checkSplit refuses an unknown value of --split.
func checkSplit(which string) error {
	if !slices.Contains([]string{"", splitTest, splitVal, splitTrain, SplitAll}, which) {
		return fmt.Errorf("--split is %q; it must be test, val, train or all", which)
	}
	return nil
}

// belowRun matches what the address of a checkpoint, or of a folder of them, adds to that of its run.
var belowRun = regexp.MustCompile(`/(best|checkpoints)(/step-[^/]+)?/?$`)

// planOfRun returns how the run of a model has split a set, before any refit. It is nil if the set is not that run's.
func planOfRun(ctx context.Context, n *trained.Network, set *dataset.Set) (*split.Plan, error) {
	if n.Published {
		return nil, nil
	}
	tested := rundir.BeforeRefit(n.Address())
	path, manifest, r, err := rundir.Checkpoint(tested)
	if err != nil {
		return nil, err
	}
	plan, err := split.Recorded(ctx, belowRun.ReplaceAllString(rundir.Absolute(tested), ""), set, r)
	if plan != nil || err != nil {
		return plan, err
	}
	record, err := split.RecordIn(path, manifest)
	if err != nil {
		return nil, err
	}
	return record.Plan(ctx, set, r)
}

// named returns the images that train, val or test stand for: those that the model's run has recorded for a set, or else the set's own.
func named(ctx context.Context, n *trained.Network, set *dataset.Set, which string) (Images, error) {
	plan, err := planOfRun(ctx, n, set)
	if err != nil {
		return Images{}, err
	}
	if plan == nil || plan.Unscored() {
		return ofDataset(set, which)
	}
	train := plan.Test.Train
	if len(plan.Validation) > 0 {
		train = plan.Validation[0].Train
	}
	c := Images{Name: which, Train: plan.Pool.Select(train), recorded: true}
	fold := plan.Test
	switch {
	case which == splitTrain:
		fold = split.Fold{Queries: train, Gallery: train}
	case which == splitVal && len(plan.Validation) == 0:
		return Images{}, fmt.Errorf("the run of %s had no validation split; take --split test or train", n.Path)
	case which == splitVal:
		fold = plan.Validation[0]
	}
	c.Split = plan.Split(fold)
	c.Known = fold.Known
	if which == splitTrain && plan.Given { // Only the groups that the dataset declares count, as in its test.
		c.Split = c.Train
	}
	if !plan.Given {
		c.note(fmt.Sprintf("This is the %s split that the model's run drew.", which))
	}
	c.noteChanges(plan)
	return c, nil
}

// ofDataset returns a split that a set has of its own. Without any, train and test are the halves of its classes.
func ofDataset(set *dataset.Set, which string) (Images, error) {
	c := Images{Name: which, Split: set.Test, Train: set.Train}
	switch which {
	case splitTrain:
		c.Split = set.Train
	case splitVal:
		plan, err := split.New(set, recipe.Default())
		if err != nil || !plan.OwnValidation {
			return Images{}, fmt.Errorf("%s has no validation split, and the model's run drew none from it; take --split test, train or all", set.Root)
		}
		c.Split = plan.Split(plan.Validation[0])
		c.Known = plan.Validation[0].Known
	}
	if set.Halved {
		c.note("The dataset has no splits, so train and test are the halves of its sorted classes.")
	}
	return c, nil
}

// noteChanges notes how a dataset has changed since the run whose split a plan has.
func (c *Images) noteChanges(plan *split.Plan) {
	if !plan.SinceParent.None() {
		c.note(fmt.Sprintf("Since that run, %v, so the scores can differ from the run's.", plan.SinceParent))
	}
}
