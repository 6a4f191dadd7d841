package trained

import (
	"context"
	"sync"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/facts"
	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// Describe returns what the model of a name is: a published model, an export, or a run. Its name has the commit or the step, so that every
// worker, now or later, finds the same weights. progress may be nil.
func Describe(ctx context.Context, name string, progress hub.Progress) (*facts.Model[recipe.Recipe], error) {
	found, err := pretrained.Find(ctx, name, progress)
	if err != nil {
		return nil, err
	}
	if found != nil {
		return found.Describe(ctx)
	}
	path, _, begun, err := rundir.Checkpoint(name)
	if err != nil {
		return nil, err
	}
	if !bucket.Is(name) { // otherwise the path is that of a copy
		name = path
	}
	hash := sync.OnceValues(func() (string, error) { return checkpoint.Hash(path) })
	return &facts.Model[recipe.Recipe]{Name: name, Hash: hash, Recipe: begun, Checkpoint: true}, nil
}

// Settled reports whether a name always stands for the same files: it is a path, or a name on the Hub with its commit.
func Settled(name string) bool {
	parsed, onHub := hub.Parse(name)
	return !onHub || !pretrained.Shared(name) || parsed.Revision != ""
}
