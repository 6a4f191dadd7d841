package huggingface

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// oldestTimm is the first version of timm that loads a local folder. Some architectures need a later one.
const oldestTimm = "1.0.16"

// timmModel is a network as timm.create_model builds it, with the embedding head as its classifier.
// tensors begins as metrix's tensors. A conversion moves a tensor from there to originals, and adds its new form. The export stores the
// originals too, so that metrix can drop the converted tensors and load exactly the weights that it had.
type timmModel struct {
	architecture  string         // timm's name for the architecture
	minVersion    string         // the first version of timm that loads the model
	args          map[string]any // timm's model_args
	pool          string         // timm's global_pool
	poolScale     float64        // the ratio of metrix's pooled features to timm's
	firstConv     string         // name of the first convolution
	classifier    string         // name of the classifier's layer
	fixedSize     bool           // the model takes only images of its input size
	features      int            // number of inputs of the classifier
	innerFeatures int            // number of features, at the end, that are means of inner blocks

	tensors   []checkpoint.Tensor // the tensors that timm loads
	originals []checkpoint.Tensor // metrix's tensors that are not in tensors unchanged
	converted []string            // names of the tensors that exist only in timm's form
}

// convert returns timm's form of a model without LoRA, or says why there is none. The recipe's section model has two keys that
// matter throughout:
//
//   - Pool is "mean", "max", "gem", "both" or "class". "class" is the family's own pooling, and for a ResNet the sum of mean and maximum.
//   - Head is what follows the pooling: "linear", "residual" or "none", or a head with a layer norm, such as "norm_linear".
func convert(m weights.Model, section recipe.Model) (t *timmModel, err error) {
	t = &timmModel{minVersion: oldestTimm, args: map[string]any{}, pool: "avg", poolScale: 1, tensors: weights.Tensors(m.Network, m.Params, m.Buffers)}
	family, _, _ := strings.Cut(section.Arch, "_") // such as "vit" for vit_b16
	arch, _ := model.Find(section.Arch)
	switch {
	case section.Pool == "gem" || section.Pool == "both":
		return nil, fmt.Errorf("timm has no pooling like model.pool %s", section.Pool)
	case strings.HasPrefix(section.Head, "plain_norm"):
		return nil, fmt.Errorf("timm has no layer norm without parameters before the classifier, as model.head %s needs", section.Head)
	case slices.Contains([]string{"resnet18", "resnet34", "resnet50", "resnet101"}, section.Arch):
		err = t.describeResNet(section)
	case family == "convnext":
		err = t.describeConvNeXt(section)
	// Only a vision transformer has a patch size.
	case arch.Patch > 0 && slices.Contains([]string{"vit4", "vit", "dinov3", "clip", "openclip", "siglip"}, family):
		t.describeTransformer(m.Network, section, family, arch.Patch)
	default:
		return nil, fmt.Errorf("timm does not have the architecture %s", section.Arch)
	}
	// embedding_norm is the layer norm of the head norm_linear. Only timm's ConvNeXt has a norm in that place, so describeConvNeXt may
	// have renamed it. If it is still there, timm cannot load it.
	if err == nil && t.has("embedding_norm.weight") {
		err = errors.New("timm has no layer norm before the classifier of this model, as model.head norm_linear needs")
	}
	if err != nil {
		return nil, err
	}
	t.args["global_pool"] = t.pool
	// With model.inner_blocks, the pooled features are followed by the means of inner blocks. Their number is the difference from
	// the same network without them. takeInnerBlocks wraps the architecture in one that has such a head, and sets t.innerFeatures.
	if section.InnerBlocks == "yes" {
		withoutInnerBlocks := model.Spec{Arch: section.Arch, Side: m.Network.Input.H, Norm: section.Norm, Width: section.Width, Registers: section.Registers, Pool: section.Pool}
		t.takeInnerBlocks(m.Network.Features.Size() - withoutInnerBlocks.Pooled())
	}
	t.foldHead(section, m.Network.Dim)
	return t, nil
}

