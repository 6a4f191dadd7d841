package trained

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// Every model is opened by find. It reads as little as it can, since weights can be large or remote. Callers go on with
// readManifest or readWeights.

// find locates a published model, an export, or the checkpoint of a run. progress may be nil.
func find(ctx context.Context, name string, progress hub.Progress) (*Network, error) {
	n, err := findPublished(ctx, name, progress)
	if n != nil || err != nil {
		return n, err
	}
	return findRun(name)
}

// findPublished is the part of find that fetches no run. It returns nil if name stands for no published or exported model.
func findPublished(ctx context.Context, name string, progress hub.Progress) (*Network, error) {
	files, err := pretrained.Find(ctx, name, progress)
	if files == nil || err != nil {
		return nil, err
	}
	return published(files), nil
}

// published returns the Network of a published or exported model, before anything is read from its files.
func published(files *pretrained.Network) *Network {
	return &Network{Path: files.Name, Published: true, files: files}
}

// findRun is the part of find that fetches no published model.
func findRun(name string) (*Network, error) {
	path, err := rundir.FindCheckpoint(name)
	if err != nil {
		return nil, err
	}
	return &Network{Path: path}, nil
}

// readManifest verifies the files of a checkpoint, and sets Manifest and Recipe.
func (n *Network) readManifest() (err error) {
	_, n.Manifest, n.Recipe, err = rundir.Checkpoint(n.Path)
	if err != nil {
		return err
	}
	if err := n.Recipe.ValidateModel(); err != nil {
		return fmt.Errorf("recipe in checkpoint %s: %w", n.Path, err)
	}
	// With auto, a head search has chosen whether the means of inner blocks are features too. The recipe gets that choice.
	if n.Recipe.Model.InnerBlocks != "auto" {
		return nil
	}
	n.Recipe.Model.InnerBlocks = cmp.Or(n.Manifest.Extra[innerBlocksKey], "no")
	n.Manifest.Recipe = string(n.Recipe.Canonical())
	return nil
}

// innerBlocksKey is the key of checkpoint.Manifest.Extra that records what a head search has chosen for model.inner_blocks
// auto. It is absent if the choice is "no".
const innerBlocksKey = "inner_blocks"

// WriteInnerBlocks notes in a manifest that the head search has chosen inner blocks.
func WriteInnerBlocks(m *checkpoint.Manifest) { m.Extra[innerBlocksKey] = "yes" }

// readWeights returns the model's tensors, and sets Manifest and Record. The model must have the hash, unless that is empty. head is as
// in tensorsFor. The manifest of a published model lists no files.
func (n *Network) readWeights(ctx context.Context, hash, head string) ([]checkpoint.Tensor, error) {
	if n.Published {
		tensors, err := n.files.Tensors(ctx, hash)
		if exported := n.files.Exported(); exported != nil {
			n.Manifest.Recipe = string(exported.Canonical())
			n.Manifest.Extra = provenanceOf(n.files.Export())
			n.Record = recordOf(n.files.Export())
		}
		return tensors, err
	}
	if hash != "" {
		actualHash, err := checkpoint.Hash(n.Path)
		if err != nil || actualHash != hash {
			return nil, errors.Join(err, fmt.Errorf("%s is not the checkpoint %.12s from which the run began", n.Path, hash))
		}
	}
	manifest, files, err := checkpoint.Load(n.Path)
	if err != nil {
		return nil, err
	}
	n.Manifest = manifest
	n.Record = split.RecordOf(manifest, files[split.RecordFile])
	return tensorsFor(files, head), nil
}

// tensorsFor returns the file of a checkpoint that has the model with the named earlier head. For "", that is the model's own file.
func tensorsFor(files map[string][]checkpoint.Tensor, head string) []checkpoint.Tensor {
	if tensors := files[split.ModelBeforeRefit]; tensors != nil && split.TakesModelBeforeRefit(head) {
		return tensors
	}
	return files[rundir.ModelFile]
}

// loadInitial returns the initial model of a recipe, with its tensors. head is as in tensorsFor. found is that model if the caller has
// found it already, or nil. Its weights are then hashed again only if their files have changed.
func loadInitial(m recipe.Model, found *pretrained.Network, head string) (n *Network, tensors []checkpoint.Tensor, err error) {
	ctx := context.Background()
	if found != nil && found.IsUnchanged() {
		n = published(found)
	} else if n, err = find(ctx, m.Pretrained, nil); err != nil {
		return nil, nil, err
	}
	tensors, err = n.readWeights(ctx, m.Parent, head)
	return n, tensors, err
}
