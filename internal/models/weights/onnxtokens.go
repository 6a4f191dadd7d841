package weights

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/model"
)

// Tokens flow as N x tokens x channels, as everywhere in ONNX: layer norms and products are over the last axis.

// slice takes [lo, hi) of an axis.
func (g *graph) slice(name, from string, axis, lo, hi int) string {
	return g.node("Slice", name, []string{from, g.ints(name+".lo", lo), g.ints(name+".hi", hi), g.ints(name+".axis", axis)})
}

// reshape gives a value another shape; an extent of 0 keeps the input's extent.
func (g *graph) reshape(name, from string, shape ...int) string {
	return g.node("Reshape", name, []string{from, g.ints(name+".shape", shape...)})
}

func (g *graph) transpose(name, from string, order ...int) string {
	return g.node("Transpose", name, []string{from}, intsOf("perm", order...))
}

// tokens turns a feature map into tokens. It pads the patches in front for the class token and the registers, and then adds
// a table that has those tokens and the position embeddings.
func (g *graph) tokens(l *model.Tokens, v value) string {
	// skip is the number of tokens before the patches, and class is 1 if one of them is a class token, or else 0.
	skip, patches := l.Before(), v.shape.H*v.shape.W
	class := skip - l.Registers
	var parts []string
	if class > 0 {
		parts = append(parts, g.param(l.Class))
	}
	if class > 0 && l.Position != model.None {
		parts[0] = g.node("Add", "tokens.class", []string{parts[0], g.slice("tokens.first", g.param(l.Position), 1, 0, 1)})
	}
	if l.Registers > 0 {
		parts = append(parts, g.param(l.Register))
	}
	if l.Position != model.None {
		parts = append(parts, g.slice("tokens.rest", g.param(l.Position), 1, class, class+patches))
	} else {
		parts = append(parts, g.floats("tokens.nowhere", make([]float32, patches*l.Channels), 1, patches, l.Channels))
	}
	table := g.node("Concat", "tokens.table", parts, intOf("axis", 1))
	x := g.transpose("tokens.turn", g.reshape("tokens.row", v.name, 0, l.Channels, patches), 0, 2, 1)
	x = g.node("Pad", "tokens.room", []string{x, g.ints("tokens.pads", 0, skip, 0, 0, 0, 0)})
	return g.node("Add", "tokens", []string{x, table})
}

// each applies a linear layer to every token.
func (g *graph) each(l *model.Linear, v value) string {
	y := g.node("MatMul", l.Name, []string{v.name, g.transpose(l.Name+".turn", g.param(l.W), 1, 0)})
	if l.B == model.None {
		return y
	}
	return g.node("Add", l.Name+".shift", []string{y, g.param(l.B)})
}

// gelu writes x (1/2 + erf(x / sqrt 2) / 2), or its approximation. ONNX has a Gelu operation only since opset 20.
func (g *graph) gelu(l *model.GELU, v value) string {
	// The approximation is x sigmoid(x (Slope + Cube x^2)).
	if l.Slope != 0 {
		y := g.node("Mul", "", []string{g.node("Mul", "", []string{v.name, v.name}), g.floats("gelu.cube", []float32{float32(l.Cube)}, 1)})
		y = g.node("Add", "", []string{y, g.floats("gelu.slope", []float32{float32(l.Slope)}, 1)})
		y = g.node("Sigmoid", "", []string{g.node("Mul", "", []string{y, v.name})})
		return g.node("Mul", "", []string{y, v.name})
	}
	half := g.floats("half", []float32{0.5}, 1)
	x := g.node("Mul", "", []string{v.name, g.floats("half_root", []float32{math.Sqrt2 / 2}, 1)})
	x = g.node("Mul", "", []string{g.node("Erf", "", []string{x}), half})
	return g.node("Mul", "", []string{g.node("Add", "", []string{x, half}), v.name})
}

