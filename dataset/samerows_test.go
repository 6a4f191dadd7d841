package dataset

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/testenv"
)

// plainRow is a row of a dataset in no format.
type plainRow struct {
	Image hubImage `parquet:"image" json:"-"`
	Label string   `parquet:"label" json:"label,omitempty"`
	Split string   `parquet:"split" json:"split,omitempty"`
	Tags  []string `parquet:"tags,list" json:"tags"`
	Maker struct {
		Brand string `parquet:"brand" json:"brand"`
	} `parquet:"maker" json:"maker"`
}

func (r plainRow) tagsText() string { return fmt.Sprintf("[%q, %q]", r.Tags[0], r.Tags[1]) }

// splitMixes has the splits of some datasets. ? marks one without labels, ! one whose labels are all "unknown", and - is no split.
var splitMixes = []string{
	"-", "- -?", "train", "test", "train test", "train val", "train val test -?", "train test?", "train val test?", "train val? test", "train test!",
	"train query gallery", "train val query gallery test", "train query? gallery?", "train test query", "train test dev", "train -?",
	"test -?", "train train? test", "train train?", "train test test?",
	"train query", "val test", "query gallery", "train dev",
}

func plainRows(r *random.Rand, mix string) (all []plainRow) {
	for split := range strings.FieldsSeq(mix) {
		for i := range 4 + r.IntN(3) {
			name := fmt.Sprintf("%03d.ppm", len(all))
			row := plainRow{Image: hubImage{[]byte(tinyImage(name)), name}, Split: strings.Trim(split, "-?!"), Tags: []string{"réd", name}}
			row.Maker.Brand = fmt.Sprint("brand ", r.IntN(3))
			switch split[len(split)-1] {
			case '?':
			case '!':
				row.Label = "unknown"
			default:
				row.Label = fmt.Sprint("class", 2*r.IntN(2)+i%2)
			}
			all = append(all, row)
		}
	}
	return all
}

// writePlainRows writes rows in a format, in a random order and in a random number of shards.
func writePlainRows(t *testing.T, r *random.Rand, format string, all []plainRow) string {
	dir := filepath.Join(t.TempDir(), "shop")
	table := [][]string{{"path", "label", "split", "tags", "maker.brand"}}
	objects := ""
	shuffled := pick(all, r.Perm(len(all)))
	for k, some := range slices.Collect(slices.Chunk(shuffled, len(all)/(2+r.IntN(2)))) {
		samples := fileMap{}
		for _, row := range some {
			name, object := row.Image.Path, usertext.JSON(row)
			file := path.Join(cmp.Or(path.Join(row.Split, row.Label), "unlabelled"), name)
			if format != "parquet" && format != "tar" {
				put(t, dir, file, string(row.Image.Bytes))
			}
			table = append(table, []string{file, row.Label, row.Split, row.tagsText(), row.Maker.Brand})
			objects += fmt.Sprintf("{\"path\": %q, %s\n", file, object[1:])
			samples[name] = string(row.Image.Bytes)
			samples[strings.TrimSuffix(name, "ppm")+"json"] = object
		}
		switch file := filepath.Join(dir, fmt.Sprintf("%05d.%s", k, format)); format {
		case "parquet":
			writeParquet(t, file, some)
		case "tar":
			writeTar(t, file, samples)
			writeTar(t, filepath.Join(dir, "00099.tar"), nil)
		}
	}
	switch format {
	case "csv":
		text, err := usertext.CSV(table)
		require.NoError(t, err)
		return put(t, dir, "rows.csv", string(text))
	case "jsonl":
		return put(t, dir, "rows.jsonl", objects)
	}
	return dir
}

// rolesIn returns the role and the label of each image that a run uses, or nil if the dataset is refused.
func rolesIn(data string) map[string]string {
	set, err := Open(data, LayoutAuto)
	if err != nil {
		return nil
	}
	defer set.Close()
	if set.CheckDraw() != nil {
		return nil
	}
	with, found := set.WithUnlabelled(), map[string]string{}
	for _, row := range everyImage(with.Train, with.Test) {
		found[path.Base(row.image().Path)] = fmt.Sprint(set.Halved, " ", with.Part(row.split, row.index), " ", row.label())
	}
	return found
}

