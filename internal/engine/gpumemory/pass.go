package gpumemory

import "github.com/metrixml/metrix/model"

// TokenMultiple is the multiple to which attention pads the number of tokens. XLA would otherwise pad the operands of each matrix
// product for the tensor cores, in separate kernels.
const TokenMultiple = 8

// fusedWorkspace is cuDNN's workspace for the deterministic backward pass of attention, in multiples of queries, keys and values.
// cuDNN 9.24 asks for 3.7 with 577 tokens on an H100.
const fusedWorkspace = 4

// CanFuseHeads reports whether cuDNN has a kernel for attention heads with size channels on all GPUs that have bf16.
func CanFuseHeads(size int) bool { return size%8 == 0 && size <= 128 }

// value is an activation of one image. Its Shape is channels by height by width.
type value struct {
	model.Shape
	needsGradient bool // a trained weight lies before it, so the backward pass reaches it
	isSaved       bool // it has been counted as saved for the backward pass
}

// tally has the totals of the layers that one image has passed so far.
type tally struct {
	savedBytes     int64 // bytes saved for the backward pass
	outputBytes    int64 // output bytes of the layers that the backward pass reaches, unless they are fused with the next layer
	reachedWeights int64 // weights from the first trained layer on; the backward pass returns a float for each
	trainedWeights int64 // the trained weights among the reached ones
}

// pass follows an image through a network, and counts the activations that the engine xla saves for the backward pass. It computes
// nothing but sizes. The same walk counts outputBytes and frozenScratch, for the engine onednn. Its methods take a layer's input as x,
// and call its output y.
type pass struct {
	network        *model.Network
	fusedAttention bool  // attention may use cuDNN's fused kernel, which needs bf16
	elementBytes   int64 // bytes of a number between the layers of the current stage

	tally
	tallyAfterLayer []tally // the tally after each top-level layer
	scratch         int64   // the most bytes that one layer reads and writes
	frozenScratch   int64   // like scratch, but only of the layers that the backward pass does not reach
}

// pass counts both stages of the run's network. Only the backbone computes in bf16. The backward pass always reaches the input of the head.
func (r Run) pass() *pass {
	p := &pass{network: r.Network, fusedAttention: r.FusedAttention && r.BF16}
	for _, s := range []model.Stage{model.Backbone, model.Head} {
		p.elementBytes = floatBytes
		if r.BF16 && s == model.Backbone {
			p.elementBytes = bf16Bytes
		}
		x := &value{Shape: r.Network.StageInput(s), needsGradient: s == model.Head}
		for _, l := range r.Network.Layers(s) {
			x = p.layer(l, x)
			p.tallyAfterLayer = append(p.tallyAfterLayer, p.tally)
		}
	}
	return p
}

// Saved returns the bytes that the forward pass of a shard, which has r.Rows images, saves for the backward pass.
func (r Run) Saved() int64 { return int64(r.Rows) * r.pass().savedBytes }

// SavedOnCPU is Saved for the engine onednn, which keeps the output of every layer that the backward pass reaches. The frozen layers
// before those share their memory, for which twice the need of the largest is allowed.
func (r Run) SavedOnCPU() int64 {
	p := r.pass()
	return int64(r.Rows) * (p.outputBytes + 2*p.frozenScratch)
}

// bytesOf returns the size of an activation.
func (p *pass) bytesOf(x *value) int64 { return p.elementBytes * int64(x.Size()) }

// layers counts some layers in turn, and returns the last output.
func (p *pass) layers(layers []model.Layer, x *value) *value {
	for _, l := range layers {
		x = p.layer(l, x)
	}
	return x
}

