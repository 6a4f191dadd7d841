package xla

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/metrixml/metrix/internal/engine"
)

// tensor is a value of a program.
type tensor struct {
	name string
	kind string // element type, such as "f32", "bf16" or "i1"
	dims []int
	from *function // the function that defines the value; nil in the zero tensor
	// again, if not nil, computes the value again in the present function. It is set for values that cost next to nothing.
	again func() tensor
	// stored says that every function can read the value without saving anything: it is a view of the weights, or a constant.
	stored bool
}

// String returns the tensor's type as MLIR writes it.
func (t tensor) String() string {
	return string(t.appendType(make([]byte, 0, 64)))
}

func (t tensor) appendType(s []byte) []byte {
	s = append(s, "tensor<"...)
	for _, d := range t.dims {
		s = append(strconv.AppendInt(s, int64(d), 10), 'x')
	}
	return append(append(s, t.kind...), '>')
}

func (t tensor) size() int {
	size := 1
	for _, d := range t.dims {
		size *= d
	}
	return size
}

// function is a program that is being written. The values that it uses from an earlier function become further arguments.
type function struct {
	body   strings.Builder
	inputs []tensor
	saved  []tensor // values of earlier functions that this function reads
	left   []tensor // values of this function that later functions read
	// donated maps the names of inputs to the results that take their memory. Such an argument is gone once the program has been started.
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
	results int
	// shared says that many layers or shards run the program. Its buffers then have other addresses at each launch, so a CUDA graph would
	// have to be updated each time. The program is compiled without CUDA graphs.
	shared bool
	// stableAddresses says that the program's buffers usually keep their addresses (copies.go), so that even small CUDA graphs save time.
	stableAddresses bool
	copy            int // index of the loaded copy of the program; see forShard
}

// program finishes the function as a program that returns results.
func (f *function) program(results ...tensor) program {
	inputs := list(slices.Concat(f.inputs, f.saved), func(t tensor) string {
		if result, ok := f.donated[t.name]; ok {
			return fmt.Sprintf("%s: %v {tf.aliasing_output = %d : i32}", t.name, t, result)
		}
		return t.name + ": " + t.String()
	})
	text := fmt.Sprintf("module @metrix {\nfunc.func public @main(%s) -> (%s) {\n%s\"func.return\"(%s) : (%[2]s) -> ()\n}\n}\n",
		inputs, list(results, tensor.String), f.body.String(), list(results, name))
	return program{text: unique.Make(text), results: len(results)}
}

func name(t tensor) string { return t.name }

func names(of []tensor) []string {
	out := make([]string, len(of))
	for i, t := range of {
		out[i] = t.name
	}
	return out
}

func has(all []tensor, t tensor) bool {
	return slices.ContainsFunc(all, func(other tensor) bool { return other.name == t.name })
}

func list[T any](of []T, text func(T) string) string {
	parts := make([]string, len(of))
	for i, v := range of {
		parts[i] = text(v)
	}
	return strings.Join(parts, ", ")
}

// builder writes operations of StableHLO into functions. It has a method for each operation, and hence many.
type builder struct {
	*function
	count     int    // number of values so far, over all functions
	precision string // StableHLO's precision of matrix products and convolutions
}

// input declares an argument.
func (b *builder) input(kind string, dims ...int) tensor {
	t := b.value(kind, dims)
	b.inputs = append(b.inputs, t)
	return t
}

func (b *builder) value(kind string, dims []int) tensor {
	b.count++
	return tensor{name: "%" + strconv.Itoa(b.count), kind: kind, dims: dims, from: b.function}
}

// local makes values of earlier functions available in this one. A cheap value is computed again. Any other becomes a further argument
// of this function (saved), and a further result of the function that defines it (left).
func (b *builder) local(operands []tensor) []tensor {
	operands = slices.Clone(operands)
	for i, o := range operands {
		switch {
		case o.from == b.function:
		case o.again != nil:
			operands[i] = o.again()
		case !has(b.saved, o):
			b.saved = append(b.saved, o)
			if !has(o.from.left, o) {
				o.from.left = append(o.from.left, o)
			}
		}
	}
	return operands
}