// describeResNet describes a ResNet to timm.
func (t *timmModel) describeResNet(section recipe.Model) error {
	if section.Width != 64 {
		return fmt.Errorf("timm's ResNets begin with 64 channels, and model.width is %d", section.Width)
	}
	t.architecture, t.firstConv, t.classifier = section.Arch, "conv1", "fc"
	if section.Norm == "group" {
		t.args["norm_layer"] = "groupnorm"
	}
	// Each batch norm gets PyTorch's counter of batches, which metrix lacks. The library transformers would report it as missing.
	for _, x := range t.tensors {
		if layer, ok := strings.CutSuffix(x.Name, ".running_mean"); ok {
			t.add(layer+".num_batches_tracked", []float32{0})
		}
	}
	switch section.Pool {
	case "mean":
		t.pool = "avg"
	case "max":
		t.pool = "max"
	default: // With "class", metrix adds average and maximum, and timm takes their mean.
		t.pool, t.poolScale = "avgmax", 2
	}
	return nil
}

// describeConvNeXt describes a ConvNeXt to timm.
func (t *timmModel) describeConvNeXt(section recipe.Model) error {
	t.architecture, t.firstConv, t.classifier = section.Arch, "stem.0", "head.fc"
	t.args["dims"] = []int{section.Width, 2 * section.Width, 4 * section.Width, 8 * section.Width}
	// With the pooling mean or max, the backbone ends without ConvNeXt's layer norm, and the norm of the head takes its place.
	if section.Pool != "mean" && section.Pool != "max" {
		return nil
	}
	if section.Head != "norm_linear" {
		return fmt.Errorf("timm's ConvNeXt has a layer norm behind the pooling, which model.pool %s leaves out", section.Pool)
	}
	if section.Pool == "max" {
		t.pool = "max"
	}
	t.rename("embedding_norm.", "head.norm.")
	return nil
}

// describeTransformer chooses timm's vision transformer of the family that is nearest in size. t.args gives the exact dimensions.
// patch is the side of a patch in pixels.
func (t *timmModel) describeTransformer(n *model.Network, section recipe.Model, family string, patch int) {
	depth := 0
	for t.has(fmt.Sprintf("blocks.%d.norm1.weight", depth)) {
		depth++
	}
	t.firstConv, t.classifier, t.fixedSize = "patch_embed.proj", "head", true
	// reg_tokens counts the register tokens. Without fc_norm, timm applies the last layer norm before the pooling, not after it.
	t.args = map[string]any{
		"img_size": []int{n.Input.H, n.Input.W}, "patch_size": patch, "embed_dim": section.Width, "depth": depth, "num_heads": attentionHeads(slices.Concat(n.Backbone, n.Head)),
		"reg_tokens": section.Registers, "fc_norm": false,
	}
	suffix := "224"       // the end of timm's name for the architecture
	familyPool := "token" // timm's name for the family's published pooling: by the class token, or by attention ("map")
	switch family {
	case "clip":
		suffix = "clip_quickgelu_224"
	case "openclip":
		suffix = "clip_224"
	case "siglip":
		suffix = "siglip_256"
		familyPool = "map"
		t.args["act_layer"] = "gelu_tanh"
	case "dinov3": // timm's class Eva has other names for arguments and tensors
		suffix = "dinov3"
		t.minVersion = "1.0.23" // Earlier versions lack DINOv3, or transformers leaves their rotary frequencies uninitialised.
		t.args["num_reg_tokens"] = section.Registers
		delete(t.args, "reg_tokens")
		delete(t.args, "fc_norm")
		t.rename("ls1.gamma", "gamma_1")
		t.rename("ls2.gamma", "gamma_2")
	case "vit":
		if patch == 14 { // DINOv2 has patches of this size.
			suffix = "dinov2"
		}
	}
	if section.Pool != "mean" {
		t.pool = familyPool
	}
	t.architecture = fmt.Sprintf("vit_%s_patch%d_%s", timmSize(section.Arch), patch, suffix)
	if section.Registers > 0 && t.has("pos_embed") {
		t.addRegisterPositions(section.Registers, section.Width)
	}
}

// timmSize returns timm's word for the size letter of an architecture, such as "base" for vit_b16. A name without one is small.
func timmSize(arch string) string {
	_, variant, _ := strings.Cut(arch, "_")
	switch {
	case strings.HasPrefix(variant, "b"):
		return "base"
	case strings.HasPrefix(variant, "l"):
		return "large"
	}
	return "small"
}

// addRegisterPositions gives the register tokens position embeddings of zero, since timm's have some and metrix's have none. They
// lie between those of the class token and of the patches. The tensor is 1 x tokens x width.
func (t *timmModel) addRegisterPositions(registers, width int) {
	positions := t.moveToOriginals("pos_embed")
	classValues := 0
	if t.has("cls_token") {
		classValues = width
	}
	data := slices.Concat(positions.Data[:classValues], make([]float32, registers*width), positions.Data[classValues:])
	t.add("pos_embed", data, 1, positions.Shape[1]+registers, width)
}

