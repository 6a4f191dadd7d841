package disk

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// On SMB, a rename over a file that a reader has open deletes that file and fails.
func TestReplacingAFileThatIsOpenOnSMB(t *testing.T) {
	from, to := filepath.Join(t.TempDir(), "new"), filepath.Join(t.TempDir(), "result")
	require.NoError(t, os.WriteFile(from, []byte("new"), 0o644))
	require.NoError(t, os.WriteFile(to, []byte("old"), 0o644))
	renames := 0
	onSMB := func(from, to string) error {
		renames++
		if renames > 2 {
			return os.Rename(from, to)
		}
		_ = os.Remove(to)
		return fs.ErrNotExist
	}
	require.NoError(t, replace(onSMB, from, to))
	content, err := os.ReadFile(to)
	require.NoError(t, err)
	require.Equal(t, "new", string(content))

	renames = 0
	require.ErrorIs(t, replace(onSMB, from, to), fs.ErrNotExist)
	require.Equal(t, 1, renames, "a source that is gone is not waited for")
}
