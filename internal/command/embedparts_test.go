package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/indexer"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// shop is a model and 100 images, which make four parts.
type shop struct{ network, images string }

func newShop(t *testing.T) shop {
	t.Helper()
	s := shop{images: filepath.Join(t.TempDir(), "images")}
	s.network, _ = savedNetwork(t)
	for i := range 100 {
		folder := filepath.Join(s.images, []string{"train", "test"}[i%2], fmt.Sprint("c", i%20))
		require.NoError(t, os.MkdirAll(folder, 0o777))
		pixels := bytes.Repeat([]byte{byte(2 * i), 100, byte(255 - i), 7}, 48)
		require.NoError(t, os.WriteFile(filepath.Join(folder, fmt.Sprint(i, ".ppm")), append([]byte("P6 8 8 255\n"), pixels...), 0o666))
	}
	return s
}

func (s shop) embed(out string, flags ...string) (string, error) {
	said, _, _, err := execute(NewMetrix(), append([]string{"embed", s.network, s.images, "--out", out}, flags...)...)
	return said, err
}

// asTask makes the next commands a task of an Indexed Job with two pods, or with "" a command of its own.
func asTask(t *testing.T, rank string) {
	t.Setenv("JOB_COMPLETION_INDEX", rank)
	t.Setenv("PET_NNODES", "2")
}

// untilPart is a context that ends once so many parts are in a folder.
type untilPart struct {
	context.Context
	folder string
	parts  int
}

func (c untilPart) Err() error {
	written, _ := filepath.Glob(filepath.Join(c.folder, "part-*"))
	if len(written) >= c.parts {
		return context.Canceled
	}
	return nil
}

func (c untilPart) Done() <-chan struct{} {
	if c.Err() == nil {
		return nil
	}
	done := make(chan struct{})
	close(done)
	return done
}

// stopped runs task 1 of 2 until it has written its share.
func (s shop) stopped(t *testing.T, out, folder string) {
	t.Helper()
	cmd := newEmbed()
	cmd.SetErr(io.Discard)
	e, err := (&encoding{engine: "auto", threads: 1}).open(t.Context(), cmd, s.network, nil)
	require.NoError(t, err)
	defer e.Close()
	target, err := vectors.OpenTarget(t.Context(), out, parts.Task{Rank: 1, Count: 2})
	require.NoError(t, err)
	defer target.Close()
	ctx, show := untilPart{t.Context(), folder, 2}, &counter{view: printerTo(io.Discard)}
	pieces, err := indexer.OpenPieces(t.Context(), s.images, dataset.Reading{}, target)
	require.NoError(t, err)
	if pieces != nil {
		defer pieces.Close()
		require.ErrorIs(t, pieces.Write(ctx, e, show, target, nil), context.Canceled)
		return
	}
	cmd.SetContext(t.Context())
	source, err := new(embedOptions).openSource(cmd, s.network, s.images, nil)
	require.NoError(t, err)
	defer source.Close()
	source.Set, err = e.Deliver(source.Set)
	require.NoError(t, err)
	err = indexer.Write(ctx, e, show, source, target, nil)
	require.ErrorIs(t, err, context.Canceled)
}

func requireSameIndex(t *testing.T, want, got string) {
	t.Helper()
	a, err := vectors.Read(want)
	require.NoError(t, err)
	b, err := vectors.Read(got)
	require.NoError(t, err)
	b.Plan = ""
	b.Update = ""
	require.Equal(t, a, b)
}

