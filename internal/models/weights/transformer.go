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
// first wins. The misspelling pre_layrnorm is Hugging Face's.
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

// imageEncoder gives the tensors of an image encoder timm's names, and gives position embeddings and class token timm's shapes.
// It drops the text encoder of CLIP and SigLIP.
func imageEncoder(tensors []checkpoint.Tensor) []checkpoint.Tensor {
	out := make([]checkpoint.Tensor, 0, len(tensors))
	// openCLIPTower first picks the image encoder out of an OpenCLIP model. It leaves the tensors of other models as they are.
	for _, t := range renamed(openCLIPTower(tensors), timmNames.Replace) {
		if strings.Contains(t.Name, "text_model.") {
			continue
		}
		if strings.HasSuffix(t.Name, "cls_token") || strings.HasSuffix(t.Name, "pos_embed") {
			// timm's shapes have three dimensions: 1 x tokens x channels.
			for len(t.Shape) == 1 || len(t.Shape) == 2 {
				t.Shape = append([]int{1}, t.Shape...)
			}
		}
		out = append(out, t)
	}
	return out
}

// adaptTransformer gives tensors of a vision transformer the names and shapes of the network: queries, keys and values become one
// tensor, and positions are resized to the network's patches. The names may keep a wrapper's prefix, so they are matched by their ends
// or middles. The tensors of other kinds pass unchecked.
func adaptTransformer(network *model.Network, tensors []checkpoint.Tensor) ([]checkpoint.Tensor, error) {
	params := map[string]model.Param{}
	for _, p := range network.Params {
		params[p.Name] = p
	}
	tensors = imageEncoder(tensors)
	byName := map[string]checkpoint.Tensor{}
	for _, t := range tensors {
		byName[t.Name] = t
	}
	_, hasQKVBias := params["blocks.0.attn.qkv.bias"]
	_, hasClassToken := params["cls_token"]
	out := make([]checkpoint.Tensor, 0, len(tensors))
	for _, t := range tensors {
		// A case either changes t, which is then appended below, or skips that with continue.
		switch {
		// A bias that the network lacks is dropped if it is zero. This case comes first, since the next two match biases too.
		case !hasQKVBias && qkvBias.MatchString(t.Name):
			if slices.ContainsFunc(t.Data, func(v float32) bool { return v != 0 }) {
				return nil, fmt.Errorf("weights: %s is not 0, and the model %s has no such bias", t.Name, network.Name)
			}
			continue
		case strings.Contains(t.Name, ".attn.q."):
			var err error
			t, err = joinQKV(t, byName)
			if err != nil {
				return nil, err
			}
		// joinQKV takes the keys and the values.
		case strings.Contains(t.Name, ".attn.k.") || strings.Contains(t.Name, ".attn.v."):
			continue
		// SigLIP's attention pooling has one tensor where the network has two.
		case strings.Contains(t.Name, "head.attention.in_proj_"):
			out = append(out, splitPoolingProjection(t)...)
			continue
		// timm stores CLIP's projection as a classifier, with a bias of 0. A classifier that has the projection's shape is taken for
		// it.
		case strings.HasSuffix(t.Name, "head.weight") && slices.Equal(t.Shape, params["proj.weight"].Shape):
			t.Name = strings.TrimSuffix(t.Name, "head.weight") + "proj.weight"
		case strings.HasSuffix(t.Name, "pos_embed"):
			t = resizePositions(t, params["pos_embed"].Shape, hasClassToken, patchGrid(network))
		// The tensor is 1 x registers x channels, and the network has no register tokens.
		case strings.HasSuffix(t.Name, "reg_token") && params["reg_token"].Size == 0 && len(t.Shape) == 3 && t.Shape[1] > 0:
			return nil, fmt.Errorf("weights: they are of a model with register tokens: set model.registers to %d", t.Shape[1])
		}
		out = append(out, t)
	}
	return out, nil
}

