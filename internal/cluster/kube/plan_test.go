package kube

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The size of a pack decides that of the pods' disks.
func TestPackInPartsHasTheBytesOfAll(t *testing.T) {
	dir := t.TempDir()
	_, err := packBytes(t.Context(), "file://"+dir)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pack.json"), []byte(`{"Version":4,"Parts":[3,4]}`), 0o600))
	size, err := packBytes(t.Context(), "file://"+dir)
	require.NoError(t, err)
	require.EqualValues(t, 7, size)
}
