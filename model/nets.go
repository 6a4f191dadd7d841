package model

import (
	"fmt"
	"slices"
	"sync"
)

// knownArchitectures returns the built-in and the registered architectures. Callers must not change the list.
func knownArchitectures() []Architecture {
	return append(slices.Clip(builtIn()), registered.All()...)
}

var builtIn = sync.OnceValue(architectures)

// architectures returns the built-in architectures.
// The numbers are those of the published models: blocks of each stage for a ResNet; blocks and width for dinov3; patch, blocks and
// width for siglip and clip, then clip's projection; width and blocks of each stage for convnext.
func architectures() []Architecture {
	residual := func(name string, newBlock block, blocks [4]int) Architecture {
		return Architecture{Name: name, Least: 32, Norm: "batch", Width: 64, Layers: func(s Spec) ([]Layer, int) { return resnet(s, newBlock, blocks) }}
	}
	return []Architecture{
		{Name: "conv4", Least: 16, Norm: "group", Width: 32, Layers: conv4},
		residual("resnet18", basicBlock, [4]int{2, 2, 2, 2}),
		residual("resnet34", basicBlock, [4]int{3, 4, 6, 3}),
		residual("resnet50", bottleneck, [4]int{3, 4, 6, 3}),
		residual("resnet101", bottleneck, [4]int{3, 4, 23, 3}),
		vit{patch: 8, blocks: 4}.architecture("vit4", 128),
		vit{patch: 16, blocks: 12}.architecture("vit_s16", 384),
		vit{patch: 16, blocks: 12}.architecture("vit_b16", 768),
		vit{patch: 14, blocks: 12, layerScale: true}.architecture("vit_s14", 384),
		vit{patch: 14, blocks: 12, layerScale: true}.architecture("vit_b14", 768),
		vit{patch: 16, blocks: 24}.architecture("vit_l16", 1024),
		vit{patch: 14, blocks: 24, layerScale: true}.architecture("vit_l14", 1024),
		dinov3("dinov3_s16", 12, 384), dinov3("dinov3_b16", 12, 768), dinov3("dinov3_l16", 24, 1024),
		clip("clip_b32", 32, 12, 768, 512, quickGELU), clip("clip_b16", 16, 12, 768, 512, quickGELU), clip("clip_l14", 14, 24, 1024, 768, quickGELU),
		clip("openclip_b32", 32, 12, 768, 512, GELU{}), clip("openclip_b16", 16, 12, 768, 512, GELU{}), clip("openclip_l14", 14, 24, 1024, 768, GELU{}),
		siglip("siglip_b32", 32, 12, 768), siglip("siglip_b16", 16, 12, 768), siglip("siglip_l16", 16, 24, 1024),
		convnext("convnext_tiny", 96, [4]int{3, 3, 9, 3}), convnext("convnext_small", 96, [4]int{3, 3, 27, 3}),
		convnext("convnext_base", 128, [4]int{3, 3, 27, 3}), convnext("convnext_large", 192, [4]int{3, 3, 27, 3}),
	}
}

// conv4 is a small network for training from scratch on images of 32 to 96 pixels. With w = Width:
//
//	conv1  3x3, 3  -> w           norm, ReLU, 2x2 max pool    Side/2
//	conv2  3x3, w  -> 2w  / 2     norm, ReLU                  Side/4
//	conv3  3x3, 2w -> 4w  / 2     norm, ReLU                  Side/8
//	conv4  3x3, 4w -> 4w          norm, + its input, ReLU     Side/8
//
// At 48 pixels and w = 32 a forward pass takes 12.6 million multiply-adds.
func conv4(s Spec) (backbone []Layer, channels int) {
	w := s.Width
	conv := func(i, in, out, stride int) []Layer {
		return []Layer{
			&Conv{Name: fmt.Sprintf("conv%d", i), In: in, Out: out, Kernel: 3, Stride: stride, Pad: 1},
			s.normLayer(fmt.Sprintf("norm%d", i), out, 8),
		}
	}
	backbone = append(conv(1, 3, w, 1), &ReLU{}, &MaxPool{Name: "maxpool", Kernel: 2, Stride: 2})
	backbone = append(backbone, conv(2, w, 2*w, 2)...)
	backbone = append(backbone, &ReLU{})
	backbone = append(backbone, conv(3, 2*w, 4*w, 2)...)
	backbone = append(backbone, &ReLU{})
	backbone = append(backbone, &Residual{Name: "block4", Main: conv(4, 4*w, 4*w, 1)}, &ReLU{})
	return backbone, 4 * w
}