// joinQKV concatenates the weight or bias of a block's queries with those of its keys and values, along the first axis.
func joinQKV(queries checkpoint.Tensor, byName map[string]checkpoint.Tensor) (checkpoint.Tensor, error) {
	block, weightOrBias, _ := strings.Cut(queries.Name, ".attn.q.")
	joined := queries
	joined.Name = block + ".attn.qkv." + weightOrBias
	joined.Shape = slices.Clone(queries.Shape)
	for _, part := range []string{".attn.k.", ".attn.v."} {
		other := byName[block+part+weightOrBias]
		if len(other.Shape) == 0 || len(other.Shape) != len(queries.Shape) || !slices.Equal(other.Shape[1:], queries.Shape[1:]) {
			return joined, fmt.Errorf("weights: the queries, keys and values of %s do not go together", block)
		}
		joined.Shape[0] += other.Shape[0]
		joined.Data = slices.Concat(joined.Data, other.Data)
	}
	return joined, nil
}

// qkvBias matches the biases of queries, keys and values, which DINOv3 has published as zeros.
var qkvBias = regexp.MustCompile(`\.attn\.((q|k|v|qkv)\.bias|[qv]_bias|qkv\.bias_mask)$`)

// splitPoolingProjection splits the joint query, key and value projection of SigLIP's attention pooling into timm's tensors q and kv.
// A tensor that cannot be cut into thirds is returned unchanged.
func splitPoolingProjection(t checkpoint.Tensor) []checkpoint.Tensor {
	prefix, weightOrBias, _ := strings.Cut(t.Name, "head.attention.in_proj_")
	if len(t.Shape) == 0 || t.Shape[0]%3 != 0 {
		return []checkpoint.Tensor{t}
	}
	// The first third of the rows projects the query, and the other two the keys and the values.
	third, rest := t.Shape[0]/3, t.Shape[1:]
	queryEnd := len(t.Data) / 3
	return []checkpoint.Tensor{
		{Name: prefix + "attn_pool.q." + weightOrBias, Shape: append([]int{third}, rest...), Data: t.Data[:queryEnd]},
		{Name: prefix + "attn_pool.kv." + weightOrBias, Shape: append([]int{2 * third}, rest...), Data: t.Data[queryEnd:]},
	}
}

// resizePositions resizes position embeddings to shape, which is the network's. The result has one embedding for the class token if
// the network has one, followed by those of the grid of patches, which is interpolated from the file's square grid. If the file has
// none for the class token, as in timm's networks with registers, that one is 0. A tensor whose shape makes no sense is returned
// unchanged.
func resizePositions(t checkpoint.Tensor, shape []int, hasClassToken bool, grid model.Shape) checkpoint.Tensor {
	// Both shapes must be 1 x positions x channels, with the same channels.
	if len(shape) != 3 || len(t.Shape) != 3 || t.Shape[0] != 1 || t.Shape[2] != shape[2] || t.Shape[1] < 1 || len(t.Data) != t.Shape[1]*t.Shape[2] {
		return t
	}
	channels, patches, data := shape[2], t.Shape[1], t.Data
	var classPosition []float32
	if hasClassToken {
		classPosition = make([]float32, channels)
	}
	// If the number of positions is no square, the first one is the class token's.
	if squareSide(patches) == 0 && hasClassToken {
		patches--
		classPosition, data = data[:channels], data[channels:]
	}
	storedSide := squareSide(patches)
	if storedSide == 0 {
		return t
	}
	if storedSide != grid.H || storedSide != grid.W {
		data = resizeGrid(data, channels, antialiasedBicubic(storedSide, grid.H), antialiasedBicubic(storedSide, grid.W))
	}
	return checkpoint.Tensor{Name: t.Name, Shape: shape, Data: slices.Concat(classPosition, data)}
}

// patchGrid returns the shape of the feature map from which a vision transformer makes its tokens. H and W count the patches.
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

// squareSide is the square root of n, or 0 if that is no whole number.
func squareSide(n int) int {
	s := int(math.Round(math.Sqrt(float64(n))))
	if s*s != n {
		return 0
	}
	return s
}

