package xla

import (
	"fmt"
	"math"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/model"
)

// FuseAttention selects cuDNN's fused attention for bf16 on NVIDIA GPUs, on all devices that were opened with an engine.
// It must be called before the engine opens a replica, and leaves the engines of other packages as they are.
func FuseAttention(e engine.Engine) {
	if d, ok := multidevice.Devices(e)[0].(*device); ok {
		d.fusedAttention = true
	}
}

// fusesAttention reports whether FuseAttention or the environment has selected fused attention.
func (c *client) fusesAttention() bool {
	return c.platform == "cuda" && (c.fusedAttention || gpumemory.ForcesFusedAttention())
}

// deterministic must be in the configuration of every backward call. In deterministic mode, XLA itself marks only the first of two
// equal calls in a program, and then finds no graph for the second.
const deterministic = `"force_deterministic": true`

// fusedAttention writes attention as XLA's calls of cuDNN, which never store the scores. The calls take [rows][tokens][heads][channels].
// They return [rows][heads][tokens][channels], but in the memory order of their inputs.
func (l *lowering) fusedAttention(layer *model.Attention, x tensor) (tensor, backwardFunc) {
	// x is [rows][height][width][channels], with a token at each position. Its channels are the queries, the keys and the values, one
	// after the other. headSize is the number of channels of a head.
	n, tokens, headSize := x.dims[0], x.dims[1]*x.dims[2], x.dims[3]/3/layer.Heads
	// split gives a tensor the shape that the calls take, and merge gives one of their results the shape of the layer's output.
	split := func(v tensor) tensor { return l.reshape(v, n, tokens, layer.Heads, headSize) }
	merge := func(v tensor) tensor {
		return l.reshape(l.transpose(v, 0, 2, 1, 3), n, x.dims[1], x.dims[2], layer.Heads*headSize)
	}
	third := func(i int) tensor { return split(l.narrow(x, 3, i*layer.Heads*headSize, (i+1)*layer.Heads*headSize)) }
	// resultType has no value. It is the type of the output and of the three gradients, as the calls return them.
	resultType := tensor{dtype: x.dtype, dims: []int{n, layer.Heads, tokens, headSize}}
	// common is the configuration that both calls share. Its intermediate tensor is the scores, [rows][heads][tokens][tokens].
	common := fmt.Sprintf(`"algorithm": {"math_type": "TENSOR_OP_MATH", "workspace_size": "0"}, "fmha_scale": %v, "is_flash_attention": true, `+
		`"mask_type": "NO_MASK", "dropout_rate": 0, "max_seg_per_batch": 1, "intermediate_tensor_shape": {"element_type": "BF16", `+
		`"dimensions": [%d, %d, %d, %[4]d], "layout": {"minor_to_major": [3, 2, 1, 0]}, "is_dynamic_dimension": [false, false, false, false]}`,
		1/math.Sqrt(float64(headSize)), n, layer.Heads, tokens)
	q, k, v := third(0), third(1), third(2)
	// The names are XLA's: bmm1 is the product of queries and keys, bmm2 that of scores and values, and each has two gradients.
	const queries, keys = 2, 3 // dimensions of the scores
	out := l.callCuDNN("fmhaSoftmax", []string{common, overChannels("bmm1"), overTokens("bmm2", keys)},
		[]tensor{q, k, v}, resultType, tensor{dtype: "f32", dims: resultType.dims[:3]})
	// The second result has the softmax's statistics for each query, from which the backward call computes the scores again.
	y, statistics := merge(out[0]), out[1]
	return y, func(dy tensor) tensor {
		config := []string{
			common, deterministic,
			overTokens("bmm1_grad_gemm1", queries), overTokens("bmm1_grad_gemm2", keys),
			overTokens("bmm2_grad_gemm1", queries), overChannels("bmm2_grad_gemm2"),
		}
		operands := []tensor{q, k, v, statistics, split(dy), split(y)}
		d := l.callCuDNN("fmhaSoftmaxBackward", config, operands, resultType, resultType, resultType) // the gradients of q, k and v
		return l.concat(3, merge(d[0]), merge(d[1]), merge(d[2]))
	}
}

// overChannels describes a product of two operands over their channels, which gives scores. overTokens describes a product of
// scores and an operand, summed over the scores' dimension over.
func overChannels(name string) string         { return dotNumbers(name, 3, 3, 2) }
func overTokens(name string, over int) string { return dotNumbers(name, over, 1, 1) }

// dotNumbers returns the dimensions of one product for the configuration of a call. left and right are the dimensions that it sums
// over. Rows and heads are batch dimensions; the heads are dimension leftHeads of the left operand, and 2 of the right.
func dotNumbers(name string, left, right, leftHeads int) string {
	return fmt.Sprintf(`"%s_dot_dimension_numbers": {"lhs_contracting_dimensions": [%d], "rhs_contracting_dimensions": [%d], `+
		`"lhs_batch_dimensions": [0, %d], "rhs_batch_dimensions": [0, 2]}`, name, left, right, leftHeads)
}

// callCuDNN writes a custom call whose config has the fields of a CudnnfMHABackendConfig. Its results have the types of like,
// followed by a workspace.
func (b *builder) callCuDNN(target string, config []string, operands []tensor, like ...tensor) (results []tensor) {
	operands = b.importValues(operands)
	for _, t := range append(like, tensor{dtype: "ui8", dims: []int{0}}) {
		results = append(results, b.newValue(t.dtype, t.dims))
	}
	// layouts gives each tensor's order in memory, from the minor to the major dimension. It is row-major, except that order4D is the
	// order of the tensors with four dimensions.
	layouts := func(all []tensor, order4D string) string {
		orders := []string{1: "0", 2: "1, 0", 3: "2, 1, 0", 4: order4D} // by the number of dimensions
		return commaSeparated(all, func(t tensor) string {
			return fmt.Sprintf("dense<[%s]> : tensor<%dxindex>", orders[len(t.dims)], len(t.dims))
		})
	}
	fmt.Fprintf(&b.body, "%s = \"stablehlo.custom_call\"(%s) {call_target_name = %q, api_version = 2 : i32, backend_config = %q, operand_layouts = [%s], result_layouts = [%s]} : (%s) -> (%s)\n",
		commaSeparated(results, nameOf), commaSeparated(operands, nameOf), "__cudnn$"+target, `{"cudnn_fmha_backend_config": {`+strings.Join(config, ", ")+"}}",
		layouts(operands, "3, 2, 1, 0"), layouts(results, "3, 1, 2, 0"), commaSeparated(operands, tensor.String), commaSeparated(results, tensor.String))
	return results
}
