package weights

import (
	"strings"
)

// convnextNames maps the layer names of a ConvNeXt in Hugging Face's transformers, DINOv3's included, to timm's names, which
// metrix uses. Where several patterns match, the first wins.
var convnextNames = strings.NewReplacer(
	"convnext.", "",
	"embeddings.patch_embeddings.", "stem.0.",
	"embeddings.layernorm.", "stem.1.",
	"encoder.stages.", "stages.",
	"stages.0.downsample_layers.", "stem.",
	".downsample_layers.", ".downsample.",
	".downsampling_layer.", ".downsample.",
	".layers.", ".blocks.",
	".dwconv.", ".conv_dw.", ".depthwise_conv.", ".conv_dw.",
	".pwconv1.", ".mlp.fc1.", ".pointwise_conv1.", ".mlp.fc1.",
	".pwconv2.", ".mlp.fc2.", ".pointwise_conv2.", ".mlp.fc2.",
	".layer_scale_parameter", ".gamma",
	".layernorm.", ".norm.", ".layer_norm.", ".norm.",
	"layernorm.", "head.norm.", "layer_norm.", "head.norm.",
	"head.fc.", "fc.", // a classifier
)
