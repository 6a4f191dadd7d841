package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A file is replaced as a whole, or stays what it was, with nothing beside it; errors name the file that was asked for.
func TestWriteIsWhole(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	require.NoError(t, WriteFile(path, []byte("old")))
	full := errors.New("full")
	require.ErrorIs(t, Write(path, func(f *os.File) error {
		require.Equal(t, ".tmp", filepath.Ext(f.Name()), "which workers do not bring to the object store")
		_, err := f.WriteString("ne")
		return errors.Join(err, full)
	}), full)
	f, size, err := Open(path)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	require.Equal(t, int64(3), size)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1)

	require.EqualError(t, WriteFile(dir+"/no/file", nil), "open "+dir+"/no/file: no such file or directory")
	_, _, err = Open(dir)
	require.ErrorIs(t, err, errNotPlain)
	require.NoError(t, WriteFile(os.DevNull, []byte("new")))
	_, _, err = Open(os.DevNull)
	require.ErrorIs(t, err, errNotPlain, "it is a device still")
}

// Names from other systems are written as text and found again; a file whose name looks like such text comes first.
func TestNamesThatAreNotText(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"M\xfcnchen \xff.jpg": "M%FCnchen %FF.jpg", "Zürich.jpg": "Zürich.jpg", "caf%C3%A9.jpg": "caf%C3%A9.jpg", "50%.jpg": "50%.jpg"} {
		require.Equal(t, text, Text(name))
		file := filepath.Join(dir, name)
		require.Equal(t, filepath.Join(dir, text), Find(filepath.Join(dir, text)), "none is there")
		require.NoError(t, os.WriteFile(file, nil, 0o644))
		require.Equal(t, file, Find(filepath.Join(dir, text)))
	}
	require.Equal(t, dir+"/M%FCnchen.jpg", Find(dir+"/M%FCnchen.jpg"), "no file has this name")
}
