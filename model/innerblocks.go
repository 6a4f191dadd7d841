package model

import (
	"fmt"
	"slices"
)

// Pad puts zeros before and after the values of a vector. A Residual whose branches both end in a Pad concatenates their outputs.
type Pad struct{ Before, After int }

func (p *Pad) Output(in Shape) Shape { return Shape{p.Before + in.C + p.After, 1, 1} }

func (p *Pad) assemble(_ *builder, in Shape) error {
	if in.H != 1 || in.W != 1 || p.Before < 0 || p.After < 0 {
		return fmt.Errorf("%d and %d zeros cannot be put around %v: padding takes a vector", p.Before, p.After, in)
	}
	return nil
}

// innerMean is a vector that Spec.InnerBlocks appends to the pooled features, so that the embedding is made from several depths of
// the backbone. It is the mean of an inner output over all its positions.
type innerMean struct {
	layers   int // the number of the backbone's layers that precede the output
	channels int // the length of the vector
}

// innerMeans returns the vectors of Spec.InnerBlocks in the order of their layers, or nil if the architecture has none.
func (s Spec) innerMeans() []innerMean {
	a, _ := Find(s.Arch)
	layers, channels := s.architectureLayers()
	if a.Patch > 0 { // Only a vision transformer has patches.
		return transformerMeans(layers, channels)
	}
	return stageMeans(layers)
}

// transformerMeans returns the means after half of the blocks, three quarters, and all. It returns nil unless there are at least
// four blocks, followed by a layer "norm".
func transformerMeans(layers []Layer, channels int) []innerMean {
	var ends []int // for each block, the number of layers up to its end
	for i, l := range layers {
		// A block is two Residuals, of which only the second has a name.
		if block, isBlock := l.(*Residual); isBlock && block.Name != "" {
			ends = append(ends, i+1)
		}
	}
	if len(ends) < 4 {
		return nil
	}
	if final, isNorm := layers[len(layers)-1].(*LayerNorm); !isNorm || final.Name != "norm" {
		return nil
	}
	afterBlocks := func(blocks int) innerMean { return innerMean{ends[blocks-1], channels} }
	afterFinalNorm := innerMean{len(layers), channels}
	return []innerMean{afterBlocks(len(ends) / 2), afterBlocks(3 * len(ends) / 4), afterFinalNorm}
}

// stageMeans returns the means of the inputs of the last two stages of a ResNet. All its stages but the first begin with a strided
// shortcut.
func stageMeans(layers []Layer) []innerMean {
	var inputs []innerMean
	for i, l := range layers {
		block, isBlock := l.(*Residual)
		if !isBlock || len(block.Shortcut) == 0 {
			continue
		}
		if conv, isConv := block.Shortcut[0].(*Conv); isConv && conv.Stride > 1 {
			inputs = append(inputs, innerMean{i, conv.In})
		}
	}
	if len(inputs) < 3 { // A ResNet has four stages, and so three such shortcuts.
		return nil
	}
	return inputs[len(inputs)-2:]
}

// innerWidth is the number of features that Spec.InnerBlocks appends.
func (s Spec) innerWidth() (width int) {
	for _, mean := range s.innerMeans() {
		width += mean.channels
	}
	return width
}

// innerBackbone returns the layers from the image to the features of Spec.InnerBlocks. Each mean is the shortcut of a Residual whose main
// branch is the rest of the backbone. The parameters are the same as in the plain backbone and its pooling, followed in a vision
// transformer by "inner_norm.1" and "inner_norm.0".
func (s Spec) innerBackbone() []Layer {
	a, _ := Find(s.Arch)
	isTransformer := a.Patch > 0
	layers, _ := s.architectureLayers()
	// The output is the pooled features followed by the means. Each branch is padded with zeros to that whole length, so that
	// adding the branches concatenates them. The Residuals are nested from the last mean to the first, and laterValues counts the
	// values of the later means. s.Pooled is the whole length, with the means.
	backbone := slices.Concat(layers, s.poolingLayers(), []Layer{&Pad{After: s.innerWidth()}})
	laterValues := 0
	for index, mean := range slices.Backward(s.innerMeans()) {
		pool := &PoolTokens{Mean: true}
		shortcut := []Layer{pool, &Pad{Before: s.Pooled() - laterValues - mean.channels, After: laterValues}}
		if isTransformer {
			pool.Skip = s.prefixTokens() // The mean is over the patches alone.
		}
		// The last mean of a transformer follows its final norm. The earlier ones get a norm of their own.
		if isTransformer && mean.layers < len(layers) {
			final := layers[len(layers)-1].(*LayerNorm)
			shortcut = slices.Insert(shortcut, 0, Layer(&LayerNorm{Name: fmt.Sprint("inner_norm.", index), Channels: mean.channels, Eps: final.Eps}))
		}
		backbone = append(backbone[:mean.layers], &Residual{Main: slices.Clone(backbone[mean.layers:]), Shortcut: shortcut})
		laterValues += mean.channels
	}
	return backbone
}
