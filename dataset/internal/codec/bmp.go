package codec

import (
	"bytes"
	"encoding/binary"
	"image"
	"io"

	"golang.org/x/image/bmp"
)

func bmpConfig(r io.Reader) (image.Config, error) { return bmp.DecodeConfig(withoutAbsentPalette(r)) }

func decodeBMP(r io.Reader) (image.Image, error) { return bmp.Decode(withoutAbsentPalette(r)) }

// withoutAbsentPalette sets the number of colours to 0 in a true-colour BMP file whose pixels follow its header. Some programs state a
// number there without writing a palette, and the decoder would refuse their files.
func withoutAbsentPalette(r io.Reader) io.Reader {
	// These are the offsets of fields in the header, and the lengths of its first part and of all that is read.
	const pixelOffset, infoLength, bitsPerPixel, colours = 10, 14, 28, 46
	const fileHeaderBytes, headBytes = 14, 50
	head := make([]byte, headBytes)
	n, _ := io.ReadFull(r, head) // The decoder meets the same error.
	le := binary.LittleEndian
	hasNoPalette := le.Uint32(head[pixelOffset:]) == fileHeaderBytes+le.Uint32(head[infoLength:])
	if hasNoPalette && le.Uint16(head[bitsPerPixel:]) >= 24 {
		clear(head[colours:])
	}
	return io.MultiReader(bytes.NewReader(head[:n]), r)
}
