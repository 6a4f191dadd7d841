package dataset

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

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
