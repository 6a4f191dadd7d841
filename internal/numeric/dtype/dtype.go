// Package dtype reads the numbers in files of tensors. Types have the names that safetensors gives them.
package dtype

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/x448/float16"
)

// Of returns the size in bytes of a value of the type dtype, and a function that decodes one value. The size is 0 for an unknown type.
func Of(dtype string) (width int, decode func(b []byte) float32) {
	le := binary.LittleEndian
	switch dtype {
	case "F64":
		return 8, func(b []byte) float32 { return float32(math.Float64frombits(le.Uint64(b))) }
	case "F32":
		return 4, func(b []byte) float32 { return math.Float32frombits(le.Uint32(b)) }
	case "F16":
		return 2, func(b []byte) float32 { return float16.Frombits(le.Uint16(b)).Float32() }
	case "BF16":
		return 2, func(b []byte) float32 { return math.Float32frombits(uint32(le.Uint16(b)) << 16) }
	case "I64":
		return 8, func(b []byte) float32 { return float32(int64(le.Uint64(b))) }
	case "U64":
		return 8, func(b []byte) float32 { return float32(le.Uint64(b)) }
	case "I32":
		return 4, func(b []byte) float32 { return float32(int32(le.Uint32(b))) }
	case "U32":
		return 4, func(b []byte) float32 { return float32(le.Uint32(b)) }
	case "I16":
		return 2, func(b []byte) float32 { return float32(int16(le.Uint16(b))) }
	case "U16":
		return 2, func(b []byte) float32 { return float32(le.Uint16(b)) }
	case "I8":
		return 1, func(b []byte) float32 { return float32(int8(b[0])) }
	case "U8", "BOOL":
		return 1, func(b []byte) float32 { return float32(b[0]) }
	}
	return 0, nil
}

// Bytes views x as bytes, without a copy. All processors that metrix runs on are little-endian, like the files.
func Bytes(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}
