package codec

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/gif"
	"image/png"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"
)

// filesOfEachFormat returns small intact files.
func filesOfEachFormat(t *testing.T) [][]byte {
	files := [][]byte{noisyJPEG(t, 17, 9), []byte("P6 1 2 255\nabcdef")}
	img, err := Decode(files[0])
	require.NoError(t, err)
	for _, encode := range []func(io.Writer, image.Image) error{
		png.Encode, bmp.Encode,
		func(w io.Writer, img image.Image) error { return gif.Encode(w, img, nil) },
		func(w io.Writer, img image.Image) error { return tiff.Encode(w, img, nil) },
	} {
		var file bytes.Buffer
		require.NoError(t, encode(&file, img))
		files = append(files, file.Bytes())
	}
	progressive, err := os.ReadFile("../../testdata/jpeg/progressive.jpg")
	require.NoError(t, err)
	webP, err := base64.StdEncoding.DecodeString("UklGRmYAAABXRUJQVlA4IFoAAAAwAgCdASoHAAUAAoBCJbACdLoA1AADqUJTmADOOafyl8+e+ue9XaVsVkHciq8Rx4kTfrcNXX83+pSD+Vyb2jqL8f/g1Zfmf/LmHs8X/FDvVs/Av/Hq3i/bIAA=")
	require.NoError(t, err)
	return append(files, progressive, webP)
}

func TestNoFileChangesThePixelsOfAnother(t *testing.T) {
	check := func(t *testing.T, decode func([]byte) (*image.RGBA, error)) {
		for _, file := range filesOfEachFormat(t) {
			img, err := decode(file)
			require.NoError(t, err)
			want := slices.Clone(img.Pix)
			for end := 3; end < len(file); end += 1 + end/3 {
				for _, broken := range [][]byte{file[:end], slices.Concat(file[:end], make([]byte, len(file)-end))} {
					_, _ = decode(broken) // Some of these have pixels.
					img, err = decode(file)
					require.NoError(t, err)
					require.True(t, bytes.Equal(want, img.Pix), "%s after damage at byte %d", Sniff(file).Name, end)
				}
			}
		}
	}
	t.Run("go", func(t *testing.T) { check(t, Decode) })
	t.Run("turbo", func(t *testing.T) {
		turbo, scratch := turboOrSkip(t), new(Scratch)
		check(t, func(file []byte) (*image.RGBA, error) { return turbo.Decode(file, scratch) })
	})
}

func TestAJPEGFileDoesNotGetTheTablesOfAnother(t *testing.T) {
	turbo, file := turboOrSkip(t), noisyJPEG(t, 17, 9)
	const quantization, comment = "\xff\xdb", "\xff\xfe"
	require.NotNil(t, turbo.TryDecode(file, nil))
	require.Nil(t, turbo.TryDecode(bytes.Replace(file, []byte(quantization), []byte(comment), 1), nil))
}
