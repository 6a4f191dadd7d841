package method

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// innerOption is the network with inner blocks in a run with model.inner_blocks auto. It computes the cached features, which begin with
// the features of the run's plain network. It also becomes the run's model if the search gives it a head.
type innerOption struct {
	recipe  *recipe.Recipe
	network *model.Network
	head    []float32      // zeros unless the search has chosen this network
	blocks  *engine.Blocks // the weights of network; nil until fill has been called
}

// newInnerOption returns nil for a recipe that leaves nothing to choose.
func newInnerOption(r *recipe.Recipe) (*innerOption, error) {
	if r.Model.InnerBlocks != "auto" {
		return nil, nil
	}
	with := *r
	with.Model.InnerBlocks = "yes"
	network, err := with.NewNetwork()
	if err != nil {
		return nil, err
	}
	lo, hi := network.StageRange(model.Head)
	return &innerOption{recipe: &with, network: network, head: make([]float32, hi-lo)}, nil
}

func (o *innerOption) isChosen() bool { return o != nil && !evaluate.IsZero(o.head) }

// fill returns the weights of the network with inner blocks: the plain network's backbone, and o.head. In a transformer, the norms of
// the inner blocks are copies of the backbone's final norm.
func (o *innerOption) fill(plain *engine.Blocks) *engine.Blocks {
	if o.blocks == nil {
		o.blocks = engine.NewBlocks(o.network, 0)
	}
	weights := o.blocks.Weights
	shared := copy(weights, plain.Backbone.Of(plain.Weights))
	// The backbone's parameters beyond the shared ones are those norms. Each copies norm.weight or norm.bias, by its own suffix.
	for _, p := range o.network.Params {
		if p.Offset < shared || p.Stage != model.Backbone {
			continue
		}
		final := "norm" + p.Name[strings.LastIndex(p.Name, "."):]
		at := slices.IndexFunc(o.network.Params, func(p model.Param) bool { return p.Name == final })
		copy(p.Slice(weights), o.network.Params[at].Slice(weights))
	}
	copy(o.blocks.Head.Of(weights), o.head)
	copy(o.blocks.Buffers, plain.Buffers)
	return o.blocks
}

// extractor is the network that computes the features, with its recipe and its weights.
type extractor struct {
	recipe  *recipe.Recipe
	network *model.Network
	blocks  *engine.Blocks
}

func (t *frozenBackbone) extractor() extractor {
	if t.inner == nil {
		return extractor{t.cfg.Recipe, t.network, t.blocks}
	}
	return extractor{t.inner.recipe, t.inner.network, t.inner.fill(t.blocks)}
}

// extractorNetwork returns the extractor's network, without filling in its weights.
func (t *frozenBackbone) extractorNetwork() *model.Network {
	if t.inner == nil {
		return t.network
	}
	return t.inner.network
}

// width is the number of features that are computed for an image.
func (t *frozenBackbone) width() int { return t.extractorNetwork().Features.Size() }

// ChoseInnerBlocks reports whether the recipe leaves inner blocks to the head search, and the search has chosen them.
func (t *Training) ChoseInnerBlocks() bool { return t.backbone != nil && t.backbone.inner.isChosen() }

// SetHead gives the model the parameters of a head on cached features. Their number tells whether it takes the inner blocks.
func (t *Training) SetHead(params []float32) error {
	now, err := t.Steps.State()
	if err != nil {
		return err
	}
	// A head with more parameters than the steps' own takes the inner blocks. It goes to the other network, which marks that as chosen.
	if len(params) > len(now.Params) {
		copy(t.backbone.inner.head, params)
		clear(now.Params) // as in a worker that has loaded the checkpoint
	} else {
		copy(now.Params, params)
	}
	t.Steps.Written()
	return nil
}

// RestoreInnerBlocks restores the model that Whole returns from the tensors of one of the run's checkpoints, if that checkpoint has
// chosen inner blocks. The model must have just been initialised.
func (t *Training) RestoreInnerBlocks(stored []checkpoint.Tensor) {
	if t.backbone == nil || t.backbone.inner == nil {
		return
	}
	// The tensors of the head are named embedding.*. Their total size tells whether the checkpoint has chosen inner blocks.
	var head []float32
	for _, tensor := range stored {
		if strings.HasPrefix(tensor.Name, "embedding.") {
			head = append(head, tensor.Data...)
		}
	}
	k := t.backbone
	if len(head) != len(k.inner.head) {
		return
	}
	copy(k.inner.head, head)
	for _, view := range weights.Tensors(k.network, k.blocks.Weights, k.blocks.Buffers) {
		at := slices.IndexFunc(stored, func(t checkpoint.Tensor) bool { return t.Name == view.Name })
		if at >= 0 && !strings.HasPrefix(view.Name, "embedding.") {
			copy(view.Data, stored[at].Data)
		}
	}
}
