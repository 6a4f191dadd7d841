package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAddresses(t *testing.T) {
	here, err := os.Getwd()
	require.NoError(t, err)
	require.Equal(t, filepath.Join(here, "run"), Abs("./run/"))
	require.Equal(t, "s3://runs/a/", Abs("s3://runs/a/"))
	require.Empty(t, Abs(""))
	require.Equal(t, "run", Clean("./run/"))
	require.Equal(t, "s3://runs/a", Clean("s3://runs/a"))
	require.Equal(t, "s3://runs/a/best", Join("s3://runs/a/", "best"))
}

func TestSame(t *testing.T) {
	require.True(t, Same("s3://one/a", "s3://one/a/"))
	require.False(t, Same("s3://one/a", "s3://one/b"))
	require.True(t, Same(".", "../vfs"))
	require.False(t, Same(".", ".."))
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
