package weights

import (
	"regexp"
	"strconv"
)

// huggingFaceResNet are the names that the layers of a ResNet have in Hugging Face's transformers.
var huggingFaceResNet = regexp.MustCompile(
	`^(?:.+\.)?(?:embedder\.embedder|encoder\.stages\.(\d+)\.layers\.(\d+)\.(?:layer\.(\d+)|shortcut))\.(convolution|normalization)\.(.+)$`)

// resnetName turns such a name into that of torchvision, which is ours.
func resnetName(name string) string {
	if m := huggingFaceResNet.FindStringSubmatch(name); m != nil {
		return torchvisionName(m[1], m[2], m[3], m[4] == "convolution") + "." + m[5]
	}
	return name
}

// torchvisionName is the name of a convolution or of the norm behind it: of the first layer, of layer n of a block, or,
// with n empty, of the block's shortcut.
func torchvisionName(stage, block, n string, convolution bool) string {
	if stage == "" {
		return map[bool]string{true: "conv1", false: "bn1"}[convolution]
	}
	next := func(number string) string {
		i, _ := strconv.Atoi(number) // it is one
		return strconv.Itoa(i + 1)
	}
	name := "layer" + next(stage) + "." + block + "."
	switch {
	case n == "":
		return name + map[bool]string{true: "downsample.0", false: "downsample.1"}[convolution]
	case convolution:
		return name + "conv" + next(n)
	}
	return name + "bn" + next(n)
}