// op applies an operation with attributes, which may follow a region, to operands.
func (b *builder) op(operation, attributes, kind string, dims []int, operands ...tensor) tensor {
	operands = b.local(operands)
	out := b.value(kind, dims)
	// These operations cost next to nothing, so a later function may repeat them in place of saving their result.
	switch operation {
	case "reshape", "convert", "slice", "transpose", "broadcast_in_dim", "constant":
		out.stored = len(operands) == 0 || operands[0].stored
		rounds := operation == "convert" && kind == "bf16"
		// An activation that is transposed or rounded to bf16 is saved in that form, in which its consumer reads it.
		if out.stored || !rounds && operation != "transpose" {
			out.again = func() tensor { return b.op(operation, attributes, kind, dims, operands...) }
		}
	}
	b.writeLine(out, operation, attributes, operands)
	return out
}

// writeLine writes an operation. It avoids package fmt, since some programs are written in every step.
func (f *function) writeLine(out tensor, operation, attributes string, operands []tensor) {
	names, types := make([]byte, 0, 64), make([]byte, 0, 256)
	for i, o := range operands {
		if i > 0 {
			names, types = append(names, ", "...), append(types, ", "...)
		}
		names, types = append(names, o.name...), o.appendType(types)
	}
	types = out.appendType(append(types, ") -> "...))
	dialect := "stablehlo."
	if strings.Contains(operation, ".") {
		dialect = ""
	}
	f.body.WriteString(out.name + ` = "` + dialect + operation + `"(` + string(names) + ") " + attributes + " : (" + string(types) + "\n")
}

// do applies an operation that works element by element.
func (b *builder) do(name string, operands ...tensor) tensor {
	last := operands[len(operands)-1]
	return b.op(name, "", last.kind, last.dims, operands...)
}

// compare tells where x and y, of the same type, are in a relation such as "GT".
func (b *builder) compare(relation string, x, y tensor) tensor {
	return b.op("compare", "{comparison_direction = #stablehlo<comparison_direction "+relation+">}", "i1", x.dims, x, y)
}

// fill returns a constant with the type of like, whose value is given as MLIR text.
func (b *builder) fill(like tensor, value string) tensor {
	return b.op("constant", fmt.Sprintf("{value = dense<%s> : %v}", value, like), like.kind, like.dims)
}

// number returns a constant with the type of like, whose elements are all v.
func (b *builder) number(like tensor, v float64) tensor {
	digits := 9
	if like.kind == "f64" {
		digits = 17
	}
	return b.fill(like, fmt.Sprintf("%.*e", digits, v))
}

// lowest returns a constant with the type of like, whose elements are all minus infinity.
func (b *builder) lowest(like tensor) tensor {
	if like.kind == "bf16" {
		return b.fill(like, "0xFF80")
	}
	return b.fill(like, "0xFF800000")
}

func (b *builder) scale(x tensor, by float64) tensor { return b.do("multiply", x, b.number(x, by)) }

// as converts x to another element type.
func (b *builder) as(kind string, x tensor) tensor {
	if x.kind == kind {
		return x
	}
	return b.op("convert", "", kind, x.dims, x)
}

func (b *builder) reshape(x tensor, dims ...int) tensor {
	if slices.Equal(x.dims, dims) {
		return x
	}
	return b.op("reshape", "", x.kind, dims, x)
}

// transpose makes dimension order[i] of x the i-th.
func (b *builder) transpose(x tensor, order ...int) tensor {
	dims := make([]int, len(order))
	for i, from := range order {
		dims[i] = x.dims[from]
	}
	return b.op("transpose", "{permutation = "+integersText(order)+"}", x.kind, dims, x)
}

// spread broadcasts x to the shape of like. Dimension i of x becomes dimension at[i].
func (b *builder) spread(x, like tensor, at ...int) tensor {
	return b.op("broadcast_in_dim", "{broadcast_dimensions = "+integersText(at)+"}", x.kind, like.dims, x)
}

func integersText(x []int) string {
	if len(x) == 0 {
		return "array<i64>"
	}
	return "array<i64: " + list(x, func(i int) string { return fmt.Sprint(i) }) + ">"
}

