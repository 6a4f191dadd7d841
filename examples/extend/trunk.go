package main

import (
	"fmt"

	gg "gorgonia.org/gorgonia"

	"github.com/metrixml/metrix/engine/gorgonia"
	"github.com/metrixml/metrix/model"
)

// plain is a backbone made of metrix's layers, which every engine computes: three convolutions, each of which halves
// the height and the width, and has twice the channels of the one before. Least, the smallest side of an image, is
// 8 pixels, which three halvings reduce to one. The head (pooling, linear layer, unit length) is metrix's own.
func plain() model.Architecture {
	return model.Architecture{Name: "plain", Least: 8, Width: 16, Layers: func(s model.Spec) (backbone []model.Layer, channels int) {
		in, out := 3, s.Width
		for i := range 3 {
			backbone = append(backbone,
				&model.Conv{Name: fmt.Sprintf("conv%d", i), In: in, Out: out, Kernel: 3, Stride: 2, Pad: 1},
				&model.GroupNorm{Name: fmt.Sprintf("norm%d", i), Channels: out, Groups: 8},
				&model.ReLU{})
			in, out = out, 2*out
		}
		return backbone, in
	}}
}

// perceptron is a backbone that Gorgonia computes: its parameters and output are declared here, its computation
// is the graph that mlp builds.
func perceptron() model.Architecture {
	const features = 64
	return model.Architecture{Name: "perceptron", Layers: func(s model.Spec) ([]model.Layer, int) {
		return []model.Layer{&model.External{
			Name: "mlp",
			Params: []model.Declared{
				{Name: "w1", Shape: []int{3 * s.Side * s.Side, s.Width}, Start: model.Kaiming, Decay: true},
				{Name: "w2", Shape: []int{s.Width, features}, Start: model.Kaiming, Decay: true},
			},
			Out: model.Shape{C: features, H: 1, W: 1},
		}}, features
	}}
}

// mlp is tanh(x w1) w2.
func mlp(g gorgonia.Graph) (*gg.Node, error) {
	x, err := gg.Reshape(g.X, []int{g.X.Shape()[0], g.Params["w1"].Shape()[0]})
	if err != nil {
		return nil, err
	}
	h, err := gg.Mul(x, g.Params["w1"])
	if err != nil {
		return nil, err
	}
	if h, err = gg.Tanh(h); err != nil {
		return nil, err
	}
	return gg.Mul(h, g.Params["w2"])
}