// layer counts one layer, and returns its output.
func (p *pass) layer(l model.Layer, x *value) *value {
	weights := weightsOf(l)
	y := &value{Shape: l.Output(x.Shape), needsGradient: x.needsGradient || p.network.Trains(weights...)}
	var needed []*value  // values that the backward pass needs
	var extraSaved int64 // bytes that the layer saves besides the needed values
	var tempBytes int64  // bytes of its temporary memory, besides x and y
	var fusedBytes int64 // bytes of x if the layer is fused with the one before, so that y replaces x in outputBytes
	switch l := l.(type) {
	case *model.Residual:
		main, shortcut := p.layers(l.Main, x), p.layers(l.Shortcut, x)
		y.needsGradient = main.needsGradient || shortcut.needsGradient
	case *model.Linear, *model.Scale:
		// Only the gradient of the weight needs the input, so a frozen layer saves nothing.
		if p.network.Trains(weights[0]) { // weights[0] is the weight, and not the bias.
			needed = []*value{x}
		}
	case *model.Attention:
		extraSaved, tempBytes = p.attention(l, x)
	case *model.ReLU:
		needed = []*value{y}
		fusedBytes = p.bytesOf(x)
	case *model.MaxPool:
		needed = []*value{x, y}
		fusedBytes = p.bytesOf(x)
	case *model.Tokens, *model.PoolTokens, *model.Rotary, *model.Pad:
		needed = nil // The backward pass of these layers needs no activation.
	default:
		needed = []*value{x}
	}
	p.scratch = max(p.scratch, p.bytesOf(x)+p.bytesOf(y)+tempBytes)
	if y.needsGradient {
		p.savedBytes += extraSaved
		p.outputBytes += p.bytesOf(y) - fusedBytes
		p.save(needed)
		p.countWeights(weights)
	} else {
		// The frozen layers come first, so the maximum so far is theirs.
		p.frozenScratch = p.scratch
	}
	return y
}

// attention returns the memory of an attention layer. saved has the queries, keys, values and attention matrices, and scratch has
// the scores, which are floats.
func (p *pass) attention(l *model.Attention, x *value) (saved, scratch int64) {
	// The channels of x are the queries, the keys and the values, and each pixel is a token. Fused attention stores no scores.
	if p.fusedAttention && CanFuseHeads(x.C/3/l.Heads) {
		return p.bytesOf(x), fusedWorkspace * p.bytesOf(x)
	}
	tokens := int64((x.H*x.W + TokenMultiple - 1) / TokenMultiple * TokenMultiple)
	scores := int64(l.Heads) * tokens * tokens
	// Otherwise the padded input and the scores after the softmax are saved. Meanwhile the scores exist both as floats and as
	// elements.
	return p.elementBytes * (tokens*int64(x.C) + scores), (floatBytes + p.elementBytes) * scores
}

// save counts activations as saved. One that several layers need counts once.
func (p *pass) save(values []*value) {
	for _, x := range values {
		if !x.isSaved {
			x.isSaved = true
			p.savedBytes += p.bytesOf(x)
		}
	}
}

// countWeights adds the weights of a layer that the backward pass reaches to the tally.
func (p *pass) countWeights(weights []model.Ref) {
	for _, ref := range weights {
		if ref == model.None {
			continue
		}
		size := int64(p.network.Params[ref].Size)
		p.reachedWeights += size
		if p.network.Trains(ref) {
			p.trainedWeights += size
		}
	}
}

// weightsOf lists a layer's own parameters, the bias last, as indices in Network.Params. One that the layer lacks is model.None.
// The parameters of a residual's branches are not its own.
func weightsOf(l model.Layer) []model.Ref {
	switch l := l.(type) {
	case *model.Conv:
		return []model.Ref{l.W, l.B}
	case *model.Depthwise:
		return []model.Ref{l.W, l.B}
	case *model.Linear:
		return []model.Ref{l.W, l.B}
	case *model.BatchNorm:
		return []model.Ref{l.W, l.B}
	case *model.GroupNorm:
		return []model.Ref{l.W, l.B}
	case *model.LayerNorm:
		return []model.Ref{l.W, l.B}
	case *model.Scale:
		return []model.Ref{l.W}
	case *model.GeM:
		return []model.Ref{l.P}
	case *model.Tokens:
		return []model.Ref{l.Class, l.Register, l.Position}
	case *model.AttentionPool:
		return []model.Ref{l.Latent, l.Q, l.B}
	}
	return nil
}
