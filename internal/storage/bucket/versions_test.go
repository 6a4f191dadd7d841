package bucket_test

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/simstore"
)

func TestS3Conforms(t *testing.T) {
	buckettest.StrictStore(t)
	buckettest.Conform(t, bucket.StoreOf(open(t, "s3://runs")))
}

func TestSimulatedServicesConform(t *testing.T) {
	for _, service := range []simstore.Service{simstore.Amazon(), simstore.Google(), simstore.Ceph()} {
		synctest.Test(t, func(t *testing.T) {
			f, err := bucket.Open(simstore.New(service, 1).Client("test").Context(t.Context()), "sim://bucket")
			require.NoError(t, err)
			buckettest.Conform(t, bucket.StoreOf(f))
		})
	}
}

// overtakenStore replaces an object just before the first read.
type overtakenStore struct {
	bucket.Store
	replaced bool
}

const newContent = "the new content"

func (s *overtakenStore) Read(ctx context.Context, name, version string, offset, length int64) (io.ReadCloser, error) {
	if !s.replaced {
		s.replaced = true
		if err := s.Write(ctx, name, strings.NewReader(newContent), int64(len(newContent))); err != nil {
			return nil, err
		}
	}
	return s.Store.Read(ctx, name, version, offset, length)
}

// overtakenFolder returns a folder whose object "a" is replaced between the look at it and its first read.
func overtakenFolder(t *testing.T) *bucket.Folder {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	f := bucket.FolderOf(&overtakenStore{Store: bucket.OpenDir(t.TempDir())})
	require.NoError(t, f.WriteSmall(t.Context(), "a", []byte("old")))
	return f
}

func TestWholeReadsStartAgainWithTheNewVersion(t *testing.T) {
	content, err := overtakenFolder(t).ReadSmall(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, newContent, string(content))

	path := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, overtakenFolder(t).Get(t.Context(), "a", path))
	content, err = os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, newContent, string(content))
}

func TestKeepCachesContentUnderItsOwnVersion(t *testing.T) {
	f := overtakenFolder(t)
	path, err := f.Keep(t.Context(), "a")
	require.NoError(t, err)
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, newContent, string(content))

	again, err := f.Keep(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, again, path)
	copies, err := fs.Glob(os.DirFS(f.Copies()), "versions/*/a")
	require.NoError(t, err)
	require.Len(t, copies, 1)
}

func TestReaderTakesOnlyValidatedBytesOfANewVersion(t *testing.T) {
	r, err := overtakenFolder(t).NewReader(t.Context(), "a")
	require.NoError(t, err)
	defer r.Close()
	got := make([]byte, 3)
	_, err = r.ReadAt(got, 0)
	require.ErrorIs(t, err, bucket.ErrChanged)
	require.NoError(t, r.Read(got, 0, func(b []byte) bool { return string(b) == newContent[:3] }))
}
