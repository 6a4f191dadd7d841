package model

import (
	"fmt"
	"slices"
)

// Pad puts zeros before and behind the values of a vector. A Residual whose branches end in it concatenates them.
type Pad struct{ Before, After int }

func (p *Pad) Output(in Shape) Shape { return Shape{p.Before + in.C + p.After, 1, 1} }

func (p *Pad) assemble(_ *builder, in Shape) error {
	if in.H != 1 || in.W != 1 || p.Before < 0 || p.After < 0 {
		return fmt.Errorf("%d and %d zeros cannot be put around %v: padding takes a vector", p.Before, p.After, in)
	}
	return nil
}

// innerMeans is the number of vectors that Spec.InnerBlocks appends to the pooled features.
const innerMeans = 3

// innerEnds returns where among the layers of a vision transformer the first half of its blocks ends, and where three quarters do. It is
// nil if there are fewer than four blocks, or no layer "norm" behind them.
func innerEnds(layers []Layer) []int {
	var ends []int
	for i, l := range layers {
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
	return []int{ends[len(ends)/2-1], ends[3*len(ends)/4-1]}
}

// hasInnerBlocks reports whether Spec.InnerBlocks is possible.
func (s Spec) hasInnerBlocks() bool {
	a, _ := Find(s.Arch)
	layers, _ := s.layers()
	return a.Patch > 0 && innerEnds(layers) != nil
}

// innerTrunk returns the layers from the image to the features of Spec.InnerBlocks. Each mean is the shortcut of a Residual whose main
// branch is the rest of the trunk. The parameters are those of the plain trunk and its pooling, followed by "inner_norm.1" and "inner_norm.0".
func (s Spec) innerTrunk() []Layer {
	layers, width := s.layers()
	pooled := s.ownPooled()
	eps := layers[len(layers)-1].(*LayerNorm).Eps
	mean := func(place int) []Layer {
		return []Layer{&PoolTokens{Skip: s.before(), Mean: true}, &Pad{Before: pooled + place*width, After: (innerMeans - 1 - place) * width}}
	}
	trunk := append(slices.Clone(layers), &Residual{Main: append(s.pool(), &Pad{After: innerMeans * width}), Shortcut: mean(innerMeans - 1)})
	for place, end := range slices.Backward(innerEnds(layers)) {
		norm := &LayerNorm{Name: fmt.Sprint("inner_norm.", place), Channels: width, Eps: eps}
		rest := &Residual{Main: slices.Clone(trunk[end:]), Shortcut: append([]Layer{norm}, mean(place)...)}
		trunk = append(trunk[:end], rest)
	}
	return trunk
}
