package xla

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/metrixml/metrix/internal/engine"
)

// This file writes programs as StableHLO text. A function is one program in the making, and a builder appends operations to it. The
// forward pass and the legs of the backward pass are separate functions with one builder, so a later function can use the values of an
// earlier one; see importValues. Many methods take a tensor called like, of which only the element type or the dimensions count.

// tensor is a value of a program.
type tensor struct {
	name      string // such as %3; unique over all functions of a builder
	dtype     string // element type, such as "f32", "bf16" or "i1"
	dims      []int
	definedIn *function // the function that defines the value; nil in the zero tensor
	// recompute, if not nil, computes the value again in the function that the builder is writing now. It is set for values that cost
	// next to nothing.
	recompute func() tensor
	// isStatic says that the value is a constant, or the weights or statistics, perhaps in another shape or type. It is no activation,
	// so computing it again never keeps one alive.
	isStatic bool
}

// exists reports whether t is a value of some function. The zero tensor stands for no value.
func (t tensor) exists() bool { return t.definedIn != nil }

// String returns the tensor's type as MLIR writes it.
func (t tensor) String() string {
	return string(t.appendType(make([]byte, 0, 64)))
}

// appendType appends the tensor's type, such as tensor<32x512xf32>.
func (t tensor) appendType(s []byte) []byte {
	s = append(s, "tensor<"...)
	for _, d := range t.dims {
		s = append(strconv.AppendInt(s, int64(d), 10), 'x')
	}
	return append(append(s, t.dtype...), '>')
}

// size returns the number of elements.
func (t tensor) size() int {
	size := 1
	for _, d := range t.dims {
		size *= d
	}
	return size
}

// function is a program that is being written. The values that it uses from an earlier function become further arguments.
type function struct {
	body    strings.Builder // the operations so far, one in each line
	inputs  []tensor        // the declared arguments; the imports follow them
	imports []tensor        // values of earlier functions that this function reads
	exports []tensor        // values of this function that later functions read
	// donated maps the name of an input to the index of the result that takes its memory. Such an argument is gone once the program
	// has been started.
	donated map[string]int
}

// donate lets the result with the given index overwrite an input.
func (f *function) donate(input tensor, result int) {
	if f.donated == nil {
		f.donated = map[string]int{}
	}
	f.donated[input.name] = result
}

// program is a whole program, as text.
type program struct {
	text    unique.Handle[string] // compared and hashed as a pointer
	results int                   // the number of results
	// A CUDA graph records the kernels of a program with the addresses of their buffers, and launches them as one.
	//
	// shared says that many layers or shards run the program. Its buffers then have other addresses at each launch, so a CUDA graph would
	// have to be updated each time. The program is compiled without CUDA graphs.
	shared bool
	// stableAddresses says that the program's buffers usually keep their addresses (copies.go), so that even small CUDA graphs save time.
	stableAddresses bool
	// copy tells apart several loaded copies of the same text. Each has its own CUDA graphs, so it can keep the addresses of one shard
	// or layer (forShard).
	copy int
}

// program finishes the function as a program that returns results. It does not add f.exports: the caller must list them among the
// results, once the later functions have been written.
func (f *function) program(results ...tensor) program {
	inputs := commaSeparated(slices.Concat(f.inputs, f.imports), func(t tensor) string {
		// This attribute tells XLA that the result may take the memory of the argument.
		if result, ok := f.donated[t.name]; ok {
			return fmt.Sprintf("%s: %v {tf.aliasing_output = %d : i32}", t.name, t, result)
		}
		return t.name + ": " + t.String()
	})
	text := fmt.Sprintf("module @metrix {\nfunc.func public @main(%s) -> (%s) {\n%s\"func.return\"(%s) : (%[2]s) -> ()\n}\n}\n",
		inputs, commaSeparated(results, tensor.String), f.body.String(), commaSeparated(results, nameOf))
	return program{text: unique.Make(text), results: len(results)}
}

func nameOf(t tensor) string { return t.name }

func namesOf(of []tensor) []string {
	out := make([]string, len(of))
	for i, t := range of {
		out[i] = t.name
	}
	return out
}

// containsValue reports whether all has the value t, which its name identifies.
func containsValue(all []tensor, t tensor) bool {
	return slices.ContainsFunc(all, func(other tensor) bool { return other.name == t.name })
}

