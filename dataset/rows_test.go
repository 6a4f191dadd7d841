package dataset

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/record"
	"github.com/metrixml/metrix/internal/testenv"
)

// sample is an image of a random dataset, with a size for each of its lines.
type sample struct {
	name, label, split, category string
	sizes                        []string
	corrupt                      bool
}

func (s sample) file() string {
	if s.corrupt {
		return "P6 2 2 255\n"
	}
	return tinyImage(s.name)
}

// randomSamples has four classes, and images without a label, of which one may be corrupt.
func randomSamples(r *random.Rand) []sample {
	below := func(n int) int { return int(r.Float64() * float64(n)) }
	splits := [][]string{{"", "", "", ""}, {"train", "train", "test", "test"}, {"train", "train", "val", "test"}}[below(3)]
	var all []sample
	for _, i := range r.Perm(12 + below(6)) {
		s := sample{name: fmt.Sprintf("%02d.ppm", i), split: splits[i%4], category: fmt.Sprint("=kind ", below(3)), corrupt: i == 15}
		if i < 12 {
			s.label = fmt.Sprint("class", i%4)
		}
		for size := range 1 + below(3) {
			s.sizes = append(s.sizes, fmt.Sprintf(`%d, "%d"`, 40+size, i))
		}
		all = append(all, s)
	}
	return all
}

// A sampleForm writes samples below a folder, and returns the path of the dataset. lines says how many sizes of each it can hold.
type sampleForm struct {
	write func(t *testing.T, dir string, all []sample) string
	lines int
}

func sampleForms() map[string]sampleForm {
	return map[string]sampleForm{
		"table": {func(t *testing.T, dir string, all []sample) string { return writeTableSamples(t, dir, "shop.csv", all) }, 3},
		"folder with a table": {func(t *testing.T, dir string, all []sample) string {
			return path.Dir(writeTableSamples(t, dir, "metadata.csv", all))
		}, 3},
		"parquet":    {writeParquetSamples, 1},
		"webdataset": {writeWebDatasetSamples, 1},
	}
}

func writeTableSamples(t *testing.T, dir, name string, all []sample) string {
	lines := [][]string{{"path", "label", "split", "category", "size"}}
	for _, s := range all {
		file := path.Join("photos", map[bool]string{true: "shelf", false: "studio"}[s.label == ""], s.name)
		put(t, dir, file, s.file())
		for _, size := range s.sizes {
			lines = append(lines, []string{file, s.label, s.split, s.category, size})
		}
	}
	table, err := usertext.CSV(lines)
	require.NoError(t, err)
	return put(t, dir, name, string(table))
}

func shardOf(s sample, i int) string { return fmt.Sprintf("%s-%03d", cmp.Or(s.split, "all"), i%2) }

func writeParquetSamples(t *testing.T, dir string, all []sample) string {
	type row struct {
		Image    hubImage `parquet:"image"`
		Label    string   `parquet:"label"`
		Category string   `parquet:"category"`
		Size     string   `parquet:"size"`
	}
	shards := map[string][]row{}
	for i, s := range all {
		shards[shardOf(s, i)] = append(shards[shardOf(s, i)], row{hubImage{[]byte(s.file()), s.name}, s.label, s.category, s.sizes[0]})
	}
	for name, rows := range shards {
		writeParquet(t, filepath.Join(dir, name+".parquet"), rows)
	}
	return dir
}

func writeWebDatasetSamples(t *testing.T, dir string, all []sample) string {
	shards := map[string]fileMap{}
	for i, s := range all {
		name := shardOf(s, i) + ".tar"
		if shards[name] == nil {
			shards[name] = fileMap{}
		}
		shards[name][s.name] = s.file()
		shards[name][strings.TrimSuffix(s.name, "ppm")+"json"] = fmt.Sprintf(`{"category": %q, "size": %q}`, s.category, s.sizes[0])
		if s.label != "" {
			shards[name][strings.TrimSuffix(s.name, "ppm")+"cls"] = s.label
		}
	}
	writeArchives(t, dir, shards)
	return dir
}

// wantedRows describes the usable samples by their names, without any of the package's code.
func wantedRows(all []sample, lines int) map[string]string {
	rows := map[string]string{}
	for _, s := range all {
		columns := map[string]string{"category": s.category, "size": s.sizes[0]}
		if lines > 1 && len(s.sizes) > 1 {
			sizes, _ := json.Marshal(s.sizes)
			columns["size"] = string(sizes)
		}
		if !s.corrupt {
			rows[s.name] = fmt.Sprint(s.label, " ", []byte(s.file()[len(s.file())-12:]), columns)
		}
	}
	return rows
}

