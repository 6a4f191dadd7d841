package dataset

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// indexOutcome is all that a user gets from indexing a pack.
type indexOutcome struct {
	files fileMap
	notes []string
	err   string
}

// mergesLikeTheReference reports whether the rows of some shards can be merged, and requires that both ways of indexing them then agree.
func mergesLikeTheReference(t *testing.T, source string, skipBroken bool) bool {
	r := Reading{Layout: LayoutAuto}
	f, _ := r.findShards(t.Context(), source)
	if f == nil {
		return false
	}
	var outcomes [2]indexOutcome
	for k := range outcomes {
		o, pack := &outcomes[k], t.TempDir()
		opt := PackOptions{Encoded: true, SkipBroken: skipBroken}
		p := r.inShards(f, opt)
		entangled := false
		p.finish = func(ctx context.Context, finished packfile.FinishedParts) error {
			told := opt
			told.Note = func(text string) { o.notes = append(o.notes, strings.Split(text, "; ")...) }
			if k == 1 {
				return r.indexListings(ctx, f, told, finished)
			}
			m, err := f.Prepare(ctx, finished, false)
			entangled = err == nil && m.WhyNotMerged != ""
			return r.mergeShards(ctx, f, told, finished)
		}
		_, err := p.do(t.Context(), pack, opt)
		if entangled {
			return false
		}
		slices.Sort(o.notes)
		o.err = fmt.Sprint(err)
		o.files = filesIn(t, pack)
	}
	got, want := outcomes[0], outcomes[1]
	require.Equal(t, want.err, got.err, source)
	require.Equal(t, want.notes, got.notes, source)
	require.Equal(t, want.files[packfile.AboutFile], got.files[packfile.AboutFile], source)
	require.Equal(t, want.files, got.files, source)
	return true
}

// shardSample is a row of randomShards.
type shardSample struct {
	Image  hubImage `parquet:"image" json:"-"`
	Label  string   `parquet:"label" json:"label,omitempty"`
	Split  string   `parquet:"split" json:"split,omitempty"`
	Camera string   `parquet:"camera" json:"camera,omitempty"`
	Group  string   `parquet:"group" json:"group,omitempty"`
	Colour string   `parquet:"colour" json:"colour,omitempty"`
}

// randomShards writes tar or Parquet shards. Each property of their rows is drawn from one of several lists, most often the first.
func randomShards(t *testing.T, r *random.Rand) string {
	below := func(n int) int { return int(r.Float64() * float64(n)) }
	oneOf := func(lists ...string) func() string {
		values := strings.Split(lists[below(2)*below(len(lists))], ",")
		return func() string { return values[below(len(values))] }
	}
	series := oneOf("shop", "train,test", "train,val", "train,val,test", "train/a,test/a", "train,query,gallery", "train,test,other", "deep/down/shop", "val,test", "test,other", "query,test,other")
	label := oneOf("a,b,c,10,9,é f,", "a,b,unknown", "a", "", "a b,a  b,c", "a b,a  b,a a,a  c,z,\u200bz,\u00adb,b,é,e\u0301,f,", "a,b,c,d,e,f,g,h,i,j,k")
	split := oneOf("", "train,val,test", "train,val", "train,test,", "train,test,train,test,dev")
	camera, group, colour := oneOf("", "1", "x,y,z"), oneOf("", "g,h,i,j,k,"), oneOf("", "red,green,")
	folder, damage := oneOf("", "x/,y/", "train/,test/", "train/,val/,", "my_train/,x/"), oneOf("", ",,,,,,P6 2 2 255\n", ",,,,,,RIFF0000WEBPVP8 ")
	beside := oneOf(".none", ".txt", ".xml,.none", ".none,.none,.none,.mask.ppm")
	dir, format := filepath.Join(t.TempDir(), "shards"), []string{".cls", ".json", ".parquet"}[below(3)]
	for shard := range 2 + below(3) {
		var rows []shardSample
		files := fileMap{}
		for _, i := range r.Perm(8) {
			key := fmt.Sprint(folder(), i)
			image := cmp.Or(damage(), tinyImage(fmt.Sprint(shard, i)))
			row := shardSample{hubImage{[]byte(image), key + ".ppm"}, label(), split(), camera(), group(), colour()}
			rows = append(rows, row)
			object, err := json.Marshal(row)
			require.NoError(t, err)
			files[key+".ppm"] = image
			files[key+beside()] = "text"
			files[key+format] = row.Label
			files[key+".json"] = string(object)
		}
		name := filepath.Join(dir, fmt.Sprintf("%s-%03d", series(), shard))
		if format == ".parquet" {
			writeParquet(t, name+format, rows)
		} else {
			writeTar(t, name+".tar", files)
		}
	}
	return dir
}

func TestMergedIndexIsThatOfTheWholeDataset(t *testing.T) {
	if testing.Short() {
		t.Skip("computes a slow reference")
	}
	const datasets = 50
	r, regular := random.Of(7, random.Test), 0
	for k := range datasets {
		if mergesLikeTheReference(t, randomShards(t, r), k%4 > 0) {
			regular++
		}
	}
	require.Greater(t, regular, datasets*3/4)

	sources, _ := filepath.Glob(filepath.Join(downloads(t), "*", "*"))
	sources = slices.DeleteFunc(sources, func(source string) bool { return !mergesLikeTheReference(t, source, true) })
	require.NotEmpty(t, sources)
}

func TestTheLastTaskOnlyMerges(t *testing.T) {
	for _, c := range []struct{ shards, folder, labels, says string }{
		{"train/0 train/1 test/0", "", "1,10,2", "the names of the classes"},
		{"000 001", "", "1,11", "classnames.txt are not used"},
		{"campus-000 campus-001 yard-000", "", "a,b", "share 2 classes"},
		{"000 001", "", "a  b,c", ""},
		{"000 001", "", "a  b,a a,a b,c", "are one class"},
		{"000 001", "train/", "a,b", ""},
		{"000 001", "caf\xe9", "a,b", ""},
		{"test-000 other-000", "", "a,b", ""},
		{"query-000 test-000 other-000", "", "a,b", ""},
		{"shard-0 shard-1", "", ",", ""},
		{"shard-0 shard-1 old", "", "a,b", "any backup: old.tar"},
		{"train-000 test-000", "train/", "a,b", ""},
		{"shop-099 shop-100", "", ",", ""},
		{"099 100 backup-2024", "", "a,b", "any backup: backup-2024.tar"},
	} {
		dir := t.TempDir()
		if c.labels[0] == '1' {
			put(t, dir, "classnames.txt", strings.Repeat("boot\n", 11))
		}
		for shard := range strings.FieldsSeq(c.shards) {
			files := fileMap{}
			for i, label := range strings.Split(c.labels, ",") {
				files[fmt.Sprint(c.folder, i, ".ppm")] = tinyImage(fmt.Sprint(shard, i))
				files[fmt.Sprint(c.folder, i, ".cls")] = label
			}
			writeTar(t, filepath.Join(dir, shard+".tar"), files)
		}
		assert.True(t, mergesLikeTheReference(t, dir, false), c)
		assert.True(t, scansLikeTheReference(t, dir), c)
		assert.Contains(t, opened(t, Reading{}.OpenImages, dir).LeftOut(), c.says)
	}
}