func commaSeparated[T any](of []T, text func(T) string) string {
	parts := make([]string, len(of))
	for i, v := range of {
		parts[i] = text(v)
	}
	return strings.Join(parts, ", ")
}

// StableHLO's precisions of matrix products and convolutions.
const (
	highestPrecision = "HIGHEST" // true float32
	defaultPrecision = "DEFAULT" // allows TF32
)

// builder writes operations of StableHLO into functions. It has a method for each operation, and hence many.
type builder struct {
	*function         // the function that is being written; the caller replaces it to begin the next one
	valueCount int    // number of values so far, over all functions
	precision  string // StableHLO's precision of matrix products and convolutions
}

// input declares an argument.
func (b *builder) input(dtype string, dims ...int) tensor {
	t := b.newValue(dtype, dims)
	b.inputs = append(b.inputs, t)
	return t
}

// newValue names a further value of the current function. It writes no operation.
func (b *builder) newValue(dtype string, dims []int) tensor {
	b.valueCount++
	return tensor{name: "%" + strconv.Itoa(b.valueCount), dtype: dtype, dims: dims, definedIn: b.function}
}

// importValues makes values of earlier functions available in this one. A cheap value is computed again. Any other becomes a further argument
// of this function (imports), and a further result of the function that defines it (exports).
func (b *builder) importValues(operands []tensor) []tensor {
	operands = slices.Clone(operands)
	for i, o := range operands {
		switch {
		case o.definedIn == b.function: // the value is not from an earlier function
		case o.recompute != nil:
			operands[i] = o.recompute()
		case !containsValue(b.imports, o):
			b.imports = append(b.imports, o)
			if !containsValue(o.definedIn.exports, o) {
				o.definedIn.exports = append(o.definedIn.exports, o)
			}
		}
	}
	return operands
}

// op applies an operation to operands, and returns its result, which has the given type and dimensions. attributes is MLIR text. For
// an operation that has a region, such as a reduction, that text begins with the region.
func (b *builder) op(operation, attributes, dtype string, dims []int, operands ...tensor) tensor {
	operands = b.importValues(operands)
	out := b.newValue(dtype, dims)
	// These operations cost next to nothing, so a later function may repeat them in place of saving their result.
	switch operation {
	case "reshape", "convert", "slice", "transpose", "broadcast_in_dim", "constant":
		out.isStatic = len(operands) == 0 || operands[0].isStatic
		// The exception is an activation that is transposed or rounded to bf16. A later function reads it in that form, so that
		// form is saved.
		savedAsConsumed := operation == "transpose" || operation == "convert" && dtype == "bf16"
		if out.isStatic || !savedAsConsumed {
			out.recompute = func() tensor { return b.op(operation, attributes, dtype, dims, operands...) }
		}
	}
	b.writeLine(out, operation, attributes, operands)
	return out
}

// writeLine writes an operation. It avoids package fmt, since some programs are written in every step. A line looks like this:
//
//	%3 = "stablehlo.add"(%1, %2)  : (tensor<8xf32>, tensor<8xf32>) -> tensor<8xf32>
func (f *function) writeLine(out tensor, operation, attributes string, operands []tensor) {
	names, types := make([]byte, 0, 64), make([]byte, 0, 256)
	for i, o := range operands {
		if i > 0 {
			names = append(names, ", "...)
			types = append(types, ", "...)
		}
		names = append(names, o.name...)
		types = o.appendType(types)
	}
	types = out.appendType(append(types, ") -> "...))
	dialect := "stablehlo."
	if strings.Contains(operation, ".") { // The operation names its own dialect.
		dialect = ""
	}
	f.body.WriteString(out.name + ` = "` + dialect + operation + `"(` + string(names) + ") " + attributes + " : (" + string(types) + "\n")
}

// do applies an element-wise operation of StableHLO, such as "add" or "select". The result has the type of the last operand.
func (b *builder) do(name string, operands ...tensor) tensor {
	last := operands[len(operands)-1]
	return b.op(name, "", last.dtype, last.dims, operands...)
}

// compare tells where x and y, of the same type, are in a relation such as "GT".
func (b *builder) compare(relation string, x, y tensor) tensor {
	return b.op("compare", "{comparison_direction = #stablehlo<comparison_direction "+relation+">}", "i1", x.dims, x, y)
}

