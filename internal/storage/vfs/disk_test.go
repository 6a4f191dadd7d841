package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANewFileGetsThePermissionsOfItsModel(t *testing.T) {
	f := OnDisk(t.TempDir())
	write(t, f, "model", "")
	require.NoError(t, os.Chmod(f.Address("model"), 0o640))
	require.NoError(t, f.Write(t.Context(), "new", "model", func(*os.File) error { return nil }))
	info, err := os.Stat(f.Address("new"))
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o640), info.Mode())
}

// The folder may be on a share that is away. Making it would hide that.
func TestWriteFileMakesNoFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "away")
	require.ErrorIs(t, OnDisk(dir).WriteFile(t.Context(), "a", nil), fs.ErrNotExist)
	require.NoDirExists(t, dir)
}

func TestAddresses(t *testing.T) {
	here, err := os.Getwd()
	require.NoError(t, err)
	require.Equal(t, filepath.Join(here, "run"), Abs("./run/"))
	require.Equal(t, "s3://runs/a/", Abs("s3://runs/a/"))
	require.Empty(t, Abs(""))
	require.Equal(t, "s3://runs/a/best", Join("s3://runs/a/", "best"))
}

func TestOpenParent(t *testing.T) {
	for _, address := range []string{"link/../a.npy", "file:///runs/a.npy"} {
		f, name, err := OpenParent(t.Context(), address)
		require.NoError(t, err)
		require.Equal(t, address, f.Address(name))
		require.NoError(t, f.Close())
	}
	_, _, err := OpenParent(t.Context(), "file://a.npy")
	require.ErrorContains(t, err, "names a bucket and no file")
}