// attentionHeads is the number of heads of the first attention among layers, or 0 if there is none.
func attentionHeads(layers []model.Layer) int {
	for _, l := range layers {
		switch l := l.(type) {
		case *model.Attention:
			return l.Heads
		case *model.Residual:
			if n := attentionHeads(l.Main); n > 0 {
				return n
			}
		}
	}
	return 0
}

// foldHead folds all linear operations after the pooling into timm's classifier. Let H be the head's matrix (plus the identity
// for a residual head, or the identity alone without a head), b its bias, and P CLIP's projection. The classifier computes
//
//	poolScale H P x + b
//
// Neither poolScale nor P applies to the means of inner blocks. dim is the size of the embedding.
func (t *timmModel) foldHead(section recipe.Model, dim int) {
	head, inputs, bias := t.takeHead(section, dim)
	var projection []float32 // P, with a row for each pooled input of the head
	if t.has("proj.weight") {
		projection = t.moveToOriginals("proj.weight").Data
	}
	var weight []float32
	// Each row of H gives one value of the embedding. Its last t.innerFeatures entries multiply the means of inner blocks.
	for row := range slices.Chunk(head, inputs) {
		forPooled, forInnerBlocks := row[:inputs-t.innerFeatures], row[inputs-t.innerFeatures:]
		if projection != nil {
			forPooled = product(forPooled, projection, len(forPooled))
		}
		for _, v := range forPooled {
			weight = append(weight, float32(t.poolScale*v))
		}
		for _, v := range forInnerBlocks {
			weight = append(weight, float32(v))
		}
	}
	t.features = len(weight) / dim
	t.add(t.classifier+".weight", weight, dim, t.features)
	t.add(t.classifier+".bias", bias, dim)
}

// takeHead moves the embedding layer to the originals. It returns H of foldHead, a matrix of dim x inputs, and b.
func (t *timmModel) takeHead(section recipe.Model, dim int) (matrix []float64, inputs int, bias []float32) {
	if section.Head == "none" {
		inputs = dim
		matrix = make([]float64, dim*dim)
		bias = make([]float32, dim)
	} else {
		weight := t.moveToOriginals("embedding.weight")
		inputs = weight.Shape[1]
		for _, v := range weight.Data {
			matrix = append(matrix, float64(v))
		}
		bias = t.moveToOriginals("embedding.bias").Data
	}
	// A residual head with fewer outputs than inputs is a plain linear layer.
	addsInput := section.Head == "residual" && inputs == dim
	if section.Head == "none" || addsInput {
		for i := range dim { // The identity is added to the matrix.
			matrix[i*dim+i]++
		}
	}
	return matrix, inputs, bias
}

// product multiplies the matrix a, which has inner columns, by the matrix b, which has inner rows.
func product(a []float64, b []float32, inner int) []float64 {
	rows, columns := len(a)/inner, len(b)/inner
	c := make([]float64, rows*columns)
	for i := range rows {
		for k, x := range a[i*inner:][:inner] {
			for j, y := range b[k*columns:][:columns] {
				c[i*columns+j] += x * float64(y)
			}
		}
	}
	return c
}

func (t *timmModel) index(name string) int {
	return slices.IndexFunc(t.tensors, func(x checkpoint.Tensor) bool { return x.Name == name })
}

func (t *timmModel) has(name string) bool { return t.index(name) >= 0 }

// moveToOriginals moves a tensor, which must exist, out of t.tensors, and returns it.
func (t *timmModel) moveToOriginals(name string) checkpoint.Tensor {
	i := t.index(name)
	x := t.tensors[i]
	t.tensors = slices.Delete(t.tensors, i, i+1)
	t.originals = append(t.originals, x)
	return x
}

// add appends a tensor that only timm loads. Without a shape, it is a scalar.
func (t *timmModel) add(name string, data []float32, shape ...int) {
	t.tensors = append(t.tensors, checkpoint.Tensor{Name: name, Shape: shape, Data: data})
	t.converted = append(t.converted, name)
}

// rename replaces the substring ours by timms in the names of all tensors. A renamed tensor counts as converted.
func (t *timmModel) rename(ours, timms string) {
	for _, x := range slices.Clone(t.tensors) {
		if strings.Contains(x.Name, ours) {
			t.add(strings.Replace(x.Name, ours, timms, 1), t.moveToOriginals(x.Name).Data, x.Shape...)
		}
	}
}
