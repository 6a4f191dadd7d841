package trained

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

// An export has LoRA's adapters merged into the weights, so that other programs need no code for them. Merging rounds, so the
// export also has the unmerged tensors, with which metrix reproduces the run's embeddings bit for bit.

// merged returns the model with its LoRA adapters merged into the weights. Its Extra has the unmerged tensors.
func (n *Network) merged(m weights.Model) (weights.Model, error) {
	plain, err := n.withoutAdapters()
	if err != nil {
		return m, err
	}
	unmerged := weights.Adapted(m)
	for i := range unmerged {
		unmerged[i].Name = pretrained.UnmergedPrefix + unmerged[i].Name
	}
	m = weights.Merge(m, plain)
	m.Extra = unmerged
	return m, nil
}

func (n *Network) withoutAdapters() (*model.Network, error) {
	r := *n.Recipe
	r.Model.LoRA = 0
	return r.NewNetwork()
}

// withoutUnmerged moves the unmerged tensors of an export from stored to s, and returns the other tensors.
func (s *Loaded) withoutUnmerged(stored []checkpoint.Tensor) (others []checkpoint.Tensor) {
	for _, t := range stored {
		if strings.HasPrefix(t.Name, pretrained.UnmergedPrefix) {
			s.unmerged = append(s.unmerged, t)
		} else {
			others = append(others, t)
		}
	}
	return others
}

// fillUnmerged is Fill for an export with adapters. If another program has changed the export, the merged weights are used,
// and the adapters are zero.
func (n *Network) fillUnmerged(network *model.Network, params, buffers []float32) error {
	plain, err := n.withoutAdapters()
	if err != nil {
		return err
	}
	merged := make([]float32, plain.NumParams())
	loaded, err := begin(n.Recipe.Model, n.files, plain, merged, buffers, "")
	if err != nil {
		return err
	}
	n.checkOrigin(merged, buffers, loaded.unmerged)
	stored := weights.Tensors(plain, merged, buffers)
	views := weights.Tensors(network, params, buffers)
	if n.origin == nil { // The export has been changed.
		clear(params)
		return FillTensors(slices.DeleteFunc(views, func(t checkpoint.Tensor) bool { return strings.Contains(t.Name, ".lora_") }), stored)
	}
	for _, t := range loaded.unmerged { // Of two tensors with one name, FillTensors takes the later one.
		t.Name = strings.TrimPrefix(t.Name, pretrained.UnmergedPrefix)
		stored = append(stored, t)
	}
	return FillTensors(views, stored)
}
