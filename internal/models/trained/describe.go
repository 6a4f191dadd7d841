package trained

import (
	"context"
	"sync"

	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// Describe returns the facts about a model that a recipe's rules may use. The returned name includes the commit or the step,
// so that every worker, now or later, finds the same weights. progress may be nil.
func Describe(ctx context.Context, name string, progress hub.Progress) (*recipe.ModelFacts, error) {
	n, err := find(ctx, name, progress)
	if err != nil {
		return nil, err
	}
	if n.Published { // The model is pretrained or exported. Any other is the checkpoint of a run.
		return n.files.Describe(ctx)
	}
	if err := n.readManifest(); err != nil {
		return nil, err
	}
	if !bucket.Is(name) { // for a bucket, n.Path is only a local copy
		name = n.Path
	}
	hash := sync.OnceValues(func() (string, error) { return checkpoint.Hash(n.Path) })
	return &recipe.ModelFacts{Name: name, Hash: hash, Recipe: n.Recipe, Checkpoint: true}, nil
}

// FindParent returns the run that --from or model.pretrained names, as it was tested: before its refit. It returns nil if the
// name is not that of a run. It downloads no pretrained model.
func FindParent(name string) (*Network, error) {
	if name == "" {
		return nil, nil
	}
	tested, err := rundir.BeforeRefit(name)
	if err != nil {
		return nil, err
	}
	return FindInitial(tested)
}

// FindInitial is like FindParent, but returns the model as it is named, which may be that of a refit.
func FindInitial(name string) (*Network, error) {
	parent, err := findRun(name)
	if err == nil {
		err = parent.readManifest()
	}
	if err == nil {
		parent.address, err = rundir.CheckpointAddress(context.Background(), name, parent.Path)
	}
	if rundir.IsUnavailable(err) {
		return nil, err
	}
	if err != nil { // a pretrained model, or a fault that loading it will report
		return nil, nil
	}
	parent.Record, err = parent.ReadRecord()
	return parent, err
}

// Settled reports whether a name always stands for the same files: it is a path, or a name on the Hub with its commit.
func Settled(name string) bool {
	parsed, couldBeHubName := hub.Parse(name)
	onHub := couldBeHubName && pretrained.Shared(name) // A local path such as runs/first also has the form of a name on the Hub.
	return !onHub || parsed.Revision != ""
}