// literal returns a constant with the type of like, whose value is given as MLIR text.
func (b *builder) literal(like tensor, value string) tensor {
	return b.op("constant", fmt.Sprintf("{value = dense<%s> : %v}", value, like), like.dtype, like.dims)
}

// constant returns a constant with the type of like, whose elements are all v.
func (b *builder) constant(like tensor, v float64) tensor {
	digits := 9 // This many digits identify a float32, and 17 a float64.
	if like.dtype == "f64" {
		digits = 17
	}
	return b.literal(like, fmt.Sprintf("%.*e", digits, v))
}

// minusInfinity returns a constant with the type of like, whose elements are all minus infinity. MLIR takes it only as bits.
func (b *builder) minusInfinity(like tensor) tensor {
	if like.dtype == "bf16" {
		return b.literal(like, "0xFF80")
	}
	return b.literal(like, "0xFF800000")
}

// scale multiplies x by a constant.
func (b *builder) scale(x tensor, by float64) tensor { return b.do("multiply", x, b.constant(x, by)) }

// convert converts x to another element type.
func (b *builder) convert(dtype string, x tensor) tensor {
	if x.dtype == dtype {
		return x
	}
	return b.op("convert", "", dtype, x.dims, x)
}

func (b *builder) reshape(x tensor, dims ...int) tensor {
	if slices.Equal(x.dims, dims) {
		return x
	}
	return b.op("reshape", "", x.dtype, dims, x)
}

// transpose makes dimension order[i] of x the i-th.
func (b *builder) transpose(x tensor, order ...int) tensor {
	dims := make([]int, len(order))
	for i, from := range order {
		dims[i] = x.dims[from]
	}
	return b.op("transpose", "{permutation = "+integersText(order)+"}", x.dtype, dims, x)
}

// broadcast broadcasts x to the shape of like. Dimension i of x becomes dimension at[i]. For a scalar, at is empty.
func (b *builder) broadcast(x, like tensor, at ...int) tensor {
	return b.op("broadcast_in_dim", "{broadcast_dimensions = "+integersText(at)+"}", x.dtype, like.dims, x)
}

// integersText writes integers as an array attribute of MLIR, such as array<i64: 1, 2>.
func integersText(x []int) string {
	if len(x) == 0 {
		return "array<i64>"
	}
	return "array<i64: " + commaSeparated(x, func(i int) string { return fmt.Sprint(i) }) + ">"
}

// otherDims returns the sizes and the indices of the dimensions of x that are not listed in over.
func otherDims(x tensor, over []int) (dims, at []int) {
	for i, d := range x.dims {
		if !slices.Contains(over, i) {
			dims, at = append(dims, d), append(at, i)
		}
	}
	return dims, at
}

// reduce folds x over dimensions with the named operation, starting from an initial value.
func (b *builder) reduce(name string, x, initial tensor, over ...int) tensor {
	dims, _ := otherDims(x, over)
	return b.op("reduce", region(name, x.dtype)+fmt.Sprintf(" {dimensions = %s}", integersText(over)), x.dtype, dims, x, initial)
}

// region returns the MLIR region that combines two numbers with the named operation, as reductions and collectives need it.
func region(name, dtype string) string {
	return fmt.Sprintf("({\n^bb0(%%a: %[1]s, %%b: %[1]s):\n%%c = \"stablehlo.%[2]s\"(%%a, %%b) : (%[1]s, %[1]s) -> %[1]s\n\"stablehlo.return\"(%%c) : (%[1]s) -> ()\n})",
		tensor{dtype: dtype}, name)
}

// sum adds x up over dimensions.
func (b *builder) sum(x tensor, over ...int) tensor {
	return b.reduce("add", x, b.constant(tensor{dtype: x.dtype}, 0), over...) // A tensor without dims stands for a scalar.
}

// reduceMax is the maximum of x over dimensions.
func (b *builder) reduceMax(x tensor, over ...int) tensor {
	return b.reduce("maximum", x, b.minusInfinity(tensor{dtype: x.dtype}), over...)
}

// firstMaxMask returns a mask of the largest element of the last dimension. Of equal elements, it marks the first.
func (b *builder) firstMaxMask(x tensor) tensor {
	last := len(x.dims) - 1
	_, others := otherDims(x, []int{last})
	index := b.iota(x, last)
	isLargest := b.compare("EQ", x, b.broadcast(b.reduceMax(x, last), x, others...))
	// The largest elements keep their indices, and all others get one past the end. The minimum is then the first largest one.
	pastEnd := fmt.Sprint(x.dims[last])
	candidates := b.do("select", isLargest, index, b.literal(index, pastEnd))
	first := b.reduce("minimum", candidates, b.literal(tensor{dtype: "i32"}, pastEnd), last)
	return b.compare("EQ", index, b.broadcast(first, index, others...))
}

