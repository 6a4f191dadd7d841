package dataset

import (
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/testenv"
)

// awkwardLabels look like splits, numbers, formulas, paths or each other. The last ones are in GBK, Shift JIS and Latin-1.
var awkwardLabels = []string{
	"test tube", "train station", "val", "007", "7", "-2", "1e3", "a", "A", "=1+2", "a,b", `say "hi"`, "it's", "a.b", "x.zip", "k=v", "100%", "%41",
	"crème", "靴", "🥾", "\xc9\xb3\xb7\xa2", "\xcd\xe0\xd7\xd3", "\x83\\\x83t", "\x95\\", "M\xfcnchen",
}

// randomImage is an image of a random dataset. part is "" if the dataset has no splits.
type randomImage struct{ part, label, key, data string }

func (im randomImage) file() string { return im.key + ".ppm" }

// randomDataset returns images in the order of their folders.
func randomDataset(rng *random.Rand) []randomImage {
	labels := shuffled(rng, awkwardLabels)[:4+rng.IntN(4)]
	slices.Sort(labels)
	parts := [][]string{{""}, {rows.PartTrain, rows.PartTest}, {rows.PartTrain, rows.PartVal, rows.PartTest}, {rows.PartTrain, rows.PartQuery, rows.PartGallery}}[rng.IntN(4)]
	var images []randomImage
	for _, part := range parts {
		for _, label := range labels {
			for range 2 + rng.IntN(2) {
				key := fmt.Sprintf("%03d%s", len(images), []string{"x", " (copy)", "é", ",;", "%20", "-test"}[rng.IntN(6)])
				images = append(images, randomImage{part, label, key, tinyImage(key)})
			}
		}
	}
	return images
}

func shuffled[T any](rng *random.Rand, values []T) []T {
	var out []T
	for _, i := range rng.Perm(len(values)) {
		out = append(out, values[i])
	}
	return out
}

// A form writes a dataset into an empty folder, and returns the path to open. Those that store labels as text write the others
// as disk.Text does.
type form func(t *testing.T, rng *random.Rand, dir string, images []randomImage) string

func asFolder(t *testing.T, _ *random.Rand, dir string, images []randomImage) string {
	for _, im := range images {
		put(t, dir, path.Join(im.part, im.label, im.file()), im.data)
	}
	return dir
}

func asTable(t *testing.T, _ *random.Rand, dir string, images []randomImage) string {
	rows := [][]string{{columns.Path, columns.Label, columns.Split}}
	for _, im := range images {
		put(t, dir, im.file(), im.data)
		rows = append(rows, []string{im.file(), disk.Text(im.label), im.part})
	}
	text, err := usertext.CSV(rows)
	require.NoError(t, err)
	return put(t, dir, "table.csv", string(text))
}

func asZips(t *testing.T, rng *random.Rand, dir string, images []randomImage) string {
	wrapper := []string{"", "photos"}[rng.IntN(2)]
	scheme := rng.IntN(3)
	archives := map[string]fileMap{}
	for i, im := range images {
		name := fmt.Sprintf("photos-20260101T000000Z-%03d.zip", (i+rng.IntN(2))%3)
		member := path.Join(wrapper, im.part, im.label, im.file())
		if im.part != "" && scheme > 0 {
			name = im.part + ".zip"
		}
		if im.part != "" && scheme > 1 {
			member = path.Join(im.label, im.file())
		}
		archives[name] = with(archives[name], member, im.data)
	}
	writeArchives(t, dir, archives)
	return dir
}

func asTarShards(t *testing.T, rng *random.Rand, dir string, images []randomImage) string {
	splitInJSON := rng.IntN(2) == 0
	field := []string{"", ".rgb"}[rng.IntN(2)]
	archives := map[string]fileMap{}
	for i, im := range images {
		name := fmt.Sprintf("shop-%s-%06d.tar", im.part, (i+rng.IntN(2))%3)
		annotation := map[string]string{"label": disk.Text(im.label)}
		if splitInJSON {
			name = strings.Replace(name, im.part, "", 1)
			annotation["split"] = im.part
		}
		text, err := json.Marshal(annotation)
		require.NoError(t, err)
		archives[name] = with(archives[name], im.key+field+".ppm", im.data)
		archives[name][im.key+".json"] = string(text)
		archives[name][im.key+".mask.ppm"] = tinyImage("mask")
	}
	writeArchives(t, dir, archives)
	return dir
}

