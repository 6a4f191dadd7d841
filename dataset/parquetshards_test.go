package dataset

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/packfile"
)

// repository writes Parquet files with two classes, whose images are named after the number of their file.
func repository(t *testing.T, readme string, files ...string) string {
	dir := t.TempDir()
	put(t, dir, choice.HubReadme, readme)
	for n, file := range files {
		image := hubImage{[]byte(tinyImage(file)), fmt.Sprint(n)}
		writeParquet(t, filepath.Join(dir, file), []hubRow{{image, "a"}, {image, "b"}})
	}
	return dir
}

const twoConfigs = `---
configs:
- config_name: full
  data_files:
  - split: train
    path: full/train-*
- config_name: lowres
  data_files: lowres/**
%s---
`

func TestConfigurationsAndSplitsOfTheHub(t *testing.T) {
	const first, both = "-:a:0 -:b:0", "train:a:0 train:b:0 test:a:1 test:b:1"
	configs := []string{"lowres/train-00000-of-00001.parquet", "full/train-00000-of-00002.parquet", "full/train-00001-of-00002.parquet"}
	for name, c := range map[string]struct {
		readme           string
		files            []string
		want, note, fail string
	}{
		"no default":     {readme: fmt.Sprintf(twoConfigs, ""), files: configs, fail: "several configurations (full, lowres)"},
		"a default":      {readme: fmt.Sprintf(twoConfigs, "  default: true\n"), files: configs, want: first, note: "lowres is read"},
		"one downloaded": {readme: fmt.Sprintf(twoConfigs, ""), files: configs[:1], want: first},
		"no README":      {files: configs, fail: "more than one dataset or configuration"},
		"converted":      {files: []string{"224/train/0000.parquet", "512/train/0000.parquet"}, fail: "more than one dataset or configuration"},
		"no splits":      {files: []string{"x/0.parquet", "y/0.parquet"}, want: "-:a:0 -:a:1 -:b:0 -:b:1", note: "read as one dataset"},
		"declared splits": {
			readme: "---\r\nconfigs:\r\n- data_files:\r\n  - {split: all, path: '[ab].parquet'}\r\n  - {split: train, path: [b.parquet]}\r\n  - {split: test, path: a.parquet}\r\n---\r\n",
			files:  []string{"b.parquet", "a.parquet", "test.parquet"}, want: both, note: "1 file is left out"},
		"only a pattern": {readme: "---\nconfigs:\n- data_files: '*.parquet'\n---\n", files: []string{"train.parquet", "test.parquet"}, want: both},
		"other splits": {
			readme: "---\nconfigs:\n- data_files: [{split: day, path: a*}, {split: night, path: b*}]\n---\n",
			files:  []string{"a.parquet", "b.parquet"}, fail: `a.parquet has the split "day"`},
		"a folder":        {readme: "---\rconfigs:\r- data_dir: x\r---\r", files: []string{"x/train.parquet", "x/test.parquet", "y/test.parquet"}, want: both},
		"only names":      {readme: "---\nconfigs:\n- x\n---\n", files: []string{"train.parquet", "test.parquet"}, want: both},
		"a broken header": {readme: "---\nconfigs: [\n---\n", files: []string{"train.parquet"}, fail: "README.md cannot be read"},
		"a further split": {files: []string{"train.parquet", "test.parquet", "test_blurred.parquet"}, want: both, note: "nor tested: test_blurred"},
		"two test splits": {files: []string{"train.parquet", "test_a.parquet", "test_b.parquet"}, want: "train:a:0 train:b:0 test:a:1 test:a:2 test:b:1 test:b:2", note: "read as one"},
		"trainval":        {files: []string{"trainval.parquet", "test.parquet"}, want: both},
		"trainval too":    {files: []string{"train.parquet", "test.parquet", "train_val.parquet"}, want: both, note: "nor tested: train_val"},
		"no training":     {files: []string{"learn.parquet", "test.parquet"}, fail: "has no training split"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := repository(t, c.readme, c.files...)
			if c.fail != "" {
				set, err := Open(dir, LayoutAuto)
				if err == nil {
					err = errors.Join(set.CheckDraw(), set.Close())
				}
				require.ErrorContains(t, err, c.fail)
				return
			}
			set := opened(t, Reading{}.Open, dir)
			require.Equal(t, c.want, imagesOf(set))
			require.Contains(t, set.LeftOut(), c.note)
		})
	}
}

func TestATableBesideParquetFilesDoesNotHideThem(t *testing.T) {
	dir := repository(t, "", "data/train.parquet")
	put(t, dir, "labels.csv", "id,name\n0,a\n1,b\n")
	for _, r := range []Reading{{}, {Label: "label"}} {
		set := opened(t, r.Open, dir)
		require.Equal(t, "-:a:0 -:b:0", imagesOf(set))
		require.Equal(t, "any labels in labels.csv are not used", strings.Split(set.LeftOut(), ";")[0])
	}
}

func TestAnEmptyParquetFileWithOnlyMasksIsRefused(t *testing.T) {
	type row struct {
		Path  string   `parquet:"path"`
		Mask  hubImage `parquet:"mask"`
		Label string   `parquet:"label"`
	}
	file := filepath.Join(t.TempDir(), "train.parquet")
	writeParquet(t, file, []row{})
	_, err := Reading{}.Open(file)
	require.Error(t, err)
}

func TestHivePartitionsAreColumns(t *testing.T) {
	type row struct {
		Image []byte `parquet:"image"`
	}
	dir := t.TempDir()
	for _, folder := range []string{"label=train/split=test", "label=train/split=train", "label=test%20tube/split=train", "label=__HIVE_DEFAULT_PARTITION__/split=train"} {
		writeParquet(t, filepath.Join(dir, folder, "part-0.parquet"), []row{{[]byte(tinyImage(folder))}})
	}
	require.Equal(t, "train:test tube:image train:train:image test:train:image", imagesOf(opened(t, Reading{}.Open, dir)))
}