// slice takes every stride-th of the elements [lo, hi) of each dimension.
func (b *builder) slice(x tensor, lo, hi, stride []int) tensor {
	dims := make([]int, len(lo))
	for i := range dims {
		dims[i] = (hi[i] - lo[i] + stride[i] - 1) / stride[i]
	}
	return b.op("slice", fmt.Sprintf("{start_indices = %s, limit_indices = %s, strides = %s}", integersText(lo), integersText(hi), integersText(stride)), x.dtype, dims, x)
}

// part takes a part of a vector.
func (b *builder) part(x tensor, p engine.Part) tensor {
	return b.slice(x, []int{p.Lo}, []int{p.Hi}, []int{1})
}

// indexSelect replaces each index in at by that element of a vector, or by that row of a matrix. Indices out of range are clamped.
func (b *builder) indexSelect(table, at tensor) tensor {
	// Each index selects a slice of one row: it addresses dimension 0 (start_index_map), which the result drops
	// (collapsed_slice_dims). The columns of a matrix follow the dimensions of at (offset_dims). An index_vector_dim beyond the
	// dimensions of at says that each index is a single number.
	row, offset := table.dims[1:], ""
	if len(row) > 0 {
		offset = fmt.Sprintf("offset_dims = [%d], ", len(at.dims))
	}
	return b.op("gather", fmt.Sprintf("{dimension_numbers = #stablehlo.gather<%scollapsed_slice_dims = [0], start_index_map = [0], index_vector_dim = %d>, slice_sizes = %s, indices_are_sorted = false}",
		offset, len(at.dims), integersText(append([]int{1}, row...))), table.dtype, slices.Concat(at.dims, row), table, at)
}

// leading takes the first n elements of a dimension.
func (b *builder) leading(n int, x tensor, dimension int) tensor { return b.narrow(x, dimension, 0, n) }

// narrow takes the elements [from, to) of a dimension.
func (b *builder) narrow(x tensor, dimension, from, to int) tensor {
	if to-from == x.dims[dimension] {
		return x
	}
	lo, hi := make([]int, len(x.dims)), slices.Clone(x.dims)
	lo[dimension], hi[dimension] = from, to
	return b.slice(x, lo, hi, slices.Repeat([]int{1}, len(lo)))
}

// dynamicSlice takes n rows of a vector or a matrix. The index of the first row is known only when the program runs.
func (b *builder) dynamicSlice(x, first tensor, n int) tensor {
	dims, operands := append([]int{n}, x.dims[1:]...), []tensor{x, first}
	if len(dims) > 1 { // The operation takes a start for each dimension, and the columns start at 0.
		operands = append(operands, b.literal(first, "0"))
	}
	return b.op("dynamic_slice", "{slice_sizes = "+integersText(dims)+"}", x.dtype, dims, operands...)
}

// overwrite returns the vector x with values written from the index at on. If x is donated, the rest of it is not copied.
func (b *builder) overwrite(x tensor, at int, values tensor) tensor {
	if values.size() == x.size() {
		return values
	}
	return b.op("dynamic_update_slice", "", x.dtype, x.dims, x, values, b.intConstant(tensor{dtype: "i32"}, at))
}

// toBFloat16 rounds x to the precision of bfloat16, and keeps its element type.
func (b *builder) toBFloat16(x tensor) tensor {
	return b.op("reduce_precision", "{exponent_bits = 8 : i32, mantissa_bits = 7 : i32}", x.dtype, x.dims, x)
}

// iota returns an i32 tensor with the shape of like, in which each element is its index along a dimension.
func (b *builder) iota(like tensor, dimension int) tensor {
	return b.op("iota", fmt.Sprintf("{iota_dimension = %d : i64}", dimension), "i32", like.dims)
}

// pad puts value around x and between its elements; where low or high is negative it takes elements away.
func (b *builder) pad(x, value tensor, low, high, between []int) tensor {
	dims := make([]int, len(low))
	for i, d := range x.dims {
		dims[i] = low[i] + high[i] + d + (d-1)*between[i]
	}
	return b.op("pad", fmt.Sprintf("{edge_padding_low = %s, edge_padding_high = %s, interior_padding = %s}", integersText(low), integersText(high), integersText(between)), x.dtype, dims, x, value)
}

