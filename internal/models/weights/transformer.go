package weights

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

// timmNames maps other tensor names of vision transformers to timm's, which metrix uses. It knows the names of Hugging Face's
// transformers, before version 5 and since, and those of the original DINOv2 and DINOv3. Where several patterns match, the
// first wins.
var timmNames = strings.NewReplacer(
	"vision_model.", "",
	"embeddings.patch_embeddings.projection.", "patch_embed.proj.",
	"embeddings.patch_embeddings.", "patch_embed.proj.",
	"embeddings.patch_embedding.", "patch_embed.proj.",
	"embeddings.class_embedding", "cls_token",
	"embeddings.position_embedding.weight", "pos_embed",
	"embeddings.cls_token", "cls_token",
	"embeddings.position_embeddings", "pos_embed",
	"embeddings.register_tokens", "reg_token",
	"register_tokens", "reg_token",
	"storage_tokens", "reg_token",
	"encoder.layer.", "blocks.",
	"encoder.layers.", "blocks.",
	"layers.", "blocks.",
	"layer.", "blocks.",
	"self_attn.q_proj.", "attn.q.",
	"self_attn.k_proj.", "attn.k.",
	"self_attn.v_proj.", "attn.v.",
	"self_attn.out_proj.", "attn.proj.",
	"head.attention.out_proj.", "attn_pool.proj.",
	"head.layernorm.", "attn_pool.norm.",
	"head.mlp.", "attn_pool.mlp.",
	"head.probe", "attn_pool.latent",
	"attention.attention.query.", "attn.q.",
	"attention.attention.key.", "attn.k.",
	"attention.attention.value.", "attn.v.",
	"attention.q_proj.", "attn.q.",
	"attention.k_proj.", "attn.k.",
	"attention.v_proj.", "attn.v.",
	"attention.output.dense.", "attn.proj.",
	"attention.o_proj.", "attn.proj.",
	"intermediate.dense.", "mlp.fc1.",
	"output.dense.", "mlp.fc2.",
	"layernorm_before.", "norm1.",
	"layernorm_after.", "norm2.",
	"pre_layrnorm.", "norm_pre.",
	"post_layernorm.", "norm.",
	"layernorm.", "norm.",
	"layer_norm1.", "norm1.",
	"layer_norm2.", "norm2.",
	"mlp.up_proj.", "mlp.fc1.",
	"mlp.down_proj.", "mlp.fc2.",
	"visual_projection.", "proj.",
	"layer_scale1.lambda1", "ls1.gamma",
	"layer_scale2.lambda1", "ls2.gamma",
	"gamma_1", "ls1.gamma",
	"gamma_2", "ls2.gamma",
)

// encoder gives the tensors of an image encoder timm's names, and gives position embeddings and class token timm's shapes.
// It drops the text encoder of CLIP and SigLIP.
func encoder(tensors []checkpoint.Tensor) []checkpoint.Tensor {
	out := make([]checkpoint.Tensor, 0, len(tensors))
	for _, t := range renamed(openCLIPTower(tensors), timmNames.Replace) {
		if strings.Contains(t.Name, "text_model.") {
			continue
		}
		if strings.HasSuffix(t.Name, "cls_token") || strings.HasSuffix(t.Name, "pos_embed") {
			for len(t.Shape) == 1 || len(t.Shape) == 2 {
				t.Shape = append([]int{1}, t.Shape...)
			}
		}
		out = append(out, t)
	}
	return out
}

