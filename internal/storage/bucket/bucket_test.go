package bucket_test

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

func open(t *testing.T, address string) *bucket.Folder {
	t.Helper()
	f, err := bucket.Open(t.Context(), address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	return f
}

// noise is a file of random bytes.
func noise(t *testing.T, bytes int) (path string, content []byte) {
	t.Helper()
	r, content := random.Of(1, random.Test), make([]byte, bytes)
	for i := range content {
		content[i] = byte(r.IntN(256))
	}
	path = filepath.Join(t.TempDir(), "noise")
	require.NoError(t, os.WriteFile(path, content, 0o644))
	return path, content
}

func TestFilesInAFolder(t *testing.T) {
	address := buckettest.Folder(t)
	f, ctx := open(t, address), context.Background()
	path, content := noise(t, 9<<20+17) // The file is uploaded in two parts.
	require.NoError(t, f.Put(ctx, "run/large", path))
	small := filepath.Join(t.TempDir(), "small")
	require.NoError(t, os.WriteFile(small, []byte("one"), 0o644))
	require.NoError(t, f.Put(ctx, "log", small))

	require.NoError(t, f.Probe(ctx, "run/"))
	files, err := f.List(ctx, "")
	require.NoError(t, err)
	require.Equal(t, []string{"log", "run/large"}, files)
	o, err := f.Look(ctx, "log")
	require.NoError(t, err)
	require.EqualValues(t, 3, o.Size)

	copied := filepath.Join(t.TempDir(), "new", "copy")
	require.NoError(t, open(t, address+"/run/").Get(ctx, "large", copied))
	got, err := os.ReadFile(copied)
	require.NoError(t, err)
	require.True(t, bytes.Equal(content, got))
	part := make([]byte, 1000)
	require.NoError(t, f.Range(ctx, "run/large", bucket.AnyVersion, part, 8<<20-500))
	require.Equal(t, content[8<<20-500:][:1000], part)

	require.NoError(t, f.Delete(ctx, "log", "run/large"))
	require.NoError(t, f.Delete(ctx, "log", "run/large"), "others may have deleted them")
	err = f.Get(ctx, "log", copied)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.EqualError(t, err, "cannot read "+address+"/log: it does not exist")
}

func TestAddresses(t *testing.T) {
	for _, wrong := range []string{"s3://", "runs/a", "s3://bucket/run?region=x"} {
		_, err := bucket.Open(t.Context(), wrong)
		require.ErrorContains(t, err, "write it like s3://BUCKET/FOLDER")
	}
	for _, variable := range []string{"AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL"} {
		t.Setenv(variable, "")
	}
	_, err := open(t, "s3://bucket/run").List(t.Context(), "")
	require.EqualError(t, err, "cannot list s3://bucket/run: the region of the bucket is not known; set AWS_REGION")
}

func TestCopies(t *testing.T) {
	f := open(t, buckettest.Folder(t))
	copied := filepath.Join(f.Copies(), "best", "step-00000010")
	require.Equal(t, f.Address("best/step-00000010"), f.Of(copied, f.Copies()))
	require.Equal(t, f.Address(""), f.Of(f.Copies(), f.Copies()))
	require.Equal(t, "runs/a", (*bucket.Folder)(nil).Of("runs/a", "runs"))
}

// What a reader has read stays on this machine, up to a limit, and is fetched again if it is not valid.
func TestReaderKeepsWhatItHasRead(t *testing.T) {
	address := buckettest.Folder(t)
	path, content := noise(t, 5<<20+100)
	f := open(t, address)
	require.NoError(t, f.Put(t.Context(), "pack", path))
	reader := func() *bucket.Reader {
		f, err := bucket.Open(t.Context(), address)
		require.NoError(t, err)
		r, err := f.NewReader(t.Context(), "pack")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, r.Close()) })
		return r
	}
	read := func(r *bucket.Reader, offset, length int) error {
		got := make([]byte, length)
		return r.Read(got, int64(offset), func(b []byte) bool { return bytes.Equal(content[offset:][:length], b) })
	}
	r := reader()
	r.Limit(4 << 20)
	require.EqualValues(t, len(content), r.Size())
	require.NoError(t, read(r, 1<<20-10, 20))
	require.NoError(t, read(r, 0, len(content)))
	_, err := r.ReadAt(make([]byte, 200), int64(len(content)-100))
	require.ErrorContains(t, err, "has only")

	kept := filepath.Join(f.Copies(), "pack")
	got, err := os.ReadFile(kept)
	require.NoError(t, err)
	require.True(t, bytes.Equal(content[:4<<20], got))
	require.NoError(t, os.WriteFile(kept, make([]byte, 1<<20), 0o644))
	require.NoError(t, read(reader(), 1000, 1<<20))
	require.NoError(t, f.Delete(t.Context(), "pack"))
	require.NoError(t, read(r, 1000, 1<<20), "it is here")
	require.ErrorContains(t, read(r, 4<<20, 10), "does not exist")
}

// Another try does not make a certificate valid, so the error comes at once and names the remedy.
func TestAStoreOfAnUnknownAuthority(t *testing.T) {
	buckettest.StrictStore(t)
	t.Setenv("AWS_CA_BUNDLE", "")
	err := open(t, "s3://runs/run").Probe(t.Context(), "")
	require.ErrorIs(t, err, bucket.ErrRefused)
	require.ErrorContains(t, err, "set AWS_CA_BUNDLE")
}

func TestOnlyALargeDownloadCountsAsProgress(t *testing.T) {
	f := open(t, buckettest.File(t, t.TempDir()))
	for size, advances := range map[int]bool{1000: false, 40 << 20: true} {
		path, _ := noise(t, size)
		require.NoError(t, f.Put(t.Context(), "object", path))
		before := progress.Advances()
		require.NoError(t, f.Get(t.Context(), "object", path))
		require.Equal(t, advances, progress.Advances() > before, "%d bytes", size)
	}
}