// concat puts tensors one after another along a dimension.
func (b *builder) concat(dimension int, x ...tensor) tensor {
	dims := slices.Clone(x[0].dims)
	for _, v := range x[1:] {
		dims[dimension] += v.dims[dimension]
	}
	return b.op("concatenate", fmt.Sprintf("{dimension = %d : i64}", dimension), x[0].dtype, dims, x...)
}

// precisionAttribute returns the attribute that gives both operands of a product or a convolution the builder's precision.
func (b *builder) precisionAttribute() string {
	return strings.ReplaceAll("precision_config = [#stablehlo<precision P>, #stablehlo<precision P>]", "P", b.precision)
}

// dot is a batched matrix product. x and y share their first batchDims dimensions, and it sums over dimension i of x and j of y. The result
// has the shared dimensions, then the remaining dimensions of x, and then those of y. Its element type is dtype. batchDims is at
// most 2.
func (b *builder) dot(dtype string, batchDims int, x, y tensor, i, j int) tensor {
	batch := []int{0, 1}[:batchDims]
	dims, _ := otherDims(x, []int{i})
	restOfY, _ := otherDims(y, append([]int{j}, batch...))
	attributes := fmt.Sprintf("{dot_dimension_numbers = #stablehlo.dot<lhs_batching_dimensions = %v, rhs_batching_dimensions = %[1]v, lhs_contracting_dimensions = [%d], rhs_contracting_dimensions = [%d]>, %s}",
		"["+commaSeparated(batch, func(i int) string { return fmt.Sprint(i) })+"]", i, j, b.precisionAttribute())
	return b.op("dot_general", attributes, dtype, append(dims, restOfY...), x, y)
}

// matmul multiplies matrices and sums over dimension i of x and j of y.
func (b *builder) matmul(x, y tensor, i, j int) tensor { return b.dot(x.dtype, 0, x, y, i, j) }

// convWindow says how a convolution moves its kernel over images.
type convWindow struct {
	stride                        int
	padBefore                     int // padding at the top and on the left
	padAfterH, padAfterW          int // padding at the bottom and on the right; a negative number cuts pixels off
	imageDilation, kernelDilation int // distance between the pixels of the image, and between the taps of the kernel; 1 for no gaps
}

// plainWindow has the same padding on all sides, and no dilation.
func plainWindow(stride, pad int) convWindow {
	return convWindow{stride: stride, padBefore: pad, padAfterH: pad, padAfterW: pad, imageDilation: 1, kernelDilation: 1}
}

// convolve convolves x by w, and gives a result with the dimensions dims. order names the dimensions of x, of w and of the result, as in
// "[b, f, 0, 1]x[o, i, 0, 1]->[b, f, 0, 1]": b is the batch, f the features, o and i the output and input features, and 0 and 1 the
// height and the width.
func (b *builder) convolve(x, w tensor, order string, window convWindow, dims ...int) tensor {
	return b.convolveGroups(x, w, order, window, 1, 1, dims...)
}

// convolveGroups is convolve for groups of the features or of the batch of x. Each group has its own part of w. A count of 1 means
// no groups.
func (b *builder) convolveGroups(x, w tensor, order string, window convWindow, featureGroups, batchGroups int, dims ...int) tensor {
	attributes := []string{
		fmt.Sprintf("window_strides = array<i64: %d, %[1]d>", window.stride),
		fmt.Sprintf("padding = dense<[[%d, %d], [%d, %d]]> : tensor<2x2xi64>",
			window.padBefore, window.padAfterH, window.padBefore, window.padAfterW),
		fmt.Sprintf("lhs_dilation = array<i64: %d, %[1]d>", window.imageDilation),
		fmt.Sprintf("rhs_dilation = array<i64: %d, %[1]d>", window.kernelDilation),
		fmt.Sprintf("dimension_numbers = #stablehlo.conv<%s>", order),
		fmt.Sprintf("feature_group_count = %d : i64", featureGroups),
		fmt.Sprintf("batch_group_count = %d : i64", batchGroups),
		b.precisionAttribute(),
	}
	return b.op("convolution", "{"+strings.Join(attributes, ", ")+"}", x.dtype, dims, x, w)
}
