package tfevents

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// appendWithin appends while no file of this process may grow past a size.
func appendWithin(t *testing.T, f *File, size uint64, events []byte) error {
	t.Helper()
	var usual syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: usual.Max}))
	defer func() { require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual)) }()
	return f.Append(events)
}

func TestEventsThatDoNotFitTakeNoRoom(t *testing.T) {
	f := New(t.TempDir())
	require.NoError(t, f.Append(Begin(1)))
	image := Image(1, "image", 3, 2, make([]byte, 2<<20))

	require.ErrorIs(t, appendWithin(t, f, 1<<20, image), syscall.EFBIG)
	require.Len(t, read(t, f.path), 2, "the file ends with its last whole event")

	require.NoError(t, f.Append(image))
	require.Len(t, read(t, f.path), 3)
}
