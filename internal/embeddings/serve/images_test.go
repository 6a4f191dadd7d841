package serve

import (
	"archive/zip"
	"bytes"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
)

func TestAnEarlierIndexKeepsTheImagesOfAZipWithAmbiguousNames(t *testing.T) {
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	for _, name := range []string{"\x95\\x\\1.png", "cat\\2.png"} {
		member, err := w.Create(name)
		require.NoError(t, err)
		require.NoError(t, png.Encode(member, image.NewGray(image.Rect(0, 0, 3, 2))))
	}
	require.NoError(t, w.Close())
	file := filepath.Join(t.TempDir(), "photos.zip")
	require.NoError(t, os.WriteFile(file, packed.Bytes(), 0o644))

	table := &vectors.Table{Data: file, Root: file, Paths: []string{`%95\x/1.png`, "cat/2.png"}}
	images, err := OpenImages(table)
	require.NoError(t, err)
	defer images.Close()
	for i := range table.Paths {
		img, err := images.Image(i)
		require.NoError(t, err)
		require.Equal(t, 3, img.Rect.Dx())
	}
}