func TestTasksShareAnIndex(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	one := filepath.Join(dir, "one.npy")
	_, err := s.embed(one)
	require.NoError(t, err)
	for name, folder := range map[string]string{"two.parquet": "two.parquet", "two.npy": "two.npy.parts"} {
		out := filepath.Join(dir, name)
		s.stopped(t, out, filepath.Join(dir, folder))
		_, _, _, err = execute(NewMetrix(), "eval", "--embeddings", out)
		require.ErrorContains(t, err, "2 of its 4 parts are missing (0, 2)")

		asTask(t, "0")
		said, err := s.embed(out)
		require.NoError(t, err)
		require.Contains(t, said, "100 vectors")
		require.Contains(t, said, "written 2 of its 4 parts")
		requireSameIndex(t, one, out)
		asTask(t, "1")
		said, err = s.embed(out)
		require.NoError(t, err)
		require.Contains(t, said, "complete already")
		asTask(t, "")
		_, err = s.embed(out)
		require.ErrorContains(t, err, "--force replaces it")
	}
	require.NoDirExists(t, filepath.Join(dir, "two.npy.parts"))

	inParts := filepath.Join(dir, "two.parquet")
	files, err := filepath.Glob(filepath.Join(s.images, "train", "*", "*"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(files[0]))
	require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(files[0]), "broken.jpg"), []byte("x"), 0o666))
	for _, out := range []string{one, inParts + "/"} {
		said, err := s.embed(out, "--update")
		require.NoError(t, err)
		require.Contains(t, said, "0 added, 0 changed, 0 moved, 1 removed")
	}
	require.DirExists(t, inParts)
	requireSameIndex(t, one, inParts)
}

func TestPartsOfChangedImagesAreRefused(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	out := filepath.Join(dir, "two.parquet")
	s.stopped(t, out, out)
	files, err := filepath.Glob(filepath.Join(s.images, "train", "*", "*"))
	require.NoError(t, err)
	other, err := os.ReadFile(files[0])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(files[40], other, 0o666))
	_, err = s.embed(out)
	require.ErrorIs(t, err, parts.ErrOther)
	for _, index := range []string{out, filepath.Join(dir, "one.npy")} {
		_, err = s.embed(index, "--force")
		require.NoError(t, err)
	}
	requireSameIndex(t, filepath.Join(dir, "one.npy"), out)
}

// The job that scans the shards ends with the job that writes the index, and both see the error.
func TestTheRemedyForOtherPartsIsGivenOnce(t *testing.T) {
	out := filepath.Join(t.TempDir(), "v.parquet")
	newShop(t).stopped(t, out, out)
	_, err := newShardedShop(t).embed(out)
	require.ErrorIs(t, err, parts.ErrOther)
	require.Equal(t, 1, strings.Count(err.Error(), "--force"), err)
}

func TestATaskWithItsOwnOutputWritesAFile(t *testing.T) {
	s := shop{images: album(t)} // it has one part, so task 0 need not wait
	s.network, _ = savedNetwork(t)
	dir := t.TempDir()
	_, err := s.embed(filepath.Join(dir, "one.npy"))
	require.NoError(t, err)
	asTask(t, "0")
	for _, name := range []string{"own.npy", "own.parquet"} {
		said, err := s.embed(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Contains(t, said, "1 image cannot be read and is left out")
		require.FileExists(t, filepath.Join(dir, name))
		requireSameIndex(t, filepath.Join(dir, "one.npy"), filepath.Join(dir, name))
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, 3)
}

func TestAPackInABucketIsReadInFewRequests(t *testing.T) {
	s, store := newShop(t), buckettest.StrictStore(t)
	t.Setenv("METRIX_CACHE", "0")
	var reads atomic.Int64
	store.Delay(func(r *http.Request) time.Duration {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, ".pack") {
			reads.Add(1)
		}
		return 0
	})
	for i, flags := range [][]string{nil, {"--side", "0"}} {
		pack, file := fmt.Sprint("s3://runs/pack", i), filepath.Join(t.TempDir(), "v.parquet")
		_, _, _, err := execute(NewMetrix(), append([]string{"data", "pack", s.images, pack}, flags...)...)
		require.NoError(t, err)
		reads.Store(0)
		_, err = shop{s.network, pack}.embed(file)
		require.NoError(t, err)
		require.LessOrEqual(t, reads.Load(), int64(4))
		require.Positive(t, reads.Load())

		object := fmt.Sprint("s3://runs/v", i, ".parquet")
		_, err = shop{s.network, pack}.embed(object)
		require.NoError(t, err)
		requireSameIndex(t, file, object)
	}
}
