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

// With model.inner_blocks auto, a run has two models, and its head search chooses one of them:
//
//   - The plain model is frozenBackbone.network. Its head takes the backbone's pooled features, and the steps hold that head.
//   - The inner model has the same backbone. Its features are the pooled ones, followed by the means of the inner blocks.
//
// The cached features are those of the inner model, since they serve both. No flag stores the choice: the inner model's head is zeros
// unless it is chosen. So workers that have the same weights agree on the choice too.
//
// A frozenBackbone (features.go) has the whole network of a run on cached features. It is Training.backbone, which is nil for other runs.
// Training.Steps then trains only the head, so the parameters of its state are those of the plain model's head.
//
// An engine.Blocks has nothing to do with inner blocks. It holds a network's values in flat arrays: Weights, and Buffers for the batch
// norm statistics. Backbone.Of and Head.Of return the two parts of Weights, and Param.Slice that of one parameter, all as views.

// headPrefix begins the names of the tensors of a head.
const headPrefix = "embedding."

// innerModel is the model with inner blocks. It stores only its head, and takes its backbone from the plain model.
type innerModel struct {
	recipe  *recipe.Recipe // the run's recipe, with model.inner_blocks yes
	network *model.Network
	head    []float32      // the head's parameters; zeros unless the search has chosen this model
	params  *engine.Blocks // the buffer that weightsFrom returns; nil before its first call
}

// newInnerModel returns nil unless the recipe leaves inner blocks to the search.
func newInnerModel(r *recipe.Recipe) (*innerModel, error) {
	if r.Model.InnerBlocks != "auto" {
		return nil, nil
	}
	innerRecipe := *r
	innerRecipe.Model.InnerBlocks = "yes"
	network, err := innerRecipe.NewNetwork()
	if err != nil {
		return nil, err
	}
	lo, hi := network.StageRange(model.Head) // This is the head's range among all weights.
	return &innerModel{recipe: &innerRecipe, network: network, head: make([]float32, hi-lo)}, nil
}

// isChosen reports whether the search has chosen the inner model. m may be nil.
func (m *innerModel) isChosen() bool { return m != nil && !evaluate.IsZero(m.head) }

// weightsFrom assembles all weights of the inner model, from the plain model's backbone and m.head. The next call overwrites the result.
func (m *innerModel) weightsFrom(plain *engine.Blocks) *engine.Blocks {
	if m.params == nil {
		m.params = engine.NewBlocks(m.network, 0) // 0 allocates no proxies.
	}
	// Both networks begin with the same parameters. In a transformer, the inner model then has a layer norm for each inner block.
	// Those norms lie behind the parameters that are copied here.
	sharedEnd := copy(m.params.Weights, plain.Backbone.Of(plain.Weights))
	for _, p := range m.network.Params {
		if p.Stage == model.Backbone && p.Offset >= sharedEnd {
			m.copyFinalNorm(p)
		}
	}
	copy(m.params.Head.Of(m.params.Weights), m.head)
	copy(m.params.Buffers, plain.Buffers)
	return m.params
}

// copyFinalNorm sets the weight or the bias of an inner block's layer norm to that of the backbone's final norm, which
// a transformer calls "norm". The shared parameters must be in m.params already.
func (m *innerModel) copyFinalNorm(dst model.Param) {
	suffix := dst.Name[strings.LastIndex(dst.Name, "."):] // ".weight" or ".bias"
	i := slices.IndexFunc(m.network.Params, func(p model.Param) bool { return p.Name == "norm"+suffix })
	src := m.network.Params[i]
	copy(dst.Slice(m.params.Weights), src.Slice(m.params.Weights))
}

// extractor is the network that computes the features, with its recipe and its weights.
type extractor struct {
	recipe  *recipe.Recipe
	network *model.Network
	params  *engine.Blocks
}

// extractor returns the inner model if the run has one, and otherwise the plain model.
func (t *frozenBackbone) extractor() extractor {
	if t.inner == nil {
		return extractor{t.cfg.Recipe, t.network, t.params}
	}
	return extractor{t.inner.recipe, t.inner.network, t.inner.weightsFrom(t.params)}
}

// extractorNetwork returns the extractor's network, without filling in its weights.
func (t *frozenBackbone) extractorNetwork() *model.Network {
	if t.inner == nil {
		return t.network
	}
	return t.inner.network
}

// featureWidth is the number of features that are computed for an image.
func (t *frozenBackbone) featureWidth() int { return t.extractorNetwork().Features.Size() }

// ChoseInnerBlocks reports whether the recipe leaves inner blocks to the head search, and the search has chosen them.
func (t *Training) ChoseInnerBlocks() bool { return t.backbone != nil && t.backbone.inner.isChosen() }

// SetHead gives the model the parameters of a head on cached features. A head with more parameters than the plain model's takes the
// inner blocks, and setting it chooses the inner model, which the run must then have. Setting a plain head does not undo that choice.
func (t *Training) SetHead(params []float32) error {
	state, err := t.Steps.State()
	if err != nil {
		return err
	}
	plainHead := state.Params
	if len(params) > len(plainHead) {
		copy(t.backbone.inner.head, params)
		// The unused plain head is cleared. A checkpoint of the inner model lacks it, and a worker that loads one must end up with the
		// same state as the others.
		clear(plainHead)
	} else {
		copy(plainHead, params)
	}
	t.Steps.Written() // plainHead is a view of the steps' state, so they must learn of the change.
	return nil
}

// RestoreInnerBlocks loads the tensors of one of the run's checkpoints, if they are those of the inner model. The method Whole
// then returns that model. For any other checkpoint it does nothing. The model must have just been initialised.
func (t *Training) RestoreInnerBlocks(stored []checkpoint.Tensor) {
	if t.backbone == nil || t.backbone.inner == nil {
		return
	}
	inner := t.backbone.inner
	head := storedHead(stored)
	if len(head) != len(inner.head) { // the checkpoint has the plain model
		return
	}
	copy(inner.head, head)
	t.backbone.loadBackbone(stored)
}

// storedHead returns the parameters of a checkpoint's head as one flat array, in the order of its tensors.
func storedHead(stored []checkpoint.Tensor) (head []float32) {
	for _, tensor := range stored {
		if strings.HasPrefix(tensor.Name, headPrefix) {
			head = append(head, tensor.Data...)
		}
	}
	return head
}

// loadBackbone copies the stored tensors into the plain model, by name. It leaves the head as it is, and ignores tensors that the
// plain model lacks, such as the norms of inner blocks.
func (t *frozenBackbone) loadBackbone(stored []checkpoint.Tensor) {
	for _, dst := range weights.Tensors(t.network, t.params.Weights, t.params.Buffers) { // The tensors are views.
		i := slices.IndexFunc(stored, func(src checkpoint.Tensor) bool { return src.Name == dst.Name })
		if i >= 0 && !strings.HasPrefix(dst.Name, headPrefix) {
			copy(dst.Data, stored[i].Data)
		}
	}
}