// block builds the main branch of one residual block, and returns it with its number of output channels.
type block func(s Spec, name string, in, planes, stride int) (main []Layer, out int)

// resnet builds the backbone of a ResNet with torchvision's names and shapes (its stride is on the 3x3
// convolution, "v1.5"), up to the output of layer4.
func resnet(s Spec, newBlock block, blocks [4]int) (backbone []Layer, channels int) {
	in := s.Width
	backbone = []Layer{
		&Conv{Name: "conv1", In: 3, Out: in, Kernel: 7, Stride: 2, Pad: 3},
		s.resnetNorm("bn1", in),
		&ReLU{},
		&MaxPool{Name: "maxpool", Kernel: 3, Stride: 2, Pad: 1},
	}
	for stage, count := range blocks {
		planes := s.Width << stage
		for i := range count {
			stride := 1
			if stage > 0 && i == 0 {
				stride = 2
			}
			name := fmt.Sprintf("layer%d.%d", stage+1, i)
			main, out := newBlock(s, name, in, planes, stride)
			backbone = append(backbone, &Residual{Name: name, Main: main, Shortcut: s.downsample(name, in, out, stride)}, &ReLU{})
			in = out
		}
	}
	return backbone, in
}

// resnetNorm makes the norm layer of a ResNet. A group norm has 32 groups, as in its paper (Wu and He 2018), or 8 if the channels
// of a narrow network are not a multiple of 32.
func (s Spec) resnetNorm(name string, channels int) Layer {
	groups := 32
	if channels%groups != 0 {
		groups = 8
	}
	return s.normLayer(name, channels, groups)
}

func (s Spec) convNorm(name, norm string, in, out, kernel, stride int) []Layer {
	return []Layer{
		&Conv{Name: name, In: in, Out: out, Kernel: kernel, Stride: stride, Pad: kernel / 2},
		s.resnetNorm(norm, out),
	}
}

// downsample is the shortcut of a block: empty where the shapes agree.
func (s Spec) downsample(name string, in, out, stride int) []Layer {
	if in == out && stride == 1 {
		return nil
	}
	return s.convNorm(name+".downsample.0", name+".downsample.1", in, out, 1, stride)
}

// basicBlock is the block of ResNet-18: two 3x3 convolutions.
func basicBlock(s Spec, name string, in, planes, stride int) ([]Layer, int) {
	main := s.convNorm(name+".conv1", name+".bn1", in, planes, 3, stride)
	main = append(main, &ReLU{})
	return append(main, s.convNorm(name+".conv2", name+".bn2", planes, planes, 3, 1)...), planes
}

// bottleneck is the block of ResNet-50: 1x1 down, 3x3, 1x1 up to four times the planes.
func bottleneck(s Spec, name string, in, planes, stride int) ([]Layer, int) {
	main := s.convNorm(name+".conv1", name+".bn1", in, planes, 1, 1)
	main = append(main, &ReLU{})
	main = append(main, s.convNorm(name+".conv2", name+".bn2", planes, planes, 3, stride)...)
	main = append(main, &ReLU{})
	return append(main, s.convNorm(name+".conv3", name+".bn3", planes, 4*planes, 1, 1)...), 4 * planes
}