// without returns the sizes and the indices of the dimensions of x that are not listed in over.
func without(x tensor, over []int) (dims, at []int) {
	for i, d := range x.dims {
		if !slices.Contains(over, i) {
			dims, at = append(dims, d), append(at, i)
		}
	}
	return dims, at
}

// reduce folds x over dimensions with the named operation. first is the initial value.
func (b *builder) reduce(name string, x, first tensor, over ...int) tensor {
	dims, _ := without(x, over)
	return b.op("reduce", region(name, x.kind)+fmt.Sprintf(" {dimensions = %s}", integersText(over)), x.kind, dims, x, first)
}

// region returns the MLIR region that combines two numbers with the named operation, as reductions and collectives need it.
func region(name, kind string) string {
	return fmt.Sprintf("({\n^bb0(%%a: %[1]s, %%b: %[1]s):\n%%c = \"stablehlo.%[2]s\"(%%a, %%b) : (%[1]s, %[1]s) -> %[1]s\n\"stablehlo.return\"(%%c) : (%[1]s) -> ()\n})",
		tensor{kind: kind}, name)
}

// sum adds x up over dimensions.
func (b *builder) sum(x tensor, over ...int) tensor {
	return b.reduce("add", x, b.number(tensor{kind: x.kind}, 0), over...)
}

// largest is the maximum of x over dimensions.
func (b *builder) largest(x tensor, over ...int) tensor {
	return b.reduce("maximum", x, b.lowest(tensor{kind: x.kind}), over...)
}

// first returns a mask of the largest element of the last dimension. Of equal elements, it marks the first.
func (b *builder) first(x tensor) tensor {
	last := len(x.dims) - 1
	_, others := without(x, []int{last})
	number := b.numbering(x, last)
	largest := b.compare("EQ", x, b.spread(b.largest(x, last), x, others...))
	end := b.fill(number, fmt.Sprint(x.dims[last]))
	at := b.reduce("minimum", b.do("select", largest, number, end), b.fill(tensor{kind: "i32"}, fmt.Sprint(x.dims[last])), last)
	return b.compare("EQ", number, b.spread(at, number, others...))
}

// slice takes every stride-th of the elements [lo, hi) of each dimension.
func (b *builder) slice(x tensor, lo, hi, stride []int) tensor {
	dims := make([]int, len(lo))
	for i := range dims {
		dims[i] = (hi[i] - lo[i] + stride[i] - 1) / stride[i]
	}
	return b.op("slice", fmt.Sprintf("{start_indices = %s, limit_indices = %s, strides = %s}", integersText(lo), integersText(hi), integersText(stride)), x.kind, dims, x)
}

// part takes a part of a vector.
func (b *builder) part(x tensor, p engine.Part) tensor {
	return b.slice(x, []int{p.Lo}, []int{p.Hi}, []int{1})
}