// transformer gives tensors of a vision transformer the names and shapes of the network: queries, keys and values
// become one tensor, and positions are resized to the network's patches.
func transformer(network *model.Network, tensors []checkpoint.Tensor) ([]checkpoint.Tensor, error) {
	own := map[string]model.Param{}
	for _, p := range network.Params {
		own[p.Name] = p
	}
	tensors = encoder(tensors)
	out, byName := make([]checkpoint.Tensor, 0, len(tensors)), map[string]checkpoint.Tensor{}
	for _, t := range tensors {
		byName[t.Name] = t
	}
	_, biased := own["blocks.0.attn.qkv.bias"]
	for _, t := range tensors {
		// The cases, in order: a bias that the network lacks is dropped if it is zero; a query's tensor takes in those of its keys and
		// values, which are then skipped; SigLIP's pooling is split up; CLIP's projection is renamed; positions are resized; and register
		// tokens are refused if the network has none.
		switch before, after, joint := strings.Cut(t.Name, ".attn.q."); {
		case !biased && qkvBias.MatchString(t.Name):
			if slices.ContainsFunc(t.Data, func(v float32) bool { return v != 0 }) {
				return nil, fmt.Errorf("weights: %s is not 0, and the model %s has no such bias", t.Name, network.Name)
			}
			continue
		case joint:
			t.Name, t.Shape = before+".attn.qkv."+after, slices.Clone(t.Shape)
			for _, part := range []string{".attn.k.", ".attn.v."} {
				other := byName[before+part+after]
				if len(other.Shape) == 0 || len(other.Shape) != len(t.Shape) || !slices.Equal(other.Shape[1:], t.Shape[1:]) {
					return nil, fmt.Errorf("weights: the queries, keys and values of %s do not go together", before)
				}
				t.Shape[0] += other.Shape[0]
				t.Data = slices.Concat(t.Data, other.Data)
			}
		case strings.Contains(t.Name, ".attn.k.") || strings.Contains(t.Name, ".attn.v."):
			continue
		case strings.Contains(t.Name, "head.attention.in_proj_"):
			out = append(out, poolingQuery(t)...)
			continue
		case strings.HasSuffix(t.Name, "head.weight") && slices.Equal(t.Shape, own["proj.weight"].Shape): // timm stores CLIP's projection as a classifier with a bias of 0
			t.Name = strings.TrimSuffix(t.Name, "head.weight") + "proj.weight"
		case strings.HasSuffix(t.Name, "pos_embed"):
			_, class := own["cls_token"]
			t = resizePositions(t, own["pos_embed"].Shape, class, patchGrid(network))
		case strings.HasSuffix(t.Name, "reg_token") && own["reg_token"].Size == 0 && len(t.Shape) == 3 && t.Shape[1] > 0:
			return nil, fmt.Errorf("weights: they are of a model with register tokens: set model.registers to %d", t.Shape[1])
		}
		out = append(out, t)
	}
	return out, nil
}

// qkvBias matches the biases of queries, keys and values, which DINOv3 has published as zeros.
var qkvBias = regexp.MustCompile(`\.attn\.((q|k|v|qkv)\.bias|[qv]_bias|qkv\.bias_mask)$`)

// poolingQuery splits the joint query, key and value projection of SigLIP's attention pooling into timm's tensors q and kv.
func poolingQuery(t checkpoint.Tensor) []checkpoint.Tensor {
	before, kind, _ := strings.Cut(t.Name, "head.attention.in_proj_")
	if len(t.Shape) == 0 || t.Shape[0]%3 != 0 {
		return []checkpoint.Tensor{t}
	}
	third, rest := t.Shape[0]/3, t.Shape[1:]
	at := len(t.Data) / 3
	return []checkpoint.Tensor{
		{Name: before + "attn_pool.q." + kind, Shape: append([]int{third}, rest...), Data: t.Data[:at]},
		{Name: before + "attn_pool.kv." + kind, Shape: append([]int{2 * third}, rest...), Data: t.Data[at:]},
	}
}

// resizePositions resizes position embeddings to shape: one for the class token if the network has one, followed by those of
// the grid of patches, which is interpolated from the file's square grid. If the file has none for the class token, as in timm's
// networks with registers, that one is 0. A tensor whose shape makes no sense is returned unchanged.
func resizePositions(t checkpoint.Tensor, shape []int, class bool, grid model.Shape) checkpoint.Tensor {
	if len(shape) != 3 || len(t.Shape) != 3 || t.Shape[0] != 1 || t.Shape[2] != shape[2] || t.Shape[1] < 1 || len(t.Data) != t.Shape[1]*t.Shape[2] {
		return t
	}
	channels, patches, data := shape[2], t.Shape[1], t.Data
	var first []float32
	if class {
		first = make([]float32, channels)
	}
	// If the number of positions is no square, the first one is the class token's.
	if side(patches) == 0 && class {
		patches--
		first, data = data[:channels], data[channels:]
	}
	from := side(patches)
	if from == 0 {
		return t
	}
	if from != grid.H || from != grid.W {
		data = resizeGrid(data, channels, antialiased(from, grid.H), antialiased(from, grid.W))
	}
	return checkpoint.Tensor{Name: t.Name, Shape: shape, Data: slices.Concat(first, data)}
}