// foundRows is wantedRows of what an index would get. It also returns the paths of the rows in their order.
func foundRows(t *testing.T, data string) (rows map[string]string, paths []string) {
	set := opened(t, Reading{}.OpenImages, data)
	all := set.rows()
	if order := set.Order(); order != nil {
		all = pick(all, order)
	}
	rows = map[string]string{}
	for _, row := range all {
		img, err := row.split.Decode(row.index)
		if Unusable(err) {
			continue
		}
		require.NoError(t, err)
		rows[path.Base(row.image().Path)] = fmt.Sprint(row.label(), " ", packedPixels(img), row.split.Columns(row.index))
		below, err := filepath.Rel(set.Root, row.split.File(row.index))
		require.NoError(t, err)
		paths = append(paths, below)
	}
	require.Len(t, paths, len(rows))
	return rows, paths
}

// training is what a run depends on, with the unlabelled images that are intact.
func training(t *testing.T, data string) []string {
	set := opened(t, Reading{}.Open, data).WithUnlabelled()
	lines := []string{fmt.Sprint(set.Halved, set.Train.validationClasses, set.Train.Classes, set.Test.Classes)}
	for _, row := range everyImage(set.Train, set.Test) {
		img, err := row.split.Decode(row.index)
		if !Unusable(err) {
			require.NoError(t, err)
			lines = append(lines, fmt.Sprint(row.image().Class, row.image().Super, img.Pix))
		}
	}
	return lines
}

func packOfPath(t *testing.T, opt PackOptions, sources ...string) string {
	dir := filepath.Join(t.TempDir(), "pack")
	_, err := Reading{}.Pack(t.Context(), dir, sources, opt)
	require.NoError(t, err)
	return dir
}

func TestEveryRowArrivesWhole(t *testing.T) {
	testenv.Long(t)
	for _, name := range slices.Sorted(maps.Keys(sampleForms())) {
		for seed := range uint64(6) {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				form, all := sampleForms()[name], randomSamples(random.Of(seed, random.Test))
				source := form.write(t, t.TempDir(), all)
				want := wantedRows(all, form.lines)
				rows, paths := foundRows(t, source)
				require.Equal(t, want, rows, "source")

				set := opened(t, Reading{}.Open, source)
				upload := filepath.Join(t.TempDir(), "upload")
				require.NoError(t, Pack(t.Context(), upload, set, PackOptions{Encoded: true}))
				packs := map[string]string{
					"upload": upload, "pack": packOfPath(t, PackOptions{Encoded: true}, source), "raw pack of a pack": packOfPath(t, PackOptions{}, upload),
					"pack in parts": partsOfPath(t, PackOptions{Encoded: true}, source),
				}
				for kind, pack := range packs {
					rows, packedPaths := foundRows(t, pack)
					require.Equal(t, want, rows, kind)
					require.Equal(t, training(t, source), training(t, pack), kind)
					if name == "table" && len(want) == len(all) {
						require.Equal(t, paths, packedPaths, kind)
						require.Equal(t, set.WithUnlabelled().Digest(), opened(t, OpenPack, pack).WithUnlabelled().Digest(), kind)
					}
				}

				requirePiecesHaveAllRows(t, packs["pack in parts"])

				report, err := Verify(t.Context(), set, "")
				require.NoError(t, err)
				require.Equal(t, len(all), report.Train.Images+report.Test.Images+report.Rest.Images)
				require.Len(t, report.Rest.Unreadable, len(all)-len(want))
				table, err := set.Table(report)
				require.NoError(t, err)
				clean := put(t, t.TempDir(), "clean.csv", string(table))
				rows, _ = foundRows(t, clean)
				require.Equal(t, want, rows, "clean table")
				if form.lines > 1 {
					require.Equal(t, training(t, source), training(t, clean), "clean table")
				}
			})
		}
	}
}

func TestFoldersWithoutLabelsArePackedAndVerified(t *testing.T) {
	files := imagesAt("train/a/1.ppm", "train/b/2.ppm", "test/3.ppm", "test/4.ppm", "unlabelled/5.ppm", "figures/6.ppm")
	dir, zips := t.TempDir(), t.TempDir()
	writeFiles(t, dir, files)
	writeArchives(t, zips, map[string]fileMap{"photos-1.zip": imagesAt(files.names()[:3]...), "photos-2.zip": imagesAt(files.names()[3:]...)})
	for _, source := range []string{dir, zips} {
		pack := packOfPath(t, PackOptions{Encoded: true}, source)
		rows, _ := foundRows(t, pack)
		require.Equal(t, []string{"1.ppm", "2.ppm", "3.ppm", "4.ppm", "5.ppm"}, slices.Sorted(maps.Keys(rows)))
		require.Len(t, training(t, pack), 1+3, "the images of test are not trained on")
		require.Equal(t, training(t, source), training(t, pack))
	}

	for file, usable := range map[string]bool{"test/3.ppm": true, "unlabelled/5.ppm": false} {
		put(t, dir, file, "no image")
		report, err := Verify(t.Context(), opened(t, Reading{}.Open, dir), "")
		require.NoError(t, err)
		require.Equal(t, usable, report.OK, file)
		require.Contains(t, report.String(), file)
		put(t, dir, file, files[file])
	}
}