// lookup replaces each index in at by that element of a table, or by that row.
func (b *builder) lookup(table, at tensor) tensor {
	row, offset := table.dims[1:], ""
	if len(row) > 0 {
		offset = fmt.Sprintf("offset_dims = [%d], ", len(at.dims))
	}
	return b.op("gather", fmt.Sprintf("{dimension_numbers = #stablehlo.gather<%scollapsed_slice_dims = [0], start_index_map = [0], index_vector_dim = %d>, slice_sizes = %s, indices_are_sorted = false}",
		offset, len(at.dims), integersText(append([]int{1}, row...))), table.kind, slices.Concat(at.dims, row), table, at)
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

// window takes n rows of a vector or a matrix. The index of the first row is known only when the program runs.
func (b *builder) window(x, first tensor, n int) tensor {
	dims, from := append([]int{n}, x.dims[1:]...), []tensor{x, first}
	if len(dims) > 1 {
		from = append(from, b.fill(first, "0"))
	}
	return b.op("dynamic_slice", "{slice_sizes = "+integersText(dims)+"}", x.kind, dims, from...)
}

// overwrite returns x with values written from the index at on. If x is donated, the rest of it is not copied.
func (b *builder) overwrite(x tensor, at int, values tensor) tensor {
	if values.size() == x.size() {
		return values
	}
	return b.op("dynamic_update_slice", "", x.kind, x.dims, x, values, b.integer(tensor{kind: "i32"}, at))
}

func (b *builder) toBFloat16(x tensor) tensor {
	return b.op("reduce_precision", "{exponent_bits = 8 : i32, mantissa_bits = 7 : i32}", x.kind, x.dims, x)
}

// numbering returns an i32 tensor with the shape of like, in which each element is its index along a dimension (an iota).
func (b *builder) numbering(like tensor, dimension int) tensor {
	return b.op("iota", fmt.Sprintf("{iota_dimension = %d : i64}", dimension), "i32", like.dims)
}

// pad puts value around x and between its elements; where low or high is negative it takes elements away.
func (b *builder) pad(x, value tensor, low, high, between []int) tensor {
	dims := make([]int, len(low))
	for i, d := range x.dims {
		dims[i] = low[i] + high[i] + d + (d-1)*between[i]
	}
	return b.op("pad", fmt.Sprintf("{edge_padding_low = %s, edge_padding_high = %s, interior_padding = %s}", integersText(low), integersText(high), integersText(between)), x.kind, dims, x, value)
}

// join puts tensors one after another along a dimension.
func (b *builder) join(dimension int, x ...tensor) tensor {
	dims := slices.Clone(x[0].dims)
	for _, v := range x[1:] {
		dims[dimension] += v.dims[dimension]
	}
	return b.op("concatenate", fmt.Sprintf("{dimension = %d : i64}", dimension), x[0].kind, dims, x...)
}

func (b *builder) precisions() string {
	return strings.ReplaceAll("precision_config = [#stablehlo<precision P>, #stablehlo<precision P>]", "P", b.precision)
}

// dot is a batched matrix product. x and y share their first same dimensions, and it sums over dimension i of x and j of y. The result
// has the shared dimensions, then the remaining dimensions of x, and then those of y.
func (b *builder) dot(kind string, same int, x, y tensor, i, j int) tensor {
	first := []int{0, 1}[:same]
	dims, _ := without(x, []int{i})
	rest, _ := without(y, append([]int{j}, first...))
	numbers := fmt.Sprintf("{dot_dimension_numbers = #stablehlo.dot<lhs_batching_dimensions = %v, rhs_batching_dimensions = %[1]v, lhs_contracting_dimensions = [%d], rhs_contracting_dimensions = [%d]>, %s}",
		"["+list(first, func(i int) string { return fmt.Sprint(i) })+"]", i, j, b.precisions())
	return b.op("dot_general", numbers, kind, append(dims, rest...), x, y)
}

// product multiplies matrices and sums over dimension i of x and j of y.
func (b *builder) product(x, y tensor, i, j int) tensor { return b.dot(x.kind, 0, x, y, i, j) }

// windows says how a convolution moves its kernel over images: the stride, the padding before and
// behind, and the dilations of the image and of the kernel.
type windows struct{ stride, before, behindH, behindW, image, kernel int }

// convolve convolves x by w. order names the dimensions: "[b, f, 0, 1]x[o, i, 0, 1]->[b, f, 0, 1]".
func (b *builder) convolve(x, w tensor, order string, at windows, dims ...int) tensor {
	return b.convolveGroups(x, w, order, at, 1, 1, dims...)
}

// convolveGroups is convolve for groups of the features or of the batch of x. Each group has its own part of w.
func (b *builder) convolveGroups(x, w tensor, order string, at windows, features, batches int, dims ...int) tensor {
	return b.op("convolution", fmt.Sprintf("{window_strides = array<i64: %d, %[1]d>, padding = dense<[[%d, %d], [%[2]d, %[4]d]]> : tensor<2x2xi64>, lhs_dilation = array<i64: %[5]d, %[5]d>, rhs_dilation = array<i64: %[6]d, %[6]d>, dimension_numbers = #stablehlo.conv<%[7]s>, feature_group_count = %[8]d : i64, batch_group_count = %[9]d : i64, %[10]s}",
		at.stride, at.before, at.behindH, at.behindW, at.image, at.kernel, order, features, batches, b.precisions()), x.kind, dims, x, w)
}
