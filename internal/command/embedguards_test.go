package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/testenv"
)

// eachKindOfIndex runs a test with the index of a new shop: as a file, in parts, and in a bucket.
func eachKindOfIndex(t *testing.T, test func(t *testing.T, s shop, index string)) {
	for _, kind := range []string{"file", "parts", "bucket"} {
		t.Run(kind, func(t *testing.T) {
			s, index := newShop(t), filepath.Join(t.TempDir(), "v.parquet")
			switch kind {
			case "parts":
				require.NoError(t, os.Mkdir(index, 0o777))
			case "bucket":
				buckettest.StrictStore(t)
				index = "s3://runs/v.npy"
			}
			_, err := s.embed(index)
			require.NoError(t, err)
			test(t, s, index)
		})
	}
}

// refuses requires that a command fails with a text, and leaves the index and its parts as they were.
func (s shop) refuses(t *testing.T, index, text string, flags ...string) {
	t.Helper()
	state := func() []any {
		set, err := vectors.Read(index)
		require.NoError(t, err)
		parts, err := filepath.Glob(filepath.Join(index, "part-*"))
		require.NoError(t, err)
		return []any{set, parts}
	}
	before := state()
	_, _, code, err := execute(NewMetrix(), append([]string{"embed", s.network, s.images, "--out", index}, flags...)...)
	require.ErrorContains(t, err, text)
	require.Equal(t, cli.ExitUsage, code)
	require.Equal(t, before, state())
}

func (s shop) leaves(t *testing.T, index string, rows int, flags ...string) {
	t.Helper()
	_, err := s.embed(index, flags...)
	require.NoError(t, err)
	require.Len(t, tableOf(t, index).Paths, rows)
}

// addJunk adds files that cannot be decoded.
func (s shop) addJunk(t *testing.T, first, end int, extension string) {
	for i := first; i < end; i++ {
		file := filepath.Join(s.images, "train", "c0", fmt.Sprint("junk", i, extension))
		require.NoError(t, os.WriteFile(file, fmt.Append(nil, "junk", i), 0o666))
	}
}

func TestARebuildRefusesAMassRemoval(t *testing.T) {
	eachKindOfIndex(t, func(t *testing.T, s shop, index string) {
		require.NoError(t, os.Rename(s.images, s.images+"2"))
		s.images += "2"
		s.leaves(t, index, 100, "--force")

		for _, folder := range []string{"test", "train/c2"} {
			require.NoError(t, os.RemoveAll(filepath.Join(s.images, folder)))
		}
		s.refuses(t, index, "55 of the 100 images", "--force")
		s.refuses(t, index, "give --update --force", "--force", "--skip-broken")
		s.leaves(t, index, 45, "--update", "--force")

		require.NoError(t, os.RemoveAll(filepath.Join(s.images, "train", "c0")))
		said, err := s.embed(index, "--force")
		require.NoError(t, err)
		require.Contains(t, said, "5 fewer than the index had before")
	})
}

// One of several tasks reads the old rows only when all parts are written.
func TestATaskRefusesAMassRemoval(t *testing.T) {
	testenv.Long(t)
	s, index := newShop(t), filepath.Join(t.TempDir(), "v.parquet")
	require.NoError(t, os.Mkdir(index, 0o777))
	s.leaves(t, index, 100)
	s.images = filepath.Join(s.images, "train", "c0")
	asTask(t, "0")
	s.refuses(t, index, "95 of the 100 images", "--force")
	s.leaves(t, index, 5, "--update", "--force")
}

func TestManyUnreadableImagesFailAnIndex(t *testing.T) {
	eachKindOfIndex(t, func(t *testing.T, s shop, index string) {
		s.addJunk(t, 0, 6, ".png")
		s.addJunk(t, 6, 11, ".HEIC")
		s.leaves(t, index, 100, "--update") // 11 of 111 are less than a tenth.

		s.addJunk(t, 11, 12, ".png")
		for _, flags := range []string{"--update", "--force", "--update --force"} {
			s.refuses(t, index, "12 of 112 images cannot be read", strings.Fields(flags)...)
		}
		fresh := strings.Replace(index, "/v.", "/fresh.", 1)
		_, err := s.embed(fresh)
		require.ErrorContains(t, err, "--skip-broken")
		_, err = vectors.Read(fresh)
		require.Error(t, err)
		s.leaves(t, fresh, 100, "--skip-broken")
		s.leaves(t, index, 100, "--update", "--skip-broken")

		pixel := []byte("P6 1 1 255\nabc")
		require.NoError(t, os.WriteFile(filepath.Join(s.images, "train", "c0", "junk6.ppm"), pixel, 0o666))
		s.leaves(t, index, 101, "--update") // A converted file is not missing.
	})
}

func TestTenUnreadableImagesAreSkippedInAnyDataset(t *testing.T) {
	s, index := newShop(t), filepath.Join(t.TempDir(), "v.npy")
	require.NoError(t, os.RemoveAll(filepath.Join(s.images, "test")))
	s.addJunk(t, 0, 10, ".png")
	s.leaves(t, index, 50)
	s.addJunk(t, 10, 11, ".png")
	s.refuses(t, index, "11 of 61 images cannot be read", "--update")
}

func TestManyUnreadableImagesFailAnIndexOfShards(t *testing.T) {
	s, index := newShardedShop(t), filepath.Join(t.TempDir(), "v.parquet")
	shard := filepath.Join(s.images, "000.tar")
	data, err := os.ReadFile(shard)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(shard, []byte(strings.ReplaceAll(string(data), "P6 8 8", "P6 9 9")), 0o666))
	require.NoError(t, os.Mkdir(index, 0o777))
	_, err = s.embed(index)
	require.ErrorContains(t, err, "51 of 200 images cannot be read")
	said, err := s.embed(index, "--skip-broken")
	require.NoError(t, err)
	require.Contains(t, said, "149 vectors")
	require.Contains(t, said, "embedded 0 of the 4 shards")
}