// patchGrid returns the shape of the feature map from which a vision transformer makes its tokens.
func patchGrid(network *model.Network) model.Shape {
	shape := network.Input
	for _, l := range slices.Concat(network.Backbone, network.Head) {
		if _, ok := l.(*model.Tokens); ok {
			break
		}
		shape = l.Output(shape)
	}
	return shape
}

// side is the square root of n, or 0 if that is no whole number.
func side(n int) int {
	s := int(math.Round(math.Sqrt(float64(n))))
	if s*s != n {
		return 0
	}
	return s
}

// PlainPositions resizes position embeddings to a network's patches as Hugging Face's Dinov2Model does: bicubically from the
// nearest 4 x 4 positions, without antialiasing even when the grid shrinks. Apply on its own resizes them as timm does.
func PlainPositions(network *model.Network, tensors []checkpoint.Tensor) []checkpoint.Tensor {
	tensors = encoder(tensors)
	class := 0
	for _, p := range network.Params {
		if p.Name == "cls_token" {
			class = 1
		}
		if p.Name != "pos_embed" {
			continue
		}
		for i, t := range tensors {
			if !strings.HasSuffix(t.Name, "pos_embed") || len(t.Shape) != 3 || t.Shape[2] != p.Shape[2] || len(t.Data) != t.Shape[1]*t.Shape[2] {
				continue
			}
			channels, from, to := t.Shape[2], side(t.Shape[1]-class), patchGrid(network)
			if from > 0 && (from != to.H || from != to.W) {
				data := slices.Concat(t.Data[:class*channels], resizeGrid(t.Data[class*channels:], channels, plain(from, to.H), plain(from, to.W)))
				tensors[i] = checkpoint.Tensor{Name: t.Name, Shape: p.Shape, Data: data}
			}
		}
	}
	return tensors
}

// plain returns the weights of Keys' cubic kernel with a = -3/4, indexed by target and source position. Sources beyond the
// border repeat the border.
func plain(from, to int) [][]float64 {
	const a = -0.75
	filter := make([][]float64, to)
	for i := range filter {
		filter[i] = make([]float64, from)
		at := (float64(i)+0.5)*float64(from)/float64(to) - 0.5
		first := math.Floor(at)
		for k := -1.0; k <= 2; k++ {
			x, w := math.Abs(at-first-k), 0.0
			if x <= 1 {
				w = ((a+2)*x-(a+3))*x*x + 1
			} else {
				w = ((a*x-5*a)*x+8*a)*x - 4*a
			}
			filter[i][min(max(int(first+k), 0), from-1)] += w
		}
	}
	return filter
}

// antialiased returns the weights of timm's antialiased bicubic filter, indexed by target and source position.
func antialiased(from, to int) [][]float64 {
	filter := make([][]float64, to)
	scale := float64(from) / float64(to)
	width := max(scale, 1)
	for i := range filter {
		filter[i] = make([]float64, from)
		var sum float64
		for j := range from {
			filter[i][j] = cubic((float64(j) + 0.5 - (float64(i)+0.5)*scale) / width)
			sum += filter[i][j]
		}
		for j := range from {
			filter[i][j] /= sum
		}
	}
	return filter
}

// resizeGrid resizes a square of vectors by the weights of a filter for each direction.
func resizeGrid(x []float32, channels int, down, across [][]float64) []float32 {
	from, height, width := len(down[0]), len(down), len(across)
	y, sum := make([]float32, 0, height*width*channels), make([]float64, channels)
	for i := range height * width {
		clear(sum)
		for j := range from * from {
			w := down[i/width][j/from] * across[i%width][j%from]
			if w == 0 {
				continue
			}
			for c, v := range x[j*channels:][:channels] {
				sum[c] += w * float64(v)
			}
		}
		for _, v := range sum {
			y = append(y, float32(v))
		}
	}
	return y
}

// cubic is Keys' convolution kernel with a = -1/2.
func cubic(x float64) float64 {
	x = math.Abs(x)
	switch {
	case x < 1:
		return (1.5*x-2.5)*x*x + 1
	case x < 2:
		return ((-0.5*x+2.5)*x-4)*x + 2
	}
	return 0
}
