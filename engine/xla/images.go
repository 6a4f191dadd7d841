package xla

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/model"
)

// fill adds n rows of zeros.
func fill(x engine.Input, n, size int) engine.Input {
	if x.Floats != nil {
		x.Floats = append(slices.Clip(x.Floats), make([]float32, n*size)...)
		return x
	}
	x.Pixels, x.Mirrored = append(slices.Clip(x.Pixels), make([]byte, n*size)...), append(slices.Clip(x.Mirrored), make([]bool, n)...)
	return x
}

// input brings n rows to the device. Images come as bytes and become floats there.
func (c *client) input(x engine.Input, n int, row model.Shape) (handle, error) {
	if x.Floats != nil {
		return upload(c, x.Floats)
	}
	mirrored := make([]byte, n)
	for i, m := range x.Mirrored {
		if m {
			mirrored[i] = 1
		}
	}
	pixels, err := upload(c, x.Pixels)
	if err != nil {
		return nil, err
	}
	defer c.free(pixels)
	marks, err := upload(c, mirrored)
	if err != nil {
		return nil, err
	}
	defer c.free(marks)
	return c.one(images(n, row.H, row.W, x.Levels()), pixels, marks)
}

// images is the program that makes floats of n images, as engine.Input.Write does. The levels are a table in it:
// arithmetic might round otherwise than the host's.
func images(n, height, width int, levels [3][256]float32) program {
	b := &builder{function: &function{}}
	pixels, mirrored := b.input("ui8", n*height*width*3), b.input("ui8", n)
	var table []byte
	for _, channel := range levels {
		for _, v := range channel {
			table = binary.LittleEndian.AppendUint32(table, math.Float32bits(v))
		}
	}
	x := b.channelsFirst(b.reshape(pixels, n, height, width, 3))
	marked := b.spread(b.compare("NE", mirrored, b.fill(mirrored, "0")), x, 0)
	x = b.as("i32", b.do("select", marked, b.op("reverse", "{dimensions = array<i64: 3>}", x.kind, x.dims, x), x))
	channel := b.numbering(x, 1)
	place := b.do("add", x, b.do("multiply", channel, b.fill(channel, "256")))
	floats := b.lookup(b.fill(tensor{kind: "f32", dims: []int{len(table) / 4}}, fmt.Sprintf("%q", fmt.Sprintf("0x%X", table))), place)
	return b.program(b.reshape(floats, floats.size()))
}
