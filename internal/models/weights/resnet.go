package weights

import (
	"regexp"
	"strconv"
)

// huggingFaceResNet matches the names that the layers of a ResNet have in Hugging Face's transformers.
var huggingFaceResNet = regexp.MustCompile(
	`^(?:.+\.)?(?:embedder\.embedder|encoder\.stages\.(\d+)\.layers\.(\d+)\.(?:layer\.(\d+)|shortcut))\.(convolution|normalization)\.(.+)$`)

// resnetName turns a name that huggingFaceResNet matches into torchvision's name, which metrix uses. Other names stay unchanged.
func resnetName(name string) string {
	groups := huggingFaceResNet.FindStringSubmatch(name)
	if groups == nil {
		return name
	}
	stage, block, layer, kind, tensor := groups[1], groups[2], groups[3], groups[4], groups[5]
	convolution, norm := torchvisionNames(stage, block, layer)
	if kind == "convolution" {
		return convolution + "." + tensor
	}
	return norm + "." + tensor
}

// torchvisionNames returns the names of a convolution and of the norm after it. The arguments are numbers that count from 0. An empty
// stage means the network's first layer, and an empty layer the block's shortcut.
func torchvisionNames(stage, block, layer string) (convolution, norm string) {
	if stage == "" {
		return "conv1", "bn1"
	}
	plusOne := func(number string) string {
		i, _ := strconv.Atoi(number) // the pattern guarantees a number
		return strconv.Itoa(i + 1)
	}
	prefix := "layer" + plusOne(stage) + "." + block + "."
	if layer == "" {
		return prefix + "downsample.0", prefix + "downsample.1"
	}
	return prefix + "conv" + plusOne(layer), prefix + "bn" + plusOne(layer)
}
