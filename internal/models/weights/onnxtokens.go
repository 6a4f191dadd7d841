package weights

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/model"
)

// This file adds the layers of transformers to a graph, which is an ONNX graph under construction. Each method appends nodes, and
// returns the name of its output. An argument called name names the new nodes, and "" gives a node a numbered name. from is the name
// of an input, and a value is such a name with the shape of one row.
//
// g.node takes the operation, the node's name, its inputs and its attributes (intAttribute, intsAttribute). g.param, g.ints and g.floats add
// constants; floats takes a name, the values and their shape, and reuses a constant that has the name already.
//
// Tokens flow as N x tokens x channels, as everywhere in ONNX: layer norms and products are over the last axis. In a value's shape,
// H is the number of tokens, and C that of the channels. N is the batch, which a reshape keeps by the extent 0.

// slice takes [lo, hi) of an axis.
func (g *graph) slice(name, from string, axis, lo, hi int) string {
	return g.node("Slice", name, []string{from, g.intConstant(name+".lo", lo), g.intConstant(name+".hi", hi), g.intConstant(name+".axis", axis)})
}

// reshape gives a value another shape; an extent of 0 keeps the input's extent.
func (g *graph) reshape(name, from string, shape ...int) string {
	return g.node("Reshape", name, []string{from, g.intConstant(name+".shape", shape...)})
}

// transpose permutes the axes: axis i of the result is axis order[i] of the input.
func (g *graph) transpose(name, from string, order ...int) string {
	return g.node("Transpose", name, []string{from}, intsAttribute("perm", order...))
}

// tokens turns a feature map into tokens. It pads the patches in front for the class token and the registers, and then adds
// a table that has those tokens and the position embeddings.
func (g *graph) tokens(l *model.Tokens, v value) string {
	// prefixTokens is the number of tokens before the patches, and classTokens is 1 if one of them is a class token, or else 0.
	prefixTokens, patches := l.Before(), v.shape.H*v.shape.W
	classTokens := prefixTokens - l.Registers
	var tableParts []string // the parts of the table, each 1 x tokens x channels
	// The position embeddings are for the class token, which takes the first, and for the patches. Registers have none.
	if classTokens > 0 {
		class := g.param(l.Class)
		if l.Position != model.None {
			// The slice takes position 0 of axis 1, the tokens.
			class = g.node("Add", "tokens.class", []string{class, g.slice("tokens.first", g.param(l.Position), 1, 0, 1)})
		}
		tableParts = append(tableParts, class)
	}
	if l.Registers > 0 {
		tableParts = append(tableParts, g.param(l.Register))
	}
	if l.Position != model.None {
		tableParts = append(tableParts, g.slice("tokens.rest", g.param(l.Position), 1, classTokens, classTokens+patches))
	} else { // Without position embeddings, zeros are added to the patches.
		tableParts = append(tableParts, g.floatConstant("tokens.nowhere", make([]float32, patches*l.Channels), 1, patches, l.Channels))
	}
	table := g.node("Concat", "tokens.table", tableParts, intAttribute("axis", 1))
	// The map N x channels x H x W becomes N x channels x patches, and then N x patches x channels.
	x := g.transpose("tokens.turn", g.reshape("tokens.row", v.name, 0, l.Channels, patches), 0, 2, 1)
	// Pad takes the padding before each of the three axes, and then that after each.
	x = g.node("Pad", "tokens.room", []string{x, g.intConstant("tokens.pads", 0, prefixTokens, 0, 0, 0, 0)})
	return g.node("Add", "tokens", []string{x, table})
}

// linearPerToken applies a linear layer to every token. The weights are stored as outputs x inputs, and so are transposed.
func (g *graph) linearPerToken(l *model.Linear, v value) string {
	y := g.node("MatMul", l.Name, []string{v.name, g.transpose(l.Name+".turn", g.param(l.W), 1, 0)})
	if l.B == model.None {
		return y
	}
	return g.node("Add", l.Name+".shift", []string{y, g.param(l.B)})
}

