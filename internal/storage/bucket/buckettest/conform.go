package buckettest

import (
	"io"
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Conform tests that a store, which must be empty, keeps the contract of bucket.Store.
func Conform(t *testing.T, s bucket.Store) {
	ctx := t.Context()
	require.NoError(t, s.Write(ctx, "run/log", strings.NewReader("one two"), 3))
	require.NoError(t, s.Write(ctx, "run/log", strings.NewReader("three four"), 5))
	require.NoError(t, s.Write(ctx, "running", strings.NewReader(""), 0))
	names, err := s.List(ctx, "run/")
	require.NoError(t, err)
	require.Equal(t, []string{"run/log"}, names)
	o, err := s.Look(ctx, "run/log")
	require.NoError(t, err)
	require.EqualValues(t, 5, o.Size)
	r, err := s.Read(ctx, "run/log", o.Version, 1, 3)
	require.NoError(t, err)
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	require.NoError(t, r.Close())
	require.Equal(t, "hre", string(got))

	// A read of the old version fails once the object is replaced: by one of the same size, or by one that ends before the range.
	for _, content := range []string{"seven", ""} {
		require.NoError(t, s.Write(ctx, "run/log", strings.NewReader(content), int64(len(content))))
		_, err = s.Read(ctx, "run/log", o.Version, 1, 3)
		require.ErrorIs(t, err, bucket.ErrChanged, "after %q", content)
	}

	require.NoError(t, s.Delete(ctx, "run/log"))
	_, err = s.Read(ctx, "run/log", o.Version, 0, 1)
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = s.Look(ctx, "run/log")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = s.Read(ctx, "run/log", bucket.AnyVersion, 0, 1)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, s.Close())
}
