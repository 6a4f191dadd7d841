package command

import (
	"archive/tar"
	"bytes"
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

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// writeShard writes 50 samples from a number on. The image 57 is broken, and only the sample 3 has a note.
func writeShard(t *testing.T, dir string, shard, first int) {
	var file bytes.Buffer
	w := tar.NewWriter(&file)
	for i := first; i < first+50; i++ {
		pixels := string(bytes.Repeat([]byte{byte(i), byte(i >> 8), byte(255 - i), 7}, 48))
		about := fmt.Sprintf(`{"label": "c%d", "sku": %d%s}`, i%20, i, map[int]string{3: `, "note": "new"`}[i])
		for field, content := range map[string]string{"ppm": "P6 8 8 255\n" + pixels[map[int]int{57: 100}[i]:], "json": about} {
			require.NoError(t, w.WriteHeader(&tar.Header{Name: fmt.Sprintf("%03d.%s", i, field), Size: int64(len(content))}))
			_, err := w.Write([]byte(content))
			require.NoError(t, err)
		}
	}
	require.NoError(t, w.Close())
	require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%03d.tar", shard)), file.Bytes(), 0o666))
}

// newShardedShop is a model and four shards.
func newShardedShop(t *testing.T) shop {
	s := shop{images: t.TempDir()}
	s.network, _ = savedNetwork(t)
	cmd := newEmbed()
	cmd.SetErr(io.Discard)
	e, err := (&encoding{engine: "auto", threads: 1}).open(t.Context(), cmd, s.network, nil)
	require.NoError(t, err)
	defer e.Close()
	if !e.BatchInvariant {
		t.Skip("needs an engine whose embeddings do not depend on the batch, such as onednn")
	}
	for shard := range 4 {
		writeShard(t, s.images, shard, 50*shard)
	}
	return s
}

// requireIndexOfOneMachine compares an index with the index that a single task writes from the whole dataset.
func (s shop) requireIndexOfOneMachine(t *testing.T, index string) {
	t.Helper()
	asTask(t, "")
	one := filepath.Join(t.TempDir(), "one.npy")
	_, err := s.embed(one)
	require.NoError(t, err)
	requireSameIndex(t, one, index)
}

func TestTasksShareShards(t *testing.T) {
	s, out := newShardedShop(t), filepath.Join(t.TempDir(), "v.parquet")
	s.stopped(t, out, out+".shards")
	_, err := vectors.Read(out)
	require.ErrorContains(t, err, "2 of its 4 parts are missing (0, 2)")

	asTask(t, "0")
	names := filepath.Join(s.images, "classnames.txt")
	require.NoError(t, os.WriteFile(names, nil, 0o666))
	_, err = s.embed(out)
	require.ErrorIs(t, err, parts.ErrOther)
	require.NoError(t, os.Remove(names))
	said, err := s.embed(out)
	require.NoError(t, err)
	require.Contains(t, said, "embedded 2 of the 4 shards")
	require.Contains(t, said, "skipped: dataset: decode "+filepath.Join(s.images, "001.tar", "057.ppm"))
	said, err = s.embed(out)
	require.NoError(t, err)
	require.Contains(t, said, "complete already")
	require.NoDirExists(t, out+".shards")
	s.requireIndexOfOneMachine(t, out)

	writeShard(t, s.images, 3, 152)
	said, err = s.embed(out, "--update")
	require.NoError(t, err)
	require.Contains(t, said, "2 added, 0 changed, 0 moved, 2 removed")
	s.requireIndexOfOneMachine(t, out)
}

func TestShardsInABucketAreReadOnceWithoutACache(t *testing.T) {
	s, store := newShardedShop(t), buckettest.StrictStore(t)
	t.Setenv("METRIX_CACHE", "0")
	folder, err := bucket.Open(t.Context(), "s3://runs/shards")
	require.NoError(t, err)
	defer folder.Close()
	for shard := range 4 {
		name := fmt.Sprintf("%03d.tar", shard)
		require.NoError(t, folder.Put(t.Context(), name, filepath.Join(s.images, name)))
	}
	var reads atomic.Int64
	store.Delay(func(r *http.Request) time.Duration {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, ".tar") {
			reads.Add(1)
		}
		return 0
	})
	said, err := shop{s.network, "s3://runs/shards"}.embed(filepath.Join(t.TempDir(), "v.npy"))
	require.NoError(t, err)
	require.Contains(t, said, "199 vectors")
	require.EqualValues(t, 4, reads.Load())

	s.images = filepath.Join(t.TempDir(), "pack")
	_, _, _, err = execute(NewMetrix(), "data", "pack", "s3://runs/shards", s.images, "--skip-broken")
	require.NoError(t, err)
	out, rows := filepath.Join(t.TempDir(), "v.parquet"), filepath.Join(s.images, "images.records")
	require.NoError(t, os.Rename(rows, rows+".away"), "no task reads all rows of their pack")
	s.stopped(t, out, out)
	_, err = s.embed(out)
	require.NoError(t, err)
	require.NoError(t, os.Rename(rows+".away", rows))
	s.requireIndexOfOneMachine(t, out)
}
