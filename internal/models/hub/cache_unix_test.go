//go:build unix

package hub

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAGroupSharesTheCache(t *testing.T) {
	serve(t, map[string]string{"config.json": "{}"})
	defer syscall.Umask(syscall.Umask(0o002))
	mustGet(t, "config.json")
	_, err := get(t, "other.json")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, filepath.Walk(environment().cache, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode()&fs.ModeSymlink == 0 {
			assert.Equal(t, fs.FileMode(0o020), info.Mode()&0o022, path)
		}
		return err
	}))
}
