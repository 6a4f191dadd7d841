package codec

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/color"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/image/bmp"
)

func smallBMP(t testing.TB) []byte {
	img := image.NewRGBA(image.Rect(0, 0, 1, 1))
	img.Set(0, 0, color.RGBA{10, 20, 30, 255})
	var file bytes.Buffer
	require.NoError(t, bmp.Encode(&file, img))
	return file.Bytes()
}

func TestABMPMayCountColoursWithoutAPalette(t *testing.T) {
	for _, colours := range []uint32{0, 256, 1 << 24} {
		file := smallBMP(t)
		binary.LittleEndian.PutUint32(file[46:], colours)
		config, err := Sniff(file).Config(bytes.NewReader(file))
		require.NoError(t, err)
		require.Equal(t, 1, config.Width)
		img, err := Sniff(file).Decode(bytes.NewReader(file))
		require.NoError(t, err)
		require.Equal(t, color.RGBA{10, 20, 30, 255}, img.At(0, 0))
	}
}

func FuzzBMPHeader(f *testing.F) {
	f.Add(smallBMP(f))
	f.Add([]byte("BM"))
	f.Fuzz(func(t *testing.T, file []byte) {
		want, err := bmp.DecodeConfig(bytes.NewReader(file))
		got, _ := bmpConfig(bytes.NewReader(file))
		if err == nil {
			require.Equal(t, want, got)
		}
	})
}

// Stored runs and indexes have the pixels of this reading. From version 1.2 on, imagemeta would skip the entry and rotate the image.
func TestAnEXIFEntryOfUnknownTypeHidesTheOrientation(t *testing.T) {
	const ascii, unknown = 2, 0
	for entryType, want := range map[byte]int{ascii: 6, unknown: 1} {
		file := []byte("II*\x00\x08\x00\x00\x00\x02\x00")
		file = append(file, 0x0f, 0x01, entryType, 0, 1, 0, 0, 0, 0, 0, 0, 0) // Make
		file = append(file, 0x12, 0x01, 3, 0, 1, 0, 0, 0, 6, 0, 0, 0)         // Orientation
		file = append(file, 0, 0, 0, 0)
		require.Equal(t, want, Orientation(file))
	}
}
