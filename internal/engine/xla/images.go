package xla

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
)

// padRows appends n rows of zeros to x, each of size values. It does not write to the caller's arrays.
func padRows(x engine.Input, n, size int) engine.Input {
	if n <= 0 {
		return x
	}
	if x.Floats != nil {
		x.Floats = append(slices.Clip(x.Floats), make([]float32, n*size)...)
		return x
	}
	x.Pixels = append(slices.Clip(x.Pixels), make([]byte, n*size)...)
	x.Mirrored = append(slices.Clip(x.Mirrored), make([]bool, n)...)
	return x
}

// flagBytes converts flags to bytes, as the program of images takes them.
func flagBytes(flags []bool) []byte {
	out := make([]byte, len(flags))
	for i, set := range flags {
		if set {
			out[i] = 1
		}
	}
	return out
}

// imagesProgram returns the program that converts n images from bytes to floats, as engine.Input.Write does. It looks the levels up in a
// table, because arithmetic on the device might round differently than on the host. levels[c][v] is the float for the byte v in
// channel c. The program takes the RGB pixels and a byte for each image that says whether to mirror it, and returns flat NCHW floats.
func imagesProgram(n, height, width int, levels [3][256]float32) program {
	b := &builder{function: &function{}}
	pixels, mirrored := b.input("ui8", n*height*width*3), b.input("ui8", n)
	var table []byte
	for _, channel := range levels {
		for _, v := range channel {
			table = binary.LittleEndian.AppendUint32(table, math.Float32bits(v))
		}
	}
	x := b.channelsFirst(b.reshape(pixels, n, height, width, 3))
	// The marked images are reversed along dimension 3, their width.
	marked := b.broadcast(b.compare("NE", mirrored, b.literal(mirrored, "0")), x, 0)
	x = b.convert("i32", b.do("select", marked, b.op("reverse", "{dimensions = array<i64: 3>}", x.dtype, x.dims, x), x))
	channel := b.iota(x, 1)
	index := b.do("add", x, b.do("multiply", channel, b.literal(channel, "256")))
	// StableHLO takes the bytes of a constant as a quoted hexadecimal string.
	allLevels := b.literal(tensor{dtype: "f32", dims: []int{len(table) / 4}}, fmt.Sprintf("%q", fmt.Sprintf("0x%X", table)))
	floats := b.indexSelect(allLevels, index)
	return b.program(b.reshape(floats, floats.size()))
}