func TestTheSameRowsAreTheSameDataset(t *testing.T) {
	testenv.Long(t)
	store := buckettest.Folder(t)
	for seed, mix := range splitMixes {
		t.Run(mix, func(t *testing.T) {
			r := random.Of(uint64(seed), random.Test)
			all := plainRows(r, mix)
			wantRoles := rolesIn(writePlainRows(t, r, "folder", all))
			require.Equal(t, seed >= len(splitMixes)-4, wantRoles == nil, "only the last four are refused")
			wantRows := map[string]string{}
			for _, row := range all {
				cells := map[string]string{"tags": row.tagsText(), "maker.brand": row.Maker.Brand}
				wantRows[row.Image.Path] = fmt.Sprint(strings.TrimPrefix(row.Label, "unknown"), " ", row.Image.Bytes[len(row.Image.Bytes)-12:], cells)
			}
			for _, format := range []string{"folder", "csv", "jsonl", "parquet", "tar"} {
				source := writePlainRows(t, r, format, all)
				packed := source
				if format == "parquet" || format == "tar" {
					packed = fmt.Sprint(store, "/", format, seed)
					uploadFolder(t, source, packed)
				}
				for _, data := range []string{source, packOfPath(t, PackOptions{Encoded: true}, packed)} {
					require.Equal(t, wantRoles, rolesIn(data), "%s as %s", format, data)
					if format != "folder" {
						got, _ := foundRows(t, data)
						require.Equal(t, wantRows, got, "%s as %s", format, data)
					}
				}
			}
		})
	}
}

func TestShardsShareOneSchema(t *testing.T) {
	for _, c := range []struct{ first, second, classes, says string }{
		{`{"label": null}`, `{"label": "%d"}`, "0 1", ""},
		{`{"product_id": "p%d"}`, `{"label": "%d", "product_id": "x"}`, "0 1", "no label, unlike the others, such as 000.tar"},
		{`{"class": "c%d"}`, `{"label": "%d"}`, "0 1 c0 c1", "the label is class in 000.tar, and label in 001.tar"},
	} {
		dir := t.TempDir()
		for k, object := range []string{c.first, c.second} {
			files := fileMap{}
			for i := range 102 {
				files[fmt.Sprint(i, ".ppm")] = tinyImage(fmt.Sprint(i))
				files[fmt.Sprint(i, ".json")] = strings.ReplaceAll(object, "%d", fmt.Sprint(i%2))
			}
			writeTar(t, filepath.Join(dir, fmt.Sprintf("%03d.tar", k)), files)
		}
		require.True(t, mergesLikeTheReference(t, dir, false))
		pack := opened(t, OpenPack, partsOfPath(t, PackOptions{Encoded: true}, dir))
		require.Equal(t, strings.Fields(c.classes), pack.Pool().Classes)
		require.Contains(t, pack.LeftOut(), c.says)
		require.Contains(t, pack.LeftOut(), "102 images are identical to another")
	}
}

func TestAShardWithoutClassNamesGetsThoseOfTheOthers(t *testing.T) {
	type numberedRow struct {
		Image hubImage `parquet:"image"`
		Breed int64    `parquet:"breed"`
		Path  string   `parquet:"path"`
	}
	dir := t.TempDir()
	two := []numberedRow{{hubImage{[]byte(tinyImage("a")), "a.ppm"}, 0, "dbfs:/a"}, {hubImage{[]byte(tinyImage("b")), "b.ppm"}, 1, "dbfs:/b"}}
	writeParquet(t, filepath.Join(dir, "000.parquet"), two)
	writeParquet(t, filepath.Join(dir, "001.parquet"), two, parquet.KeyValueMetadata("huggingface", `{"info": {"features": {"breed": {"names": ["cat", "dog"]}}}}`))
	set := opened(t, Reading{}.OpenImages, dir)
	require.Equal(t, []string{"cat", "dog"}, set.Pool().Classes)
	require.Equal(t, map[string]string{"path": "dbfs:/a"}, set.Train.Columns(0))
	require.Contains(t, set.LeftOut(), "such as 000.parquet")
	require.True(t, mergesLikeTheReference(t, dir, false))
}

func TestTheDataOfAnIcebergTableIsRefusedEverywhere(t *testing.T) {
	dir, store := t.TempDir(), buckettest.Folder(t)
	writeParquet(t, filepath.Join(dir, "data", "0.parquet"), plainRows(random.Of(1, random.Test), "-"))
	put(t, dir, "metadata/v1.metadata.json", "{}")
	uploadFolder(t, dir, store)
	for _, table := range []string{dir, store} {
		_, err := Reading{}.Pack(t.Context(), t.TempDir(), []string{table + "/data"}, PackOptions{Encoded: true})
		require.ErrorContains(t, err, table+" is an Iceberg table")
	}
}
