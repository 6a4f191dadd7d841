package dataset

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
)

// packInParts packs as one task does a large dataset.
func packInParts(ctx context.Context, r Reading, dir, source string, opt PackOptions) error {
	_, err := r.pack(ctx, dir, []string{source}, opt, true)
	return err
}

func partsOfPath(t *testing.T, opt PackOptions, source string) string {
	dir := filepath.Join(t.TempDir(), "pack")
	require.NoError(t, packInParts(t.Context(), Reading{}, dir, source, opt))
	return dir
}

func uploadFolder(t *testing.T, dir, address string) {
	folder, err := bucket.Open(t.Context(), address)
	require.NoError(t, err)
	defer folder.Close()
	for name, content := range filesIn(t, dir) {
		require.NoError(t, folder.WriteSmall(t.Context(), name, []byte(content)))
	}
}

// sixShards has 180 images of ten classes.
func sixShards(t *testing.T) string {
	dir := t.TempDir()
	for shard := range 6 {
		files := fileMap{}
		for i := 30 * shard; i < 30*shard+30; i++ {
			files[fmt.Sprintf("%03d.ppm", i)] = tinyImage(fmt.Sprint(i))
			files[fmt.Sprintf("%03d.cls", i)] = fmt.Sprint(i % 10)
			files[fmt.Sprintf("%03d.kind", i)] = fmt.Sprint(i % 4)
		}
		writeTar(t, filepath.Join(dir, fmt.Sprintf("%03d.tar", shard)), files)
	}
	return dir
}

// The downloads were written by pyarrow, datasets, webdataset and others, in all the layouts that shards can have.
func TestPartsOfShardsHaveTheRowsOfOneMachine(t *testing.T) {
	dir := downloads(t)
	sources, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
	tested := 0
	for _, source := range sources {
		shards, _ := Reading{}.findShards(t.Context(), source)
		want, err := Open(source, LayoutAuto)
		if err != nil {
			continue
		}
		if shards != nil {
			tested++
			got := opened(t, OpenPack, partsOfPath(t, PackOptions{Encoded: true}, source))
			require.Equal(t, sequence(t, want), sequence(t, got), source)
			require.Equal(t, want.Train.Images, got.Train.Images, source)
			require.Equal(t, []any{want.Name, want.Digest(), want.Layout, want.Corrections(), want.Test.Classes},
				[]any{got.Name, got.Digest(), got.packedLayout, got.Corrections(), got.Test.Classes}, source)
		}
		require.NoError(t, want.Close())
	}
	require.GreaterOrEqual(t, tested, 5)
}

func TestTasksWriteThePackOfOneTask(t *testing.T) {
	source := sixShards(t)
	for _, opt := range []PackOptions{{Encoded: true}, {Delivery: Delivery{Store: 1}}} {
		alone, shared := partsOfPath(t, opt, source), filepath.Join(t.TempDir(), "pack")
		var tasks errgroup.Group
		for task := range 3 {
			opt.Task, opt.Tasks = task, 3
			own := opt
			tasks.Go(func() error {
				_, err := Reading{}.Pack(t.Context(), shared, []string{source}, own)
				return err
			})
		}
		require.NoError(t, tasks.Wait())
		require.Equal(t, filesIn(t, alone), filesIn(t, shared))
		files, err := opened(t, Reading{}.Open, source).With(opt.Delivery)
		require.NoError(t, err)
		requireSameDelivery(t, files, opened(t, OpenPack, shared))
	}
}

func TestShardsInABucketBecomeAPackThere(t *testing.T) {
	address := buckettest.Folder(t)
	for name, source := range map[string]string{"tar": sixShards(t), "parquet": writeParquetSamples(t, t.TempDir(), randomSamples(random.Of(1, random.Test)))} {
		shards, pack := address+"/"+name, address+"/"+name+"-pack"
		uploadFolder(t, source, shards)
		_, err := Open(shards, LayoutAuto)
		require.ErrorContains(t, err, "`metrix data pack "+shards+" PACK`")
		_, err = Reading{}.Pack(t.Context(), pack, []string{shards}, PackOptions{Encoded: true})
		require.NoError(t, err)
		packed, err := OpenPack(pack)
		require.NoError(t, err)
		packed.Train.Ahead(func() []int { return span(len(packed.Train.Images)) })
		requireSameDelivery(t, opened(t, Reading{}.Open, source), packed)
		require.NoError(t, packed.Close())

		want, _ := foundRows(t, source)
		for range 2 {
			copied := opened(t, func(string) (*Set, error) { return OpenImages(shards, LayoutAuto) })
			got, _ := foundRows(t, copied.Root)
			require.Equal(t, want, got)
		}
	}
	t.Setenv("METRIX_CACHE", "0")
	_, err := OpenImages(address+"/tar", LayoutAuto)
	require.ErrorContains(t, err, "METRIX_CACHE")
}

