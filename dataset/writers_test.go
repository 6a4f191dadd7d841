package dataset

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

// fileMap holds the contents of files by their paths.
type fileMap map[string]string

func (files fileMap) names() []string { return slices.Sorted(maps.Keys(files)) }

func filesIn(t *testing.T, dir string) fileMap {
	files := fileMap{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(data)
		return err
	})
	require.NoError(t, err)
	return files
}

func writeZip(t *testing.T, file string, files fileMap) {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for _, name := range files.names() {
		member, err := archive.CreateHeader(&zip.FileHeader{Name: name})
		require.NoError(t, err)
		_, err = member.Write([]byte(files[name]))
		require.NoError(t, err)
	}
	require.NoError(t, archive.Close())
	put(t, "", file, b.String())
}

func writeFiles(t *testing.T, dir string, files fileMap) {
	for name, content := range files {
		put(t, dir, name, content)
	}
}

func writeTar(t *testing.T, file string, files fileMap) {
	var b bytes.Buffer
	archive := tar.NewWriter(&b)
	for _, name := range files.names() {
		require.NoError(t, archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(files[name])), Format: tar.FormatGNU}))
		_, err := archive.Write([]byte(files[name]))
		require.NoError(t, err)
	}
	require.NoError(t, archive.Close())
	put(t, "", file, b.String())
}

// writeArchives writes zip and tar files below dir.
func writeArchives(t *testing.T, dir string, archives map[string]fileMap) {
	for name, files := range archives {
		write := writeTar
		if filepath.Ext(name) == ".zip" {
			write = writeZip
		}
		write(t, filepath.Join(dir, name), files)
	}
}

func writeParquet[Row any](t *testing.T, file string, rows []Row, options ...parquet.WriterOption) {
	var b bytes.Buffer
	require.NoError(t, parquet.Write(&b, rows, options...))
	put(t, "", file, b.String())
}

// hubRow is a row of a Parquet file as the datasets library writes it.
type hubRow struct {
	Image hubImage `parquet:"image"`
	Label string   `parquet:"label"`
}

type hubImage struct {
	Bytes []byte `parquet:"bytes"`
	Path  string `parquet:"path"`
}

// tinyImage returns a PPM file of 2 x 2 pixels that follow from a text.
func tinyImage(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "P6 2 2 255\n" + string(sum[:12])
}

// imagesAt returns a different image for each path.
func imagesAt(paths ...string) fileMap {
	files := fileMap{}
	for _, name := range paths {
		files[name] = tinyImage(name)
	}
	return files
}

// imagesOf returns the part, class and file name of each image. The part is - in a dataset without splits.
func imagesOf(set *Set) string {
	var all []string
	for _, s := range []*Split{set.Train, set.Test} {
		for i, im := range s.Images {
			part := set.Part(s, i)
			if set.Halved {
				part = "-"
			}
			all = append(all, part+":"+s.Classes[im.Class]+":"+path.Base(im.Path))
		}
	}
	return strings.Join(all, " ")
}
