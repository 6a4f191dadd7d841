package dataset

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// datasetsAt writes datasets that are given by the paths of their images, and returns the folder of all.
func datasetsAt(t *testing.T, sets map[string]string) string {
	dir := t.TempDir()
	for name, paths := range sets {
		for file := range strings.FieldsSeq(paths) {
			put(t, dir, name+"/"+file+".ppm", tinyImage(name+file))
		}
	}
	return dir
}

func combined(t *testing.T, dir string, names ...string) (*Set, error) {
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	pack := filepath.Join(t.TempDir(), "pack")
	_, err := Reading{}.Pack(t.Context(), pack, names, PackOptions{Encoded: true})
	if err != nil {
		return nil, err
	}
	return opened(t, OpenPack, pack), nil
}

func TestDatasetsKeepTheirClassesAndSplits(t *testing.T) {
	dir := datasetsAt(t, map[string]string{
		"new":     "train/1/a train/2/b test/3/c",
		"checked": "train/1/a val/2/b test/3/c",
		"known":   "train/1/a train/2/b test/1/c",
		"reid":    "train/1/a query/3/b gallery/3/c",
		"x/whole": "1/a 2/b", "y/whole": "1/a 2/b",
	})
	for names, want := range map[string]string{
		"new known":       "train:new/1:1 train:new/2:1 train:known/1:2 train:known/2:2 test:new/3:1 test:known/1:2",
		"new x/whole":     "train:new/1:1 train:new/2:1 train:whole/1:2 train:whole/2:2 test:new/3:1",
		"x/whole y/whole": "halved train:x-whole/1:1 train:y-whole/1:2 test:x-whole/2:1 test:y-whole/2:2",
		"reid new":        "train:reid/1:1 train:new/1:2 train:new/2:2 query:reid/3:1 query:new/3:2 gallery:reid/3:1 gallery:new/3:2",
		"checked new":     "train:checked/1:1 train:new/1:2 train:new/2:2 val:checked/2:1 test:checked/3:1 test:new/3:2",
	} {
		set, err := combined(t, dir, strings.Fields(names)...)
		require.NoError(t, err, names)
		got := map[bool]string{true: "halved"}[set.Halved]
		for _, row := range set.rows() {
			got += fmt.Sprintf(" %s:%s:%d", set.Part(row.split, row.index), row.label(), row.image().Episode)
			require.True(t, strings.HasPrefix(row.image().Path, row.split.Dataset(row.index)+"/"))
		}
		require.Equal(t, want, strings.TrimSpace(got), names)
	}
	for names, want := range map[string]string{
		"reid known":              "give known a query and a gallery split",
		"new new":                 "give each dataset once",
		"new/train new/test":      "named like a split",
		"s/a-000.tar s/a-001.tar": "shards of one dataset",
		"new missing":             "does not exist",
	} {
		_, err := combined(t, dir, strings.Fields(names)...)
		require.ErrorContains(t, err, want, names)
	}
}

func TestCombinedPackHasEveryRowAndColumn(t *testing.T) {
	first, second := randomSamples(random.Of(1, random.Test)), randomSamples(random.Of(2, random.Test))
	for i := range second {
		second[i].name = "other-" + second[i].name
	}
	table := writeTableSamples(t, t.TempDir(), "a.csv", first)
	pack := packOfPath(t, PackOptions{}, table, writeParquetSamples(t, filepath.Join(t.TempDir(), "b"), second))
	want := map[string]string{}
	for name, rows := range map[string]map[string]string{"a": wantedRows(first, 3), "b": wantedRows(second, 1)} {
		for image, row := range rows {
			want[image] = strings.Replace(row, "class", name+"/class", 1)
		}
	}
	rows, _ := foundRows(t, pack)
	require.Equal(t, want, rows)

	supers := map[int]string{}
	pool := opened(t, OpenPack, pack).Pool()
	for i, im := range pool.Images {
		if supers[im.Super] == "" {
			supers[im.Super] = pool.Dataset(i)
		}
		require.Equal(t, supers[im.Super], pool.Dataset(i), "two datasets share a super class")
	}
}

func TestWhatMayBeSeveralDatasetsIsNamed(t *testing.T) {
	folders := datasetsAt(t, map[string]string{"a": "train/1/x train/1/y test/2/z test/2/w", "b": "train/1/x train/1/y test/2/z test/2/w"})
	require.Contains(t, opened(t, Reading{}.Open, folders).LeftOut(), fmt.Sprintf("a run would train on their test images; if they are datasets, combine them with `metrix data pack %s/a %[1]s/b PACK`", folders))

	labelled := func(key string) fileMap {
		return fileMap{"1.ppm": tinyImage(key), "1.cls": "0", "2.ppm": tinyImage(key + "2"), "2.cls": "1"}
	}
	for archives, want := range map[string]string{
		"a/000.tar a/001.tar b/000.tar":              "DIR/a DIR/b PACK",
		"campus.tar station.tar":                     "DIR/campus.tar DIR/station.tar PACK",
		"campus-000.tar campus-001.tar yard-000.tar": "put each into a folder",
		"shop-train-000.tar shop-test-000.tar":       "",
		"train/000.tar train/001.tar test/0.tar":     "",
	} {
		dir := t.TempDir()
		for name := range strings.FieldsSeq(archives) {
			writeTar(t, filepath.Join(dir, name), labelled(name))
		}
		notes := strings.ReplaceAll(opened(t, Reading{}.Open, dir).LeftOut(), dir, "DIR")
		require.Contains(t, notes, want, archives)
		require.Equal(t, want != "", strings.Contains(notes, "share 2 classes"), archives)
	}
}