// PlainPositions resizes position embeddings to a network's patches as Hugging Face's Dinov2Model does: bicubically from the
// nearest 4 x 4 positions, without antialiasing even when the grid shrinks. Apply on its own resizes them as timm does, and
// leaves those alone that PlainPositions has resized before. The returned tensors have timm's names.
func PlainPositions(network *model.Network, tensors []checkpoint.Tensor) []checkpoint.Tensor {
	tensors = imageEncoder(tensors)
	paramIndex := slices.IndexFunc(network.Params, func(p model.Param) bool { return p.Name == "pos_embed" })
	if paramIndex < 0 {
		return tensors
	}
	shape := network.Params[paramIndex].Shape // 1 x positions x channels
	channels, grid := shape[2], patchGrid(network)
	classTokens := 0
	if slices.ContainsFunc(network.Params, func(p model.Param) bool { return p.Name == "cls_token" }) {
		classTokens = 1
	}
	for i, t := range tensors {
		// Only well-formed position embeddings on a square grid of another size are changed. Apply deals with the others.
		if !strings.HasSuffix(t.Name, "pos_embed") || len(t.Shape) != 3 || t.Shape[2] != channels || len(t.Data) != t.Shape[1]*channels {
			continue
		}
		storedSide := squareSide(t.Shape[1] - classTokens)
		if storedSide == 0 || storedSide == grid.H && storedSide == grid.W {
			continue
		}
		ofClassToken, ofPatches := t.Data[:classTokens*channels], t.Data[classTokens*channels:]
		ofPatches = resizeGrid(ofPatches, channels, plainBicubic(storedSide, grid.H), plainBicubic(storedSide, grid.W))
		tensors[i] = checkpoint.Tensor{Name: t.Name, Shape: shape, Data: slices.Concat(ofClassToken, ofPatches)}
	}
	return tensors
}

// plainBicubic returns the weights of Keys' cubic kernel with a = -3/4, indexed by target and source position. Sources beyond the
// border repeat the border. from and to are the numbers of source and of target positions.
func plainBicubic(from, to int) [][]float64 {
	const a = -0.75
	filter := make([][]float64, to)
	for i := range filter {
		filter[i] = make([]float64, from)
		// centre is the position of target i among the sources. It takes the two sources on each side, from left-1 to left+2.
		centre := (float64(i)+0.5)*float64(from)/float64(to) - 0.5
		left := math.Floor(centre)
		for k := -1.0; k <= 2; k++ {
			x := math.Abs(centre - left - k) // the distance to the source
			var w float64
			if x <= 1 {
				w = ((a+2)*x-(a+3))*x*x + 1
			} else {
				w = ((a*x-5*a)*x+8*a)*x - 4*a
			}
			filter[i][min(max(int(left+k), 0), from-1)] += w
		}
	}
	return filter
}

// antialiasedBicubic returns the weights of timm's antialiased bicubic filter, indexed by target and source position. from and to are
// the numbers of source and of target positions. The weights of each target sum to 1.
func antialiasedBicubic(from, to int) [][]float64 {
	filter := make([][]float64, to)
	scale := float64(from) / float64(to)
	width := max(scale, 1) // If the grid shrinks, the kernel is widened by that factor, which is the antialiasing.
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

// resizeGrid resizes x, a square grid of side x side x channels values, to height x width x channels. down has the filter weights
// for the vertical direction, height x side, and across those for the horizontal one, width x side.
func resizeGrid(x []float32, channels int, down, across [][]float64) []float32 {
	sourceSide, height, width := len(down[0]), len(down), len(across)
	y, sum := make([]float32, 0, height*width*channels), make([]float64, channels)
	// i is a position in the result, and j one in x. Both count row by row.
	for i := range height * width {
		clear(sum)
		for j := range sourceSide * sourceSide {
			w := down[i/width][j/sourceSide] * across[i%width][j%sourceSide]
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
