//go:build unix

package disk

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAContentStampShowsAWriteThatRestoresTheTime(t *testing.T) {
	path, old := filepath.Join(t.TempDir(), "weights"), time.Now().Add(-time.Hour)
	stampAfter := func(content string, modified time.Time) string {
		require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
		require.NoError(t, os.Chtimes(path, modified, modified))
		stamp, err := ContentStamp(path)
		require.NoError(t, err)
		return stamp
	}
	require.Empty(t, stampAfter("a", time.Now().Add(time.Hour)))

	first := stampAfter("a", old)
	require.NotEmpty(t, first)
	again, err := ContentStamp(path)
	require.NoError(t, err)
	require.Equal(t, first, again)

	// The write is repeated until the file system's clock has ticked.
	for deadline := time.Now().Add(5 * coarsestTick); stampAfter("b", old) == first; {
		require.True(t, time.Now().Before(deadline), "the stamp stays")
	}
}