// gelu writes x (1/2 + erf(x / sqrt 2) / 2), or its approximation. ONNX has a Gelu operation only since opset 20.
func (g *graph) gelu(l *model.GELU, v value) string {
	// The approximation is x sigmoid(x (Slope + Cube x^2)). Slope is 0 for the exact GELU.
	if l.Slope != 0 {
		y := g.node("Mul", "", []string{g.node("Mul", "", []string{v.name, v.name}), g.floatConstant("gelu.cube", []float32{float32(l.Cube)}, 1)})
		y = g.node("Add", "", []string{y, g.floatConstant("gelu.slope", []float32{float32(l.Slope)}, 1)})
		y = g.node("Sigmoid", "", []string{g.node("Mul", "", []string{y, v.name})})
		return g.node("Mul", "", []string{y, v.name})
	}
	half := g.floatConstant("half", []float32{0.5}, 1)
	x := g.node("Mul", "", []string{v.name, g.floatConstant("half_root", []float32{math.Sqrt2 / 2}, 1)})
	x = g.node("Mul", "", []string{g.node("Erf", "", []string{x}), half})
	return g.node("Mul", "", []string{g.node("Add", "", []string{x, half}), v.name})
}

// rotary applies rotary position embeddings to queries and keys. It views tokens as N x tokens x heads x halves x points.
func (g *graph) rotary(l *model.Rotary, v value) string {
	// The channels are the queries, the keys and the values. Only the heads of the first two are rotated.
	tokens, rotatedHeads := v.shape.H, 2*l.Heads
	points := v.shape.C / 3 / l.Heads / 2 // A head's channels are the two coordinates of this many points.
	angles := l.Angles(tokens, 2*points)
	// table adds a constant with f of the angle for each token and point. The first Skip tokens, in front of the patches, are not
	// rotated. They get ofZero, which is f(0).
	table := func(name string, f func(float64) float64, ofZero float32) string {
		values := make([]float32, tokens*points)
		for i := range values {
			token, point := i/points, i%points
			values[i] = ofZero
			if token >= l.Skip {
				values[i] = float32(f(angles[token-l.Skip][point]))
			}
		}
		return g.floatConstant(name, values, 1, tokens, 1, 1, points)
	}
	cosine := table("rope.cosine", math.Cos, 1)
	sine := table("rope.sine", math.Sin, 0)
	negatedSine := table("rope.back", func(x float64) float64 { return -math.Sin(x) }, 0)
	const headAxis, halfAxis = 2, 3
	x := g.reshape(l.Name+".heads", v.name, 0, tokens, 3*l.Heads, 2, points)
	queriesAndKeys := g.slice(l.Name+".asked", x, headAxis, 0, rotatedHeads)
	// The halves a and b of each head become a cos - b sin and a sin + b cos.
	a := g.slice(l.Name+".first", queriesAndKeys, halfAxis, 0, 1)
	b := g.slice(l.Name+".second", queriesAndKeys, halfAxis, 1, 2)
	weightedSum := func(factorOfA, factorOfB string) string {
		return g.node("Add", "", []string{g.node("Mul", "", []string{a, factorOfA}), g.node("Mul", "", []string{b, factorOfB})})
	}
	rotated := g.node("Concat", l.Name+".turned", []string{weightedSum(cosine, negatedSine), weightedSum(sine, cosine)}, intAttribute("axis", halfAxis))
	// The heads of the values follow unchanged.
	values := g.slice(l.Name+".values", x, headAxis, rotatedHeads, 3*l.Heads)
	all := g.node("Concat", l.Name+".all", []string{rotated, values}, intAttribute("axis", headAxis))
	return g.reshape(l.Name, all, 0, tokens, v.shape.C)
}

// These permutations turn N x tokens x heads x channels into the operands of attention.
var (
	tokensByChannels = []int{0, 2, 1, 3} // N x heads x tokens x channels, for queries and values
	channelsByTokens = []int{0, 2, 3, 1} // N x heads x channels x tokens, for keys, which the product needs transposed
)

