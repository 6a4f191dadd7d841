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
	if m := huggingFaceResNet.FindStringSubmatch(name); m != nil {
		return torchvisionName(m[1], m[2], m[3], m[4] == "convolution") + "." + m[5]
	}
	return name
}

// torchvisionName returns the name of a convolution, or of the norm after it. It names the network's first layer if stage is
// empty, the block's shortcut if n is empty, and otherwise layer n of the block.
func torchvisionName(stage, block, n string, convolution bool) string {
	if stage == "" {
		return map[bool]string{true: "conv1", false: "bn1"}[convolution]
	}
	next := func(number string) string {
		i, _ := strconv.Atoi(number) // the pattern guarantees a number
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
