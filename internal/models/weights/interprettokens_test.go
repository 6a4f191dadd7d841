package weights

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// ofTokens runs the operations that vision transformers add.
func ofTokens(t testing.TB, d decoded, n decodedNode, in []array) array {
	x := in[0]
	last := x.dims[len(x.dims)-1]
	ints := func(i int) []int { return d.tensors[n.inputs[i]].ints }
	switch n.op {
	case "Erf":
		return array{x.dims, apply(x.x, math.Erf)}
	case "Sigmoid":
		return array{x.dims, apply(x.x, func(v float64) float64 { return 1 / (1 + math.Exp(-v)) })}
	case "Transpose":
		perm := n.ints["perm"]
		return pick(permuted(x.dims, perm), func(at []int) float64 {
			from := make([]int, len(at))
			for i, axis := range perm {
				from[axis] = at[i]
			}
			return x.at(from)
		})
	case "Slice":
		lo, hi, axis := ints(1)[0], ints(2)[0], ints(3)[0]
		return part(x, axis, lo, hi)
	case "Concat":
		axis := n.ints["axis"][0]
		dims := slices.Clone(x.dims)
		for _, other := range in[1:] {
			dims[axis] += other.dims[axis]
		}
		return pick(dims, func(at []int) float64 {
			from, k := slices.Clone(at), 0
			for ; from[axis] >= in[k].dims[axis]; k++ {
				from[axis] -= in[k].dims[axis]
			}
			return in[k].at(from)
		})
	case "Pad":
		pads, dims := ints(1), slices.Clone(x.dims)
		for i := range dims {
			dims[i] += pads[i] + pads[i+len(dims)]
		}
		return pick(dims, func(at []int) float64 {
			from := slices.Clone(at)
			for i := range from {
				if from[i] -= pads[i]; from[i] < 0 || from[i] >= x.dims[i] {
					return 0
				}
			}
			return x.at(from)
		})
	case "MatMul":
		w := in[1]
		dims := slices.Clone(x.dims)
		dims[len(dims)-1] = w.dims[len(w.dims)-1]
		for i := range len(w.dims) - 2 { // extents of 1 are repeated
			dims[len(dims)-len(w.dims)+i] = max(dims[len(dims)-len(w.dims)+i], w.dims[i])
		}
		return pick(dims, func(at []int) (sum float64) {
			a, b := slices.Clone(at), slices.Clone(at[len(at)-len(w.dims):])
			for i := range len(a) - 2 {
				a[i] = min(a[i], x.dims[i]-1)
			}
			for k := range last {
				a[len(a)-1], b[len(b)-2] = k, k
				sum += x.at(a) * w.at(b)
			}
			return sum
		})
	case "Softmax", "LayerNormalization":
		require.Equal(t, []int{-1}, n.ints["axis"])
		y := newArray(x.dims...)
		for i := 0; i < len(x.x); i += last {
			row := x.x[i : i+last]
			if n.op == "Softmax" {
				e := apply(row, math.Exp)
				mean, _ := moments(e)
				copy(y.x[i:], apply(e, func(v float64) float64 { return v / mean / float64(last) }))
				continue
			}
			mean, variance := moments(row)
			for c, v := range row {
				y.x[i+c] = (v-mean)/math.Sqrt(variance+float64(n.floats["epsilon"]))*in[1].x[c] + in[2].x[c]
			}
		}
		return y
	case "ReduceMean":
		require.Equal(t, []int{1, 0}, append(slices.Clone(n.ints["axes"]), n.ints["keepdims"]...))
		return pick([]int{x.dims[0], x.dims[2]}, func(at []int) (mean float64) {
			for k := range x.dims[1] {
				mean += x.at([]int{at[0], k, at[1]}) / float64(x.dims[1])
			}
			return mean
		})
	}
	require.Fail(t, "an operation that is not known here", n.op)
	return array{}
}

// at is the value at an index.
func (a array) at(index []int) float64 {
	i := 0
	for axis, d := range a.dims {
		i = i*d + index[axis]
	}
	return a.x[i]
}

// pick makes an array value by value.
func pick(dims []int, value func(at []int) float64) array {
	y, at := newArray(dims...), make([]int, len(dims))
	for i := range y.x {
		y.x[i] = value(at)
		for axis := len(at) - 1; axis >= 0; axis-- {
			if at[axis]++; at[axis] < dims[axis] {
				break
			}
			at[axis] = 0
		}
	}
	return y
}

func permuted(dims, perm []int) (out []int) {
	for _, axis := range perm {
		out = append(out, dims[axis])
	}
	return out
}

func part(x array, axis, lo, hi int) array {
	dims := slices.Clone(x.dims)
	dims[axis] = hi - lo
	return pick(dims, func(at []int) float64 {
		from := slices.Clone(at)
		from[axis] += lo
		return x.at(from)
	})
}

// broadcast repeats values of b along extents of 1 and along axes that it lacks in front, and those of a along
// extents of 1.
func broadcast(a, b array, f func(a, b float64) float64) array {
	dims := slices.Clone(a.dims)
	lack := len(dims) - len(b.dims)
	for i, d := range b.dims {
		dims[lack+i] = max(dims[lack+i], d)
	}
	of := func(x array, at []int) float64 {
		index := slices.Clone(at[len(at)-len(x.dims):])
		for i, d := range x.dims {
			index[i] = min(index[i], d-1)
		}
		return x.at(index)
	}
	return pick(dims, func(at []int) float64 { return f(of(a, at), of(b, at)) })
}
