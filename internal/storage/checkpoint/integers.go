package checkpoint

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// ReadIntegers reads a tensor of a safetensors file as exact integers. The other readers convert to float32, which cannot tell
// integers apart from 2^24 on.
func ReadIntegers(path, name string) ([]int64, error) {
	f, size, err := disk.Open(path)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %s %w", path, asPredicate(err))
	}
	defer f.Close() //nolint:errcheck // nothing was written
	out, err := readIntegers(bufio.NewReaderSize(f, 1<<20), size, name)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %s: %w", path, err)
	}
	return out, nil
}

func readIntegers(r io.Reader, size int64, name string) ([]int64, error) {
	entries, err := readHeader(r, size)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(entries, func(e entry) bool { return e.name == name })
	if at < 0 {
		return nil, fmt.Errorf("there is no tensor %q", name)
	}
	e := entries[at]
	width, decode := dtype.Of(e.DType)
	raw := make([]byte, max(width, 8))
	out := make([]int64, (e.Offsets[1]-e.Offsets[0])/int64(width))
	// r stands at the end of the header, from which the offsets count. The tensors before this one are skipped.
	_, err = io.CopyN(io.Discard, r, e.Offsets[0])
	for i := range out {
		if err == nil {
			_, err = io.ReadFull(r, raw[:width])
		}
		if err != nil {
			return nil, fmt.Errorf("tensor %q: the file ends inside its values", name)
		}
		out[i], err = e.integerOf(raw, decode, i)
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// integerOf converts value i of the tensor. raw has its bytes, padded with zeros to 8, and decode converts them to float32.
func (e entry) integerOf(raw []byte, decode func([]byte) float32, i int) (int64, error) {
	bits := binary.LittleEndian.Uint64(raw)
	var v float64
	// Integer types of 32 and 64 bits are taken from their bits, since float32 would round them. All other values are checked below.
	switch {
	case e.DType == "I32":
		return int64(int32(bits)), nil
	case e.DType == "I64" || e.DType == "U32" || e.DType == "U64" && bits <= math.MaxInt64:
		return int64(bits), nil
	case e.DType == "U64":
		v = float64(bits)
	case e.DType == "F64":
		v = math.Float64frombits(bits)
	default:
		v = float64(decode(raw))
	}
	if v != math.Trunc(v) { // This also catches NaN.
		return 0, fmt.Errorf("%q has the value %v at place %d; it must have whole numbers", e.name, v, i)
	}
	if limit := exactLimit(e.DType); math.Abs(v) >= limit {
		return 0, fmt.Errorf("%q has the value %.0f at place %d; %s cannot tell whole numbers from %.0f on apart: write them as I64", e.name, v, i, e.DType, limit)
	}
	return int64(v), nil
}

// exactLimit returns the magnitude from which a data type can no longer tell neighbouring integers apart.
func exactLimit(dtype string) float64 {
	switch dtype {
	case "F16":
		return 1 << 11
	case "BF16":
		return 1 << 8
	case "F64", "U64":
		return 1 << 53
	}
	return 1 << 24
}