// interrupt packs until some parts are finished.
func interrupt(t *testing.T, dir, source string, opt PackOptions) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = progress.With(ctx, func(s progress.Status) {
		if s.What == "parts packed" && s.Finished() {
			cancel()
		}
	})
	require.ErrorIs(t, packInParts(ctx, Reading{}, dir, source, opt), context.Canceled)
	for _, part := range []string{"00001", "00002"} {
		files, _ := filepath.Glob(filepath.Join(dir, "part-"+part+"-*"))
		require.NoError(t, os.Remove(files[0]))
	}
}

func TestUnfinishedPackIsRefusedAndThenContinued(t *testing.T) {
	source := sixShards(t)
	for count, opt := range map[int]PackOptions{6: {Encoded: true}, 3: {}} {
		dir := filepath.Join(t.TempDir(), "pack")
		interrupt(t, dir, source, opt)
		_, err := Open(dir, LayoutAuto)
		require.ErrorContains(t, err, fmt.Sprintf("2 of its %d parts are missing (1-2)", count))

		var notes string
		opt.Note = func(text string) { notes += text }
		_, err = Reading{}.Pack(t.Context(), dir, []string{source}, opt)
		require.NoError(t, err)
		require.Contains(t, notes, fmt.Sprintf("written 2 of %d parts", count))
		require.Equal(t, training(t, source), training(t, dir))

		_, err = Reading{Label: "kind"}.Pack(t.Context(), dir, []string{source}, opt)
		require.ErrorContains(t, err, "remove it or give another folder")

		first, _ := filepath.Glob(filepath.Join(dir, "part-00000-*"))
		require.NoError(t, os.Truncate(first[0], 10))
		_, err = Open(dir, LayoutAuto)
		require.ErrorContains(t, err, "too few for its images")
		require.NoError(t, os.Remove(first[0]))
		_, err = Open(dir, LayoutAuto)
		require.ErrorContains(t, err, "parts are missing (0)")
	}
}

func TestPartsOfChangedDataAreNotMixedIn(t *testing.T) {
	for _, opt := range []PackOptions{{Encoded: true}, {}} {
		source, dir := sixShards(t), filepath.Join(t.TempDir(), "pack")
		interrupt(t, dir, source, opt)
		shard := filepath.Join(source, "000.tar")
		put(t, "", shard, strings.Replace(filesIn(t, source)["000.tar"], tinyImage("0"), tinyImage("other"), 1))
		require.NoError(t, os.Chtimes(shard, time.Time{}, time.Unix(1, 0))) // The clock of a file system can be coarse.
		require.ErrorContains(t, packInParts(t.Context(), Reading{}, dir, source, opt), "data that has changed")
	}
}

func TestCorruptImageInAShardIsNamedOrSkipped(t *testing.T) {
	source, dir := sixShards(t), filepath.Join(t.TempDir(), "pack")
	writeTar(t, filepath.Join(source, "006.tar"), fileMap{"a.ppm": "P6 2 2 255\n", "a.cls": "only", "b.ppm": tinyImage("b"), "b.cls": "1", "b.mask.png": "corrupt"})
	err := packInParts(t.Context(), Reading{}, dir, source, PackOptions{Encoded: true})
	require.ErrorContains(t, err, filepath.Join(source, "006.tar", "a.ppm"))
	require.True(t, Unusable(err))
	require.NotContains(t, err.Error(), "either", "a mask is no row")

	var notes string
	require.NoError(t, packInParts(t.Context(), Reading{}, dir, source, PackOptions{Encoded: true, SkipBroken: true, Note: func(text string) { notes += text }}))
	require.Contains(t, notes, "written 0 of 7 parts")
	pool := opened(t, OpenPack, dir).Pool()
	require.Len(t, pool.Images, 181)
	require.Len(t, pool.Classes, 10)
}

func TestTruncatedShardIsNamed(t *testing.T) {
	source := sixShards(t)
	for _, size := range []int64{4096, 1000} { // between two members, and inside one
		require.NoError(t, os.Truncate(filepath.Join(source, "003.tar"), size))
		err := packInParts(t.Context(), Reading{}, filepath.Join(t.TempDir(), "pack"), source, PackOptions{Encoded: true})
		require.ErrorContains(t, err, "003.tar: it is truncated or damaged")
	}
}
