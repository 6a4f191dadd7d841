package trained

import (
	"context"
	"errors"
	"sync"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/facts"
	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// Describe returns what the model of a name is: a published model, an export, or a run. Its name has the commit or the step, so that every
// worker, now or later, finds the same weights. progress may be nil.
func Describe(ctx context.Context, name string, progress hub.Progress) (*facts.Model[recipe.Recipe], error) {
	files, err := openModel(ctx, name, progress)
	if err != nil {
		return nil, err
	}
	if files.published != nil {
		return files.published.Describe(ctx)
	}
	_, begun, err := files.verify()
	if err != nil {
		return nil, err
	}
	if !bucket.Is(name) { // otherwise the path is that of a copy
		name = files.checkpoint
	}
	hash := sync.OnceValues(func() (string, error) { return checkpoint.Hash(files.checkpoint) })
	return &facts.Model[recipe.Recipe]{Name: name, Hash: hash, Recipe: begun, Checkpoint: true}, nil
}

// FindParent returns the run that --from or model.pretrained names, or nil if that is no run. It fetches no published model.
func FindParent(name string) (*split.Parent, error) {
	if name == "" {
		return nil, nil
	}
	var parent split.Parent
	files, err := openRun(rundir.BeforeRefit(name))
	if err == nil {
		parent.Manifest, parent.Recipe, err = files.verify()
	}
	if errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) {
		return nil, err
	}
	if err != nil { // a published model, or loading it says what is wrong
		return nil, nil
	}
	parent.Record, err = split.RecordIn(files.checkpoint, parent.Manifest)
	return &parent, err
}

// Settled reports whether a name always stands for the same files: it is a path, or a name on the Hub with its commit.
func Settled(name string) bool {
	parsed, onHub := hub.Parse(name)
	return !onHub || !pretrained.Shared(name) || parsed.Revision != ""
}
