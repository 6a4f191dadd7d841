package weights

import (
	"fmt"
	"io"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// This file has the tensors of a file of torch.save. Its pickle describes each as a view of a storage, whose bytes lie elsewhere in the file.

// maxRank is the most axes that a tensor may have.
const maxRank = 16

// kind is the type of a storage's values.
type kind struct {
	width int // bytes per value
	value func(b []byte) float32
}

// kinds are the storage classes of torch.
var kinds = map[string]*kind{
	"FloatStorage": kindOf("F32"), "DoubleStorage": kindOf("F64"), "HalfStorage": kindOf("F16"), "BFloat16Storage": kindOf("BF16"),
	"LongStorage": kindOf("I64"), "IntStorage": kindOf("I32"), "ShortStorage": kindOf("I16"), "CharStorage": kindOf("I8"),
	"ByteStorage": kindOf("U8"), "BoolStorage": kindOf("BOOL"),
}

func kindOf(name string) *kind {
	width, value := dtype.Of(name)
	return &kind{width, value}
}

// storage is a block of values that tensors are views of.
type storage struct {
	kind *kind
	key  string
	size int // number of values

	wanted bool   // some tensor of the state dict is a view of this storage
	data   []byte // nil until read
}

// maxValues is more values than a storage can have, and few enough that their size in bytes does not overflow.
const maxValues = 1 << 48

// read reads the data from r, which may end early.
func (s *storage) read(r io.Reader) error {
	s.data = make([]byte, s.size*s.kind.width)
	if _, err := io.ReadFull(r, s.data); err != nil {
		return fmt.Errorf("the file ends, or is corrupt, inside its values")
	}
	return nil
}

// tensor is a strided view of a storage.
type tensor struct {
	name string
	*storage
	start         int   // index of the first value in the storage
	shape, stride []int // strides count values, not bytes
}

// rebuildTensor is torch._utils._rebuild_tensor: it makes a tensor of the arguments (storage, offset, shape, stride, ...). For an unknown
// storage, it returns a mere name (class), which constructs nothing.
func rebuildTensor(arguments []any) (any, error) {
	s, ok := arguments[0].(*storage)
	if !ok {
		return class("tensor of an unknown storage"), nil
	}
	start, okStart := arguments[1].(int)
	shape, okShape := ints(arguments[2])
	stride, okStride := ints(arguments[3])
	if !okStart || !okShape || !okStride {
		return nil, fmt.Errorf("a tensor whose offset, shape or stride are not integers")
	}
	return &tensor{storage: s, start: start, shape: shape, stride: stride}, nil
}

// ints returns the elements of a shape or a stride, and whether they are at most maxRank integers.
func ints(v any) ([]int, bool) {
	elements := items(v)
	out, ok := make([]int, len(elements)), len(elements) <= maxRank
	for i, e := range elements {
		var whole bool
		out[i], whole = e.(int)
		ok = ok && whole
	}
	return out, ok
}

// elements returns the number of the tensor's values. It checks that all of them lie in the storage, and that there are no
// more of them than the storage has, so that they fit in memory.
func (t *tensor) elements() (int, error) {
	if len(t.shape) != len(t.stride) {
		return 0, fmt.Errorf("shape %v does not go with stride %v", t.shape, t.stride)
	}
	if slices.ContainsFunc(slices.Concat(t.shape, t.stride), func(v int) bool { return v < 0 }) {
		return 0, fmt.Errorf("shape %v and stride %v: negative extents are impossible", t.shape, t.stride)
	}
	if slices.Contains(t.shape, 0) {
		return 0, nil
	}
	// last is the index of the tensor's last value in the storage. The comparisons divide, so that no product can overflow.
	n, last := 1, t.start
	for axis, extent := range t.shape {
		if extent > t.size/n {
			return 0, fmt.Errorf("shape %v needs more values than the %d of its storage", t.shape, t.size)
		}
		n *= extent
		if steps := extent - 1; steps > 0 {
			if t.stride[axis] > (t.size-last)/steps {
				last = t.size // This axis leads out of the storage, which is reported below.
				break
			}
			last += steps * t.stride[axis]
		}
	}
	if t.start < 0 || last < 0 || last >= t.size {
		return 0, fmt.Errorf("offset %d, shape %v and stride %v lead out of a storage of %d values", t.start, t.shape, t.stride, t.size)
	}
	return n, nil
}

// floats returns the tensor's n values in row-major order.
func (t *tensor) floats(n int) []float32 {
	out := make([]float32, 0, n)
	if n == 0 {
		return out
	}
	width := t.kind.width
	index := make([]int, len(t.shape))
	// index counts like an odometer, the last axis fastest, and at follows it through the storage.
	for at := t.start; ; {
		out = append(out, t.kind.value(t.data[at*width:]))
		axis := len(index) - 1
		for ; axis >= 0; axis-- {
			index[axis]++
			at += t.stride[axis]
			if index[axis] < t.shape[axis] {
				break
			}
			at -= t.shape[axis] * t.stride[axis]
			index[axis] = 0
		}
		if axis < 0 {
			return out
		}
	}
}

// read makes the tensors of a state dict. Their storages have been read; limit is the size of the
// file, and bounds the number of all values together.
func read(list []*tensor, limit int64) ([]checkpoint.Tensor, error) {
	out := make([]checkpoint.Tensor, 0, len(list))
	for _, t := range list {
		n, err := t.elements()
		if err == nil && int64(n) > limit {
			err = fmt.Errorf("with it the tensors hold more values than the file has bytes")
		}
		if err != nil {
			return nil, fmt.Errorf("tensor %.100q: %w", t.name, err)
		}
		limit -= int64(n)
		out = append(out, checkpoint.Tensor{Name: t.name, Shape: t.shape, Data: t.floats(n)})
	}
	return out, nil
}