func TestPackWithoutLabelsCanOnlyBeEmbedded(t *testing.T) {
	source, pack := t.TempDir(), filepath.Join(t.TempDir(), "pack")
	writeFiles(t, source, fileMap{"x.ppm": tinyImage("x"), "y.ppm": "P6 2 2 255\n", "z.ppm": tinyImage("z")})
	var notes string
	trainable, err := Reading{}.Pack(t.Context(), pack, []string{source}, PackOptions{Encoded: true, Note: func(text string) { notes += text }})
	require.NoError(t, err)
	require.False(t, trainable)
	require.Contains(t, notes, "not trained on")
	require.Contains(t, notes, "1 missing or corrupt image is left out, such as y.ppm")
	_, paths := foundRows(t, pack)
	require.Equal(t, []string{"x.ppm", "z.ppm"}, paths)
	_, err = Open(pack, LayoutAuto)
	require.ErrorContains(t, err, "can only be embedded")
}

// Earlier releases open a pack unless it has rows that they would miss.
func TestPackHasTheLowestVersionThatWillDo(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("a.ppm", "b.ppm", "c.ppm"))
	for table, want := range map[string]string{
		"path,label\na.ppm,a\nb.ppm,b\n":          "3 images.json.gz images.pack pack.json thumbnails.records",
		"path,label,size\na.ppm,a,1\nb.ppm,b,2\n": "3 columns.records images.json.gz images.pack pack.json thumbnails.records",
		"path,label\na.ppm,a\nb.ppm,b\nc.ppm,\n":  "4 columns.records images.pack images.records pack.json pieces.records thumbnails.records",
	} {
		pack := packOfPath(t, PackOptions{Encoded: true}, put(t, dir, "t.csv", table))
		x, err := readPackIndex(pack)
		require.NoError(t, err)
		require.Equal(t, want, fmt.Sprint(x.Version, " ", strings.Join(filesIn(t, pack).names(), " ")))
	}
}

func TestDamagedRecordsOfAPackAreNamed(t *testing.T) {
	packAt := func(seed uint64) string {
		return packOfPath(t, PackOptions{Encoded: true}, writeTableSamples(t, t.TempDir(), "t.csv", append(randomSamples(random.Of(seed, random.Test)), sample{name: "u.ppm", sizes: []string{""}})))
	}
	pack, other := packAt(1), filesIn(t, packAt(2))
	for _, name := range []string{packfile.RecordsFile, packfile.ColumnsFile} {
		intact := filesIn(t, pack)[name]
		for _, content := range []string{intact[:len(intact)-1], other[name]} {
			put(t, pack, name, content)
			_, err := OpenImages(pack, LayoutAuto)
			require.ErrorContains(t, err, "copy it again", name)
		}
		require.NoError(t, os.Remove(filepath.Join(pack, name)))
		_, err := OpenImages(pack, LayoutAuto)
		require.ErrorContains(t, err, name+" is missing")
		put(t, pack, name, intact)
	}
}

func TestCleanTableRenamesColumnsThatWouldBeMisread(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, imagesAt("a.ppm", "b.ppm"))
	set := opened(t, Reading{Label: "kind"}.Open, put(t, dir, "t.csv", "file,kind,label,camera\na.ppm,a,x,left\nb.ppm,b,y,right\n"))
	table, err := set.Table(&Report{})
	require.NoError(t, err)
	require.Equal(t, "path,label,split,camera,x_1,y_1,x_2,y_2,label_1\na.ppm,a,,left,,,,,x\nb.ppm,b,,right,,,,,y\n", strings.ReplaceAll(string(table), dir+"/", ""))
}

// streamOf makes a record stream of any bytes.
func streamOf(t *testing.T, data []byte) []byte {
	var b bytes.Buffer
	w := record.NewWriter(&b)
	w.Fixed(data)
	require.NoError(t, w.Close())
	return b.Bytes()
}

func stream(t *testing.T, data []byte) *record.Reader {
	return record.NewReader(bytes.NewReader(streamOf(t, data)))
}

func FuzzPackRecords(f *testing.F) {
	oneImage := "\x02\x02a\x02\x00\x00\x00\x00\x02p" + strings.Repeat("\x00", 10) + "\x02\x02\x06\x00" + strings.Repeat("s", 32)
	f.Add([]byte(oneImage+oneImage+"\x00\x00\x00\x00\x00\x00"), []byte("\x02\x02\x02\x02n\x02\x02v\x04\x00"))
	f.Fuzz(func(t *testing.T, images, columns []byte) {
		x := &packIndex{Header: packfile.Header{Version: packfile.RecordsVersion}}
		x.decodeRecords(stream(t, images))
		x.Digest = (&Set{Train: &Split{Images: x.Train.images, Classes: x.Train.Classes}, Test: &Split{Images: x.Test.images, Classes: x.Test.Classes}}).Digest()
		set, err := x.buildSet("pack", nil, 3)
		if err != nil {
			return
		}
		set.Rest = set.asideRows
		decodeColumns(stream(t, columns), set.splits())
		require.Len(t, set.Order(), len(set.rows()))
		for _, row := range set.rows() {
			row.label()
			set.Part(row.split, row.index)
			row.split.Columns(row.index)
		}
		set.WithUnlabelled()
	})
}
