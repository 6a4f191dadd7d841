package checkpoint

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// metadataKey is the header's entry that is not a tensor; its contents are not read.
const metadataKey = "__metadata__"

// entry is a tensor in the header.
type entry struct {
	name string
	span
}

// decodeHeader returns the tensors of a header in the order of their data, which must fill exactly
// dataSize bytes without gap or overlap.
func decodeHeader(header []byte, dataSize int64) ([]entry, error) {
	var named map[string]json.RawMessage
	if err := json.Unmarshal(header, &named); err != nil {
		return nil, fmt.Errorf("the header is not the JSON of a safetensors file: %w", err)
	}
	delete(named, metadataKey)
	entries := make([]entry, 0, len(named))
	for name, text := range named {
		e := entry{name: name}
		if err := json.Unmarshal(text, &e.span); err != nil {
			return nil, fmt.Errorf("tensor %q: %w", name, err)
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(slices.Compare(a.Offsets[:], b.Offsets[:]), cmp.Compare(a.name, b.name))
	})
	next := int64(0)
	for _, e := range entries {
		n, err := elementCount(e.Shape)
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", e.name, err)
		}
		// width is the bytes of one value, or 0 for an unknown type.
		width, _ := dtype.Of(e.DType)
		switch end := next + n*int64(width); {
		case width == 0:
			return nil, fmt.Errorf("tensor %q has type %q, which is not read here", e.name, e.DType)
		case e.Offsets != [2]int64{next, end}:
			return nil, fmt.Errorf("tensor %q lies at bytes %d to %d; %s values of shape %v must lie at %d to %d",
				e.name, e.Offsets[0], e.Offsets[1], e.DType, e.Shape, next, end)
		case end > dataSize:
			return nil, fmt.Errorf("the file is cut off: tensor %q ends at byte %d of %d; copy it again", e.name, end, dataSize)
		default:
			next = end
		}
	}
	if next != dataSize {
		return nil, fmt.Errorf("the tensors take %d bytes; the file has %d", next, dataSize)
	}
	return entries, nil
}

// read reads the tensor's values, into dst if that has the right length. The header has been checked against the size of the file,
// so read allocates at most 4 times the bytes that the file really has.
func (e entry) read(r io.Reader, dst []float32) (Tensor, error) {
	t := Tensor{Name: e.name, Shape: make([]int, len(e.Shape))}
	for i, d := range e.Shape {
		t.Shape[i] = int(d)
	}
	width, decode := dtype.Of(e.DType)
	t.Data = dst
	if n := (e.Offsets[1] - e.Offsets[0]) / int64(width); dst == nil || int64(len(dst)) != n {
		t.Data = bulk.Make[float32](int(n))
	}
	const partLen = 4096
	buf := make([]byte, partLen*width)
	for part := range slices.Chunk(t.Data, partLen) {
		b := buf[:len(part)*width]
		if _, err := io.ReadFull(r, b); err != nil {
			return Tensor{}, explainEOF(err, fmt.Sprintf("tensor %q: the file ends inside its values", e.name))
		}
		if e.DType == "F32" { // Save writes F32, as do nearly all other writers.
			copy(dtype.Bytes(part), b)
			continue
		}
		for i := range part {
			part[i] = decode(b[i*width:])
		}
	}
	return t, nil
}