func TestTheImageColumnIsNamedIfThereIsDoubt(t *testing.T) {
	type masked struct {
		Mask  hubImage `parquet:"mask"`
		Photo hubImage `parquet:"photo"`
		Label int      `parquet:"label"`
	}
	type blob struct {
		Name    string `parquet:"filename"`
		Hash    []byte `parquet:"hash"`
		Content []byte `parquet:"content"`
		Label   int    `parquet:"label"`
	}
	dir := t.TempDir()
	photo, mask := hubImage{[]byte(tinyImage("photo")), "p"}, hubImage{[]byte(tinyImage("mask")), "m"}
	writeParquet(t, filepath.Join(dir, "masked.parquet"), []masked{{mask, photo, 0}, {mask, photo, 1}})
	writeParquet(t, filepath.Join(dir, "blob.parquet"), []blob{{"x/0.ppm", []byte("no image, but long"), photo.Bytes, 0}, {"x/1.ppm", nil, photo.Bytes, 1}})
	for file, note := range map[string]string{"masked.parquet": "photo is the image and not mask", "blob.parquet": "content is the image"} {
		set := opened(t, Reading{}.Open, dir, file)
		data, err := set.Test.source().read(set.Test, 0)
		require.NoError(t, err)
		require.Equal(t, photo.Bytes, data)
		require.Contains(t, set.LeftOut(), note)
	}
	writeFiles(t, dir, imagesAt("x/0.ppm", "x/1.ppm"))
	require.Equal(t, filepath.Join(dir, "x/1.ppm"), opened(t, Reading{}.Open, dir, "blob.parquet").Test.File(0), "the column could hold previews")
}

func TestRowsWithoutAnImageAreLeftOut(t *testing.T) {
	type row struct {
		Image []byte `parquet:"jpg,optional"`
		Label int    `parquet:"label"`
	}
	for version := 1; version <= 2; version++ {
		file := filepath.Join(t.TempDir(), "00000.parquet")
		writeParquet(t, file, []row{{nil, 0}, {[]byte(tinyImage("")), 1}, {nil, 2}, {[]byte(tinyImage("")), 3}}, parquet.DataPageVersion(version))
		set := opened(t, Reading{}.Open, file)
		require.Equal(t, "-:1:image -:3:image", imagesOf(set))
		require.Equal(t, "3/image", set.Test.Images[0].Path)
		require.Contains(t, set.LeftOut(), "2 rows are left out, in which the image is null")
	}
}

func TestRefusalsNameTheWayOut(t *testing.T) {
	dir := t.TempDir()
	for _, given := range []string{put(t, dir, "saved/train/data-00000-of-00001.arrow", "\xff"), filepath.Join(dir, "saved")} {
		_, err := Open(given, LayoutAuto)
		require.ErrorContains(t, err, "to_parquet")
	}
	_, err := Open(put(t, dir, "wide.csv", "path,photographer,capture_date,original_width,original_height,licence,species\n"), LayoutAuto)
	require.ErrorContains(t, err, "licence, species; name the one")
}

func TestLargeZstdPagesArePackedThroughASpool(t *testing.T) {
	var rows []hubRow
	for n := range 6 {
		padded := tinyImage(fmt.Sprint(n)) + strings.Repeat(" ", 1<<20)
		rows = append(rows, hubRow{hubImage{[]byte(padded), "x.ppm"}, fmt.Sprint(n % 4)})
	}
	for _, encoded := range []bool{true, false} {
		var packs []fileMap
		for _, codec := range []parquet.WriterOption{parquet.Compression(&parquet.Snappy), parquet.Compression(&parquet.Zstd)} {
			dir := t.TempDir()
			writeParquet(t, filepath.Join(dir, "d.parquet"), rows, codec, parquet.PageBufferSize(16<<20))
			set := opened(t, Reading{}.Open, dir, "d.parquet")
			require.Equal(t, len(packs) == 1, strings.Contains(set.LeftOut(), "use zstd with large pages"))
			var done []int
			progress := func(n, _ int) {
				spools, _ := filepath.Glob(filepath.Join(dir, ".*", "spool-*"))
				done = append(done, n*len(spools))
			}
			require.NoError(t, Pack(t.Context(), filepath.Join(dir, "pack"), set, PackOptions{Encoded: encoded, Progress: progress}))
			require.Len(t, done, len(rows))
			require.Equal(t, len(rows)*len(packs), done[len(rows)-1], "only zstd needs a spool")
			packs = append(packs, filesIn(t, filepath.Join(dir, "pack")))
			require.NoError(t, os.RemoveAll(dir))
		}
		require.Equal(t, packs[0].names(), packs[1].names())
		require.True(t, packs[0][packfile.ImagesFile] == packs[1][packfile.ImagesFile] && packs[0][packfile.AboutFile] == packs[1][packfile.AboutFile])
	}
}

func TestAPassFollowsTheRowsOfBothSplits(t *testing.T) {
	file := filepath.Join(t.TempDir(), "d.parquet")
	var rows []hubRow
	for n, label := range strings.Fields("d a c b") {
		rows = append(rows, hubRow{hubImage{[]byte(tinyImage(label)), fmt.Sprint(n)}, label})
	}
	writeParquet(t, file, rows)
	set := opened(t, Reading{}.Open, file)
	var names []string
	for _, im := range everyImage(set.Train, set.Test).inOrder() {
		names = append(names, filepath.Base(im.split.File(im.index)))
	}
	require.Equal(t, strings.Fields("0 1 2 3"), names)
}
