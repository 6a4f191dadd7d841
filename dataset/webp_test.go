package dataset

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"image"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/codec"
)

// Pictures of 7x5 pixels and what Pillow 12.3 (libwebp) makes of them, as R, G, B, A.
var webpSamples = map[string]struct {
	file, pixels string
	size         image.Point
}{
	"lossy": {
		"UklGRmYAAABXRUJQVlA4IFoAAAAwAgCdASoHAAUAAoBCJbACdLoA1AADqUJTmADOOafyl8+e+ue9XaVsVkHciq8Rx4kTfrcNXX83+pSD+Vyb2jqL8f/g1Zfmf/LmHs8X/FDvVs/Av/Hq3i/bIAA=",
		"H+95/zTqb/+E/3z/mutw/7vqj//v/p7/+/Jh/wCyVv850HT/UbJY/4/Dcv/B0pT/zcB3//XOYP8cl2//IH1i/1t+ff+dk5j/n3hu/9OOc///qX//AERi/ylTef9oWI3/fUJ2/7Vee//VYnf/2kdd/wARhv8pKI//QQxS/3seVv+rL2n/sRRX/9scbv8=",
		image.Pt(7, 5),
	},
	"lossy with transparency": {
		"UklGRqIAAABXRUJQVlA4WAoAAAAQAAAABgAABAAAQUxQSB4AAAABNyAQSMLZn3GIiEgNZNlI283Hcizvr/MKEf0PGx9WUDggXgAAADACAJ0BKgcABQACgEIlsAJ0ugB+AAMfRmRwAOIGCCkA56F8Yt7BZWBIfo6OPkXCriCkkb6W38f8zJpzgVfsf8m+i82F+J34NWX8mf8uYu///FDvXb/+Bf+PVH6UAAA=",
		"ELSkAD3Xoyh//4hQg+FbeMDnkaD4+KjI/+h38C+8oQBHyJgoSK9VUITDZ3jAy5Og0rR+yPrBa/BIqXYAJHRJKFuJblCMjoJ4oXN1oNuFgMj/oYDwaJaiADJPYChjX3lQeElreLNWgaDcVnzI4T1X8H9x/wA2HqMoPRBWUHEfTXivLWugug5byOYWbPA=",
		image.Pt(7, 5),
	},
	"the first frame of an animation, smaller than the canvas": {
		"UklGRj4BAABXRUJQVlA4WAoAAAASAAAACwAABwAAQU5JTQYAAAAAAAAAAABBTk1GwgAAAAIAAAEAAAYAAAQAAGQAAAJBTFBIGQAAAAE3MCgREX6QZSNtNx/Lsby/zitE9D9sXAAAVlA4IIgAAABQAQCdASoHAAUAAoBCJbAABHQAAP7iH/j//wef/Q0v/fizf/6GkBeH+/jj2Melg6Vt/ocHIDNR/+lrGYP/0tY2v8ff8OvkfD+Pv+HXyXL+Pv+HXyXLxdhoYnH8f83gQh7Zy2afe/5N/2NqYPxO/Bqy//kz/lzF3///pQ712//+av+PVH6UAAAAQU5NRkgAAAAAAAAAAAALAAAHAABkAAAAVlA4IDAAAAA0AQCdASoMAAgAAABCJaAAA3AA/u921//8K1/K1/K1eN//+9gv/92C//3YL/WwAAA=",
		"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAABK3pgA/2aUogP+KUIXkXXjB6JKg+fmpyP/pePAAAAAAAAAAAAAAAAAAAAAAAAAAADG+owBJyZkoSbBXUIXEaHi6xY2gzK55yPS7ZvAAAAAAAAAAAAAAAAAAAAAAAAAAAEmqdwAldUooXotwUI6QhHigcnSg2YN+yP+gf/AAAAAAAAAAAAAAAAAAAAAAAAAAAGmXowA0UWMoZGB6UHlKbHi1V4Kg3lh/yOM/WfAAAAAAAAAAAAAAAAAAAAAAAAAAAH1w/wA1HaIoPA5VUHAdTHixLmyguxBcyOcYbvAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
		image.Pt(12, 8),
	},
}

func TestWebPHasThePixelsOfPillow(t *testing.T) {
	for name, s := range webpSamples {
		file, err := base64.StdEncoding.DecodeString(s.file)
		require.NoError(t, err)
		want, err := base64.StdEncoding.DecodeString(s.pixels)
		require.NoError(t, err)
		img, err := codec.DecodeWebP(bytes.NewReader(file))
		require.NoError(t, err, name)
		got := img.(*image.NRGBA)
		require.Equal(t, s.size, got.Rect.Size(), name)
		for i := 0; i < len(want); i += 4 {
			if want[i+3] == 0 {
				want[i], want[i+1], want[i+2] = got.Pix[i], got.Pix[i+1], got.Pix[i+2] // nobody sees them
			}
		}
		require.Equal(t, want, got.Pix, name)
		for n := range file {
			_, _ = codec.Decode(file[:n]) // does not panic
		}
	}
}

// What a run of the first release saw otherwise is known of files with wrong names, too, and of a pack of them.
func TestCorrectionsOfFilesAndTheirPack(t *testing.T) {
	dir := t.TempDir()
	file, err := base64.StdEncoding.DecodeString(webpSamples["lossy"].file)
	require.NoError(t, err)
	write(t, dir, "train/a/1.jpg", string(pngBytes(t, picture(4, 4))))
	write(t, dir, "valid/b/1.jpg", string(file))
	write(t, dir, "valid/c/1.jpg", string(file))
	write(t, dir, "test/d/1.jpg", string(pngBytes(t, picture(4, 4))))
	set, err := Open(dir, LayoutAuto)
	require.NoError(t, err)
	packed, _ := packOf(t, set, Delivery{})
	for _, s := range []*Set{set, packed} {
		held, err := s.HoldOut(0)
		require.NoError(t, err)
		require.Equal(t, []string{"split folders", "WebP"}, held.Corrections())
	}
}

// Cameras and programs write the EXIF data of a WebP file with and without the prefix that they have in JPEG files.
func TestOrientationOfWebP(t *testing.T) {
	file, err := base64.StdEncoding.DecodeString(webpSamples["lossy"].file)
	require.NoError(t, err)
	for _, prefix := range []string{"", "Exif\x00\x00"} {
		exif := prefix + "II*\x00\x08\x00\x00\x00\x01\x00\x12\x01\x03\x00\x01\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00"
		chunk := append(binary.LittleEndian.AppendUint32([]byte("EXIF"), uint32(len(exif))), exif...)
		require.Equal(t, 6, codec.Orientation(codec.WebPChunks(append(bytes.Clone(file[12:]), chunk...))))
	}
	require.Equal(t, 1, codec.Orientation(file))
}
