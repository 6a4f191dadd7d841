package finetune

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// otherModel is a network beside the one that is trained: the initial model, or the backbone with a head of the full size.
type otherModel struct {
	recipe  *recipe.Recipe
	network *model.Network
	blocks  *engine.Blocks
}

func newOtherModel(r *recipe.Recipe) (*otherModel, error) {
	network, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	m := &otherModel{r, network, engine.NewBlocks(network, 0)}
	trained.Undrawn(r, network).Init(m.blocks.Weights, m.blocks.Buffers, r.Seed)
	return m, nil
}

// load gives the model the initial weights of the run. head names one of the earlier heads that are stored with these weights, or is
// empty for their own head.
func (m *otherModel) load(start recipe.Model, head string) error {
	_, err := trained.BeginRun(m.recipe, start, m.network, m.blocks.Weights, m.blocks.Buffers, head)
	return err
}

// headOffset returns the offset of the parameters of a network's embedding layer, which are the network's last parameters.
func headOffset(n *model.Network) int {
	return n.Params[slices.IndexFunc(n.Params, func(p model.Param) bool { return p.Name == "embedding.weight" })].Offset
}

func (m *otherModel) head() []float32 {
	return m.blocks.Weights[headOffset(m.network):m.network.NumParams()]
}

// embedOther embeds a split with the model m, on all ranks.
func (f *fineTuning) embedOther(ctx context.Context, g *method.Group, m *otherModel, images *dataset.Split, phase string) (_ retrieval.Rows, err error) {
	network, blocks := m.network, m.blocks
	if f.Recipe.KeepsFeatures() {
		if network, err = m.recipe.NewHead(); err != nil {
			return retrieval.Rows{}, err
		}
		blocks = engine.NewBlocks(network, 0)
		copy(blocks.Weights, m.blocks.Head.Of(m.blocks.Weights))
	}
	replica, err := f.Engine.Open(engine.Config{Network: network, Blocks: blocks, Threads: f.Threads})
	if err != nil {
		return retrieval.Rows{}, fmt.Errorf("%s: %w", phase, err)
	}
	defer func() { err = errors.Join(err, replica.Close()) }()
	return f.EmbedWith(ctx, g, replica, network, images, phase)
}
