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

// builtIn returns the result of builtInArchitectures, which it computes once.
var builtIn = sync.OnceValue(builtInArchitectures)

// builtInArchitectures lists the architectures that ship with metrix. conv4 and vit4 are small networks for training from scratch.
// The numbers of the others are those of the published models, and are passed as follows:
//
//	residual(name, kind of block, blocks of each stage)
//	vit{...}.architecture(name, width)
//	dinov3(name, blocks, width)
//	clip(name, patch, blocks, width, dimension of the projection, activation)
//	siglip(name, patch, blocks, width)
//	convnext(name, width, blocks of each stage)
//
// The width is the channels of a token, or of a convolutional network's first stage, and patch is the side of a patch in pixels.
// Least is the smallest side of an image. Norm and Width are defaults, which a Spec may override.
func builtInArchitectures() []Architecture {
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

// conv4 is a small network for training from scratch on images of 32 to 96 pixels. With w = Width, its layers are as
// follows. "/ 2" is a stride of 2, and the last column is the side of the output:
//
//	conv1  3x3, 3  -> w           norm, ReLU, 2x2 max pool    Side/2
//	conv2  3x3, w  -> 2w  / 2     norm, ReLU                  Side/4
//	conv3  3x3, 2w -> 4w  / 2     norm, ReLU                  Side/8
//	conv4  3x3, 4w -> 4w          norm, + its input, ReLU     Side/8
//
// At 48 pixels and w = 32 a forward pass takes 12.6 million multiply-adds.
func conv4(s Spec) (backbone []Layer, channels int) {
	w := s.Width
	// conv returns convolution number i with its norm, which has 8 groups if it is a group norm.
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
	backbone = append(backbone, &Residual{Name: "block4", Main: conv(4, 4*w, 4*w, 1)}, &ReLU{}) // No Shortcut means the identity.
	return backbone, 4 * w
}

// block builds the main branch of one residual block, and returns it with its number of output channels. name is the
// prefix of its layers' names, and in is its input channels. planes is torchvision's term for the channels of the 3x3 convolutions.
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
	// Each stage after the first doubles the channels, and its first block halves the side of the feature maps.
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

// convNorm returns a convolution without a bias, and the norm that follows it. The padding keeps the side if the stride is 1.
func (s Spec) convNorm(convName, normName string, in, out, kernel, stride int) []Layer {
	return []Layer{
		&Conv{Name: convName, In: in, Out: out, Kernel: kernel, Stride: stride, Pad: kernel / 2},
		s.resnetNorm(normName, out),
	}
}

// downsample returns the shortcut of a block. It is empty, which means the identity, if the block keeps the shape. Otherwise it is a 1x1
// convolution with a norm.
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