func asParquet(t *testing.T, rng *random.Rand, dir string, images []randomImage) string {
	shards := map[string][]hubRow{}
	for _, im := range shuffled(rng, images) {
		name := fmt.Sprintf("data/%s-%d.parquet", im.part, rng.IntN(2))
		shards[name] = append(shards[name], hubRow{hubImage{[]byte(im.data), im.file()}, disk.Text(im.label)})
	}
	codec := []compress.Codec{&parquet.Uncompressed, &parquet.Snappy, &parquet.Zstd}[rng.IntN(3)]
	options := []parquet.WriterOption{parquet.Compression(codec), parquet.MaxRowsPerRowGroup(int64(2 + rng.IntN(9))), parquet.DataPageVersion(1 + rng.IntN(2))}
	for name, rows := range shards {
		writeParquet(t, filepath.Join(dir, name), rows, options...)
	}
	return dir
}

func asPack(t *testing.T, rng *random.Rand, dir string, images []randomImage) string {
	source := []form{asFolder, asZips, asParquet}[rng.IntN(3)](t, rng, filepath.Join(dir, "source"), images)
	pack := filepath.Join(dir, "pack")
	require.NoError(t, Pack(t.Context(), pack, opened(t, Reading{}.Open, source), PackOptions{Encoded: rng.IntN(2) == 0}))
	return pack
}

// asCleanTable writes the table of `metrix data verify --out`, whose paths lead into zips.
func asCleanTable(t *testing.T, rng *random.Rand, dir string, images []randomImage) string {
	set := opened(t, Reading{}.Open, asZips(t, rng, filepath.Join(dir, "source"), images))
	table, err := set.Table(&Report{})
	require.NoError(t, err)
	return put(t, dir, "clean.csv", string(table))
}

func with(files fileMap, name, content string) fileMap {
	if files == nil {
		files = fileMap{}
	}
	files[name] = content
	return files
}

// described returns the part, class and pixels of each image of a set, in its order.
func described(t *testing.T, set *Set) (all []string) {
	for _, s := range []*Split{set.Train, set.Test} {
		for i, im := range s.Images {
			img, err := s.Decode(i)
			require.NoError(t, err)
			part := set.Part(s, i)
			if set.Halved {
				part = ""
			}
			all = append(all, fmt.Sprintf("%s %q %x", part, disk.Text(s.Classes[im.Class]), packedPixels(img)))
		}
	}
	return all
}

func TestARandomDatasetIsTheSameInEveryForm(t *testing.T) {
	testenv.Long(t)
	forms := []struct {
		name  string
		write form
	}{{"folder", asFolder}, {"table", asTable}, {"zips", asZips}, {"tars", asTarShards}, {"parquet", asParquet}, {"pack", asPack}, {"clean", asCleanTable}}
	for seed := range uint64(24) {
		rng := random.Of(seed, random.Synth)
		images := randomDataset(rng)
		var want []string
		classes := map[string]bool{}
		for _, im := range images {
			want = append(want, fmt.Sprintf("%s %q %x", im.part, disk.Text(im.label), im.data[len(im.data)-12:]))
			classes[im.label] = true
		}
		allText := !slices.ContainsFunc(images, func(im randomImage) bool { return !utf8.ValidString(im.label) })
		for _, f := range forms {
			t.Run(fmt.Sprint(f.name, seed), func(t *testing.T) {
				set := opened(t, Reading{}.Open, f.write(t, rng, t.TempDir(), images))
				got := described(t, set)
				require.ElementsMatch(t, want, got, set.LeftOut())
				require.Len(t, set.Pool().Classes, len(classes))
				if allText { // Labels that are written with %XX sort differently.
					require.Equal(t, want, got, "a run depends on the order")
				}
			})
		}
	}
}
