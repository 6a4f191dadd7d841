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
