package trained

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/networks/hub"
	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/weights"
)

// ErrPretrained says that the weights that a recipe names cannot be taken, by no worker.
var ErrPretrained = errors.New("model.pretrained cannot be used")

// LoadPretrained fills the parameters and statistics of a network from what the model of a recipe names: a
// published network (package pretrained), or a folder that rundir.FindCheckpoint takes. Its error is an ErrPretrained, unless a
// server does not give the weights: others may have them, and this worker may get them later.
func LoadPretrained(m recipe.Model, n *model.Network, params, buffers []float32) (weights.Report, error) {
	report, _, err := Begin(m, n, params, buffers, false)
	return report, err
}

// Begin is LoadPretrained that also returns the classes that the weights were trained on, if metrix did that. A run that holds images
// out takes a head as it was before its refit.
func Begin(m recipe.Model, n *model.Network, params, buffers []float32, holdsOut bool) (weights.Report, Classes, error) {
	path := m.Pretrained
	manifest, stored, err := readPretrained(path, m.Parent)
	if errors.Is(err, hub.ErrAway) || errors.Is(err, bucket.ErrAway) || errors.Is(err, bucket.ErrRefused) {
		return weights.Report{}, nil, fmt.Errorf("model.pretrained: %w", err)
	}
	if err != nil {
		return weights.Report{}, nil, fmt.Errorf("%w: %w; docs/weights.md says what it can be", ErrPretrained, err)
	}
	stored = withHead(stored, holdsOut)
	positions, err := ownPositions(manifest, stored, n)
	if err != nil {
		return weights.Report{}, nil, fmt.Errorf("%w: %s: %w", ErrPretrained, path, err)
	}
	if m.Positions == "plain" {
		stored = weights.PlainPositions(n, stored)
	}
	report, err := weights.Apply(n, params, buffers, stored)
	if err != nil {
		return report, nil, fmt.Errorf("%w: %s: %w", ErrPretrained, path, err)
	}
	if i := slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == positionsName }); i >= 0 {
		copy(n.Params[i].Slice(params), positions)
	}
	return report, ClassesOf(manifest), nil
}

// withHead returns tensors without HeadBeforeRefit, which takes the place of the head if it is wanted.
func withHead(stored []checkpoint.Tensor, beforeRefit bool) []checkpoint.Tensor {
	at := slices.IndexFunc(stored, func(t checkpoint.Tensor) bool { return t.Name == HeadBeforeRefit })
	if at < 0 {
		return stored
	}
	head := stored[at].Data
	for i, t := range stored {
		switch {
		case !beforeRefit || len(t.Data) > len(head):
		case t.Name == "embedding.weight":
			stored[i].Data = head[:len(t.Data)]
		case t.Name == "embedding.bias":
			stored[i].Data = head[len(head)-len(t.Data):]
		}
	}
	return slices.Delete(stored, at, at+1)
}

const positionsName = "pos_embed"

// ownPositions returns the position embeddings of a checkpoint whose images were not square; nil for others. Package weights knows only
// their number, and would take it for a square's.
func ownPositions(m checkpoint.Manifest, stored []checkpoint.Tensor, n *model.Network) ([]float32, error) {
	at := slices.IndexFunc(stored, func(t checkpoint.Tensor) bool { return t.Name == positionsName })
	if at < 0 || m.Recipe == "" {
		return nil, nil
	}
	r, err := recipe.Parse("recipe of the checkpoint", []byte(m.Recipe), nil)
	if err != nil {
		return nil, err
	}
	switch size := r.Data.Transform().Bounds(); {
	case size.X == size.Y:
		return nil, nil
	case size.X != n.Input.W || size.Y != n.Input.H:
		return nil, fmt.Errorf("its position embeddings are not square and cannot be resized: set data.size to %d and data.width to %d", size.Y, size.X)
	}
	return stored[at].Data, nil
}

// readPretrained returns a manifest without files for a published network.
func readPretrained(path, parent string) (m checkpoint.Manifest, tensors []checkpoint.Tensor, err error) {
	if n, err := pretrained.Find(context.Background(), path, nil); err != nil {
		return m, nil, err
	} else if n != nil {
		if tensors, err = n.Tensors(context.Background(), parent); n.Exported() != nil {
			m.Recipe = string(n.Exported().Canonical())
		}
		return m, tensors, err
	}
	if path, err = rundir.FindCheckpoint(path); err != nil {
		return m, nil, err
	}
	if parent != "" {
		if hash, err := checkpoint.Hash(path); err != nil || hash != parent {
			return m, nil, errors.Join(err, fmt.Errorf("%s is not the checkpoint %.12s from which the run began", path, parent))
		}
	}
	m, files, err := checkpoint.Load(path)
	return m, files[rundir.ModelFile], err
}

// FillTensors copies stored tensors into the views of the same name. Every view must be there with its shape.
func FillTensors(views, stored []checkpoint.Tensor) error {
	byName := map[string]checkpoint.Tensor{}
	for _, s := range stored {
		byName[s.Name] = s
	}
	for _, v := range views {
		s, ok := byName[v.Name]
		if !ok {
			return fmt.Errorf("tensor %q is missing", v.Name)
		}
		if len(s.Data) != len(v.Data) {
			return fmt.Errorf("tensor %q has shape %v, the recipe's model needs %v", v.Name, s.Shape, v.Shape)
		}
		copy(v.Data, s.Data)
	}
	return nil
}

// LoadNetwork fills the parameters and statistics of a network from a checkpoint folder.
func LoadNetwork(path string, n *model.Network, params, buffers []float32) error {
	_, files, err := checkpoint.Load(path)
	if err != nil {
		return err
	}
	if err := FillTensors(weights.Tensors(n, params, buffers), files[rundir.ModelFile]); err != nil {
		return fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return nil
}
