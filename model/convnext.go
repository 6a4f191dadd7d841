package model

import "fmt"

// convnext is a ConvNeXt (Liu et al. 2022) with timm's names. With w = Width, doubled from stage to stage:
//
//	stem.0, stem.1           4x4, stride 4, 3 -> w                           layer norm
//	stages.N.downsample      layer norm, 2x2, stride 2, w -> 2w              from the second stage on
//	stages.N.blocks.M        x + gamma mlp.fc2(GELU(mlp.fc1(norm(conv_dw(x)))))   conv_dw sees 7x7 pixels of a channel
//	average, head.norm
func convnext(name string, width int, blocks [4]int) Architecture {
	layers := func(s Spec) (backbone []Layer, channels int) { return convnextLayers(s, blocks) }
	pool := func(_ Spec, channels int) []Layer {
		return []Layer{&PoolTokens{Mean: true}, &LayerNorm{Name: "head.norm", Channels: channels}}
	}
	return Architecture{Name: name, Least: 32, Norm: "layer", Width: width, Layers: layers, Pool: pool}
}

func convnextLayers(s Spec, blocks [4]int) (backbone []Layer, channels int) {
	w := s.Width
	backbone = []Layer{&Conv{Name: "stem.0", In: 3, Out: w, Kernel: 4, Stride: 4, Bias: true}, &LayerNorm{Name: "stem.1", Channels: w}}
	// The probability of drop path grows linearly with a block's index in the whole network.
	lastBlock := blocks[0] + blocks[1] + blocks[2] + blocks[3] - 1
	blockIndex := 0
	for stage, count := range blocks {
		if stage > 0 {
			name := fmt.Sprintf("stages.%d.downsample", stage)
			backbone = append(backbone, &LayerNorm{Name: name + ".0", Channels: w}, &Conv{Name: name + ".1", In: w, Out: 2 * w, Kernel: 2, Stride: 2, Bias: true})
			w *= 2
		}
		for i := range count {
			name := fmt.Sprintf("stages.%d.blocks.%d", stage, i)
			backbone = append(backbone, &Residual{Name: name, Drop: s.DropPath * float64(blockIndex) / float64(lastBlock), Main: []Layer{
				&Depthwise{Name: name + ".conv_dw", Channels: w, Kernel: 7},
				&LayerNorm{Name: name + ".norm", Channels: w},
				&Linear{Name: name + ".mlp.fc1", In: w, Out: 4 * w, Bias: true, Each: true},
				&GELU{},
				&Linear{Name: name + ".mlp.fc2", In: 4 * w, Out: w, Bias: true, Each: true},
				&Scale{Name: name, Channels: w},
			}})
			blockIndex++
		}
	}
	return backbone, w
}
