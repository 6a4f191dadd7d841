package trained

import (
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// modelFiles are the files that the name of a model stands for. Open, Describe, Begin and FindParent all read a model through them.
type modelFiles struct {
	published  *pretrained.Network // nil for a run of metrix
	checkpoint string              // of such a run, on this machine
}

// openModel finds a published model, an export, or the checkpoint of a run. progress may be nil.
func openModel(ctx context.Context, name string, progress hub.Progress) (modelFiles, error) {
	published, err := pretrained.Find(ctx, name, progress)
	if err != nil || published != nil {
		return modelFiles{published: published}, err
	}
	return openRun(name)
}

// openRun is openModel of a name that can only be a run's.
func openRun(name string) (modelFiles, error) {
	path, err := rundir.FindCheckpoint(name)
	return modelFiles{checkpoint: path}, err
}

// verify checks the files of a checkpoint, and returns what describes it.
func (f modelFiles) verify() (checkpoint.Manifest, *recipe.Recipe, error) {
	_, m, r, err := rundir.Checkpoint(f.checkpoint)
	return m, r, err
}

// loadWeights reads the initial model of a recipe, which must have the recipe's hash if there is one. The manifest of a published model
// lists no files.
func loadWeights(initial recipe.Model) (m checkpoint.Manifest, tensors map[string][]checkpoint.Tensor, err error) {
	ctx := context.Background()
	files, err := openModel(ctx, initial.Pretrained, nil)
	if err != nil {
		return m, nil, err
	}
	if n := files.published; n != nil {
		weights, err := n.Tensors(ctx, initial.Parent)
		if n.Exported() != nil {
			m.Recipe = string(n.Exported().Canonical())
			m.Extra = provenanceOf(n.Export())
		}
		return m, map[string][]checkpoint.Tensor{rundir.ModelFile: weights}, err
	}
	if initial.Parent != "" {
		hash, err := checkpoint.Hash(files.checkpoint)
		if err != nil || hash != initial.Parent {
			return m, nil, errors.Join(err, fmt.Errorf("%s is not the checkpoint %.12s from which the run began", files.checkpoint, initial.Parent))
		}
	}
	return checkpoint.Load(files.checkpoint)
}
