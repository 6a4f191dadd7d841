package vfs

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// A file in /proc has the size 0 and yet has content, like a file that grows once it is open.
func TestAFileThatGrowsPastTheLimitIsRefused(t *testing.T) {
	f := OnDisk("/proc/self")
	whole, err := f.ReadAll(t.Context(), "cmdline", math.MaxInt64)
	require.NoError(t, err)
	require.NotEmpty(t, whole)
	content, err := f.ReadAll(t.Context(), "cmdline", int64(len(whole)))
	require.NoError(t, err)
	require.Equal(t, whole, content)
	_, err = f.ReadAll(t.Context(), "cmdline", int64(len(whole)-1))
	require.ErrorContains(t, err, "more than expected")
}