// heads splits the channels of v into equal parts, such as queries, keys and values. It returns the part with the given index
// as N x tokens x heads x channels, with its axes permuted by order.
func (g *graph) heads(name string, v value, index, partCount, headCount int, order []int) string {
	tokens, headChannels := v.shape.H, v.shape.C/partCount/headCount
	x := g.reshape(name+".heads", v.name, 0, tokens, partCount, headCount, headChannels)
	// The slice takes one entry of axis 2, the parts, and the reshape drops that axis.
	part := g.reshape(name+".one", g.slice(name+".slice", x, 2, index, index+1), 0, tokens, headCount, headChannels)
	return g.transpose(name, part, order...)
}

// attend computes softmax(q k / sqrt(size)) v, as N x tokens x heads x channels. size is the number of channels of a head.
// q and v must be in the order tokensByChannels, and k in the order channelsByTokens.
func (g *graph) attend(name, q, k, v string, size int) string {
	scores := g.node("MatMul", name+".products", []string{q, k})
	scores = g.node("Mul", name+".scores", []string{scores, g.floatConstant(name+".root", []float32{float32(1 / math.Sqrt(float64(size)))}, 1)})
	weights := g.node("Softmax", name+".weights", []string{scores}, intAttribute("axis", -1))
	return g.transpose(name+".tokens", g.node("MatMul", name, []string{weights, v}), 0, 2, 1, 3)
}

// attention writes self-attention. The channels of v are the queries, the keys and the values.
func (g *graph) attention(l *model.Attention, v value) string {
	const parts = 3
	channels := v.shape.C / parts
	queries := g.heads(l.Name+".q", v, 0, parts, l.Heads, tokensByChannels)
	keys := g.heads(l.Name+".k", v, 1, parts, l.Heads, channelsByTokens)
	values := g.heads(l.Name+".v", v, 2, parts, l.Heads, tokensByChannels)
	y := g.attend(l.Name, queries, keys, values, channels/l.Heads)
	return g.reshape(l.Name+".joint", y, 0, v.shape.H, channels)
}

// attentionPool writes pooling by attention with one learned query. The channels of v are the keys and the values.
func (g *graph) attentionPool(l *model.AttentionPool, v value) string {
	const parts = 2
	channels := v.shape.C / parts
	headChannels := channels / l.Heads
	// The query is a linear layer (Q and B) on the learned vector Latent. It has a batch of 1, which is broadcast over the images.
	q := g.node("MatMul", l.Name+".query", []string{g.param(l.Latent), g.transpose(l.Name+".turn", g.param(l.Q), 1, 0)})
	q = g.node("Add", l.Name+".asked", []string{q, g.param(l.B)})
	q = g.reshape(l.Name+".q", q, 1, l.Heads, 1, headChannels)
	keys := g.heads(l.Name+".k", v, 0, parts, l.Heads, channelsByTokens)
	values := g.heads(l.Name+".v", v, 1, parts, l.Heads, tokensByChannels)
	return g.reshape(l.Name+".joint", g.attend(l.Name, q, keys, values, headChannels), 0, channels)
}

// poolName returns the node name of the next pooling. The network's own pooling comes first, and may be of another kind than
// the means of inner blocks that follow. g.paddings counts the poolings so far, since a Pad layer follows each.
func (g *graph) poolName() string {
	if g.paddings == 0 {
		return "pool"
	}
	return fmt.Sprint("pool_", g.paddings)
}

// poolTokens writes the class token, the mean of the patches, or both concatenated.
func (g *graph) poolTokens(l *model.PoolTokens, v value) string {
	name := g.poolName()
	var parts []string
	if l.Class { // The class token is the first of axis 1, the tokens.
		parts = append(parts, g.reshape(name+".class", g.slice(name+".first", v.name, 1, 0, 1), 0, v.shape.C))
	}
	if l.Mean { // The patches follow the first Skip tokens.
		patches := g.slice(name+".patches", v.name, 1, l.Skip, v.shape.H*v.shape.W)
		parts = append(parts, g.node("ReduceMean", name+".mean", []string{patches}, intsAttribute("axes", 1), intAttribute("keepdims", 0)))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return g.node("Concat", name, parts, intAttribute("axis", 1))
}