// rotary applies rotary position embeddings to queries and keys. It views tokens as N x tokens x heads x halves x points.
func (g *graph) rotary(l *model.Rotary, v value) string {
	// The channels are the queries, the keys and the values. heads counts the heads of the first two, which are rotated, and half is
	// half of a head's channels.
	tokens, heads, half := v.shape.H, 2*l.Heads, v.shape.C/3/l.Heads/2
	angles := l.Angles(tokens, 2*half)
	// table returns f of the angle for each token and point. The tokens in front of the patches are not rotated, and get before.
	table := func(name string, f func(float64) float64, before float32) string {
		values := make([]float32, tokens*half)
		for i := range values {
			values[i] = before
			if i/half >= l.Skip {
				values[i] = float32(f(angles[i/half-l.Skip][i%half]))
			}
		}
		return g.floats(name, values, 1, tokens, 1, 1, half)
	}
	cosine, sine := table("rope.cosine", math.Cos, 1), table("rope.sine", math.Sin, 0)
	back := table("rope.back", func(x float64) float64 { return -math.Sin(x) }, 0)
	x := g.reshape(l.Name+".heads", v.name, 0, tokens, 3*l.Heads, 2, half)
	both := g.slice(l.Name+".asked", x, 2, 0, heads)
	// The halves a and b of each head become a cos - b sin and a sin + b cos.
	a, b := g.slice(l.Name+".first", both, 3, 0, 1), g.slice(l.Name+".second", both, 3, 1, 2)
	sum := func(by, and string) string {
		return g.node("Add", "", []string{g.node("Mul", "", []string{a, by}), g.node("Mul", "", []string{b, and})})
	}
	turned := g.node("Concat", l.Name+".turned", []string{sum(cosine, back), sum(sine, cosine)}, intOf("axis", 3))
	all := g.node("Concat", l.Name+".all", []string{turned, g.slice(l.Name+".values", x, 2, heads, 3*l.Heads)}, intOf("axis", 2))
	return g.reshape(l.Name, all, 0, tokens, v.shape.C)
}

// heads splits the channels of tokens into `of` equal parts, such as queries, keys and values, and returns part i as
// N x tokens x heads x channels, with its axes permuted by order.
func (g *graph) heads(name, part string, v value, i, of, heads int, order ...int) string {
	tokens, size := v.shape.H, v.shape.C/of/heads
	x := g.reshape(name+part+".heads", v.name, 0, tokens, of, heads, size)
	one := g.reshape(name+part+".one", g.slice(name+part+".slice", x, 2, i, i+1), 0, tokens, heads, size)
	return g.transpose(name+part, one, order...)
}

// attend computes softmax(q k / sqrt(size)) v.
func (g *graph) attend(name, q, k, v string, size int) string {
	scores := g.node("MatMul", name+".products", []string{q, k})
	scores = g.node("Mul", name+".scores", []string{scores, g.floats(name+".root", []float32{float32(1 / math.Sqrt(float64(size)))}, 1)})
	weights := g.node("Softmax", name+".weights", []string{scores}, intOf("axis", -1))
	return g.transpose(name+".tokens", g.node("MatMul", name, []string{weights, v}), 0, 2, 1, 3)
}

// attention writes self-attention. The channels of v are the queries, the keys and the values. Queries and values are permuted to
// N x heads x tokens x channels, and keys to N x heads x channels x tokens, which transposes them for the product.
func (g *graph) attention(l *model.Attention, v value) string {
	channels := v.shape.C / 3
	q, k := g.heads(l.Name, ".q", v, 0, 3, l.Heads, 0, 2, 1, 3), g.heads(l.Name, ".k", v, 1, 3, l.Heads, 0, 2, 3, 1)
	y := g.attend(l.Name, q, k, g.heads(l.Name, ".v", v, 2, 3, l.Heads, 0, 2, 1, 3), channels/l.Heads)
	return g.reshape(l.Name+".joint", y, 0, v.shape.H, channels)
}

// attentionPool writes pooling by attention with one learned query. The channels of v are the keys and the values.
func (g *graph) attentionPool(l *model.AttentionPool, v value) string {
	channels, size := v.shape.C/2, v.shape.C/2/l.Heads
	q := g.node("MatMul", l.Name+".query", []string{g.param(l.Latent), g.transpose(l.Name+".turn", g.param(l.Q), 1, 0)})
	q = g.node("Add", l.Name+".asked", []string{q, g.param(l.B)})
	q = g.reshape(l.Name+".q", q, 1, l.Heads, 1, size)
	k, values := g.heads(l.Name, ".k", v, 0, 2, l.Heads, 0, 2, 3, 1), g.heads(l.Name, ".v", v, 1, 2, l.Heads, 0, 2, 1, 3)
	return g.reshape(l.Name+".joint", g.attend(l.Name, q, k, values, size), 0, channels)
}

// poolName returns the node name of the next pooling. The network's own pooling comes first, and may be of another kind than
// the means of inner blocks that follow. g.paddings counts the poolings so far, since a Pad layer follows each.
func (g *graph) poolName() string {
	if g.paddings == 0 {
		return "pool"
	}
	return fmt.Sprint("pool_", g.paddings)
}

func (g *graph) poolTokens(l *model.PoolTokens, v value) string {
	name := g.poolName()
	var parts []string
	if l.Class {
		parts = append(parts, g.reshape(name+".class", g.slice(name+".first", v.name, 1, 0, 1), 0, v.shape.C))
	}
	if l.Mean {
		patches := g.slice(name+".patches", v.name, 1, l.Skip, v.shape.H*v.shape.W)
		parts = append(parts, g.node("ReduceMean", name+".mean", []string{patches}, intsOf("axes", 1), intOf("keepdims", 0)))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return g.node("Concat", name, parts, intOf("axis", 1))
}
