package analysis

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"image/jpeg"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// noisy returns a split in which image i is of class i % classes. All are one file of noise, which compresses worse than a photograph.
func noisy(t testing.TB, images, classes, side int) *dataset.Split {
	s := &dataset.Split{Root: t.TempDir()}
	img := image.NewRGBA(image.Rect(0, 0, side, side))
	rng := random.Of(1, random.Geometry)
	for i := range img.Pix {
		img.Pix[i] = uint8(rng.IntN(256))
	}
	var file bytes.Buffer
	require.NoError(t, jpeg.Encode(&file, img, nil))
	require.NoError(t, os.WriteFile(filepath.Join(s.Root, "noise.jpg"), file.Bytes(), 0o644))
	for c := range classes {
		s.Classes = append(s.Classes, fmt.Sprint("class ", c))
	}
	for i := range images {
		name := fmt.Sprint(i, ".jpg")
		require.NoError(t, os.Symlink("noise.jpg", filepath.Join(s.Root, name)))
		s.Images = append(s.Images, dataset.Image{Path: name, Class: i % classes})
	}
	return s
}

func score(t testing.TB, s *dataset.Split, rows retrieval.Rows) *Scored {
	queries, gallery := evaluate.Queries(s, rows)
	results, err := retrieval.Evaluate(t.Context(), queries, gallery, 0, queries.Len(), retrieval.Options{Threads: 1})
	require.NoError(t, err)
	return &Scored{Split: s, Rows: rows, Results: results}
}

func TestPlantedErrorsAreFound(t *testing.T) {
	s := noisy(t, 16, 4, 200)
	s.QueryImages = 12
	s.Images[0].Path = "missing.jpg"
	rows := evaluate.RowsOf(s, 4)
	looksLike := []int{0, 3, 0, 3, 0, 3, 2, 3, 0, 1, 2, 3, 0, 1, 2, 3} // two queries of class 1 look like 3, and one of class 2 like 0
	for i, c := range looksLike {
		rows.X[4*i+c] = 1
	}
	scored := score(t, s, rows)
	scored.Transform = &dataset.Transform{Size: 32, Width: 16, Std: [3]float32{1, 1, 1}}
	a, err := scored.Analyse(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, []int{12, 4, 3, 3}, []int{a.Queries, a.Classes, a.Errors, a.Traced})
	require.Equal(t, "class 1", a.ByClass[0].Class)
	require.InDelta(t, 1.0/3, a.ByClass[0].RecallAt1, 1e-9)
	var pairs []string
	for _, c := range a.Confusions {
		pairs = append(pairs, fmt.Sprintf("%s as %s, %d of %d", c.Query.Class, c.Nearest.Class, c.Count, c.Of))
	}
	require.Equal(t, []string{"class 1 as class 3, 2 of 3", "class 2 as class 0, 1 of 3"}, pairs)
	require.Len(t, a.Worst, 2, "one of each class")
	for _, miss := range a.Worst {
		require.True(t, miss.Nearest[miss.Rank-1].Same)
	}
	require.Len(t, a.Mistakes, 3)
	require.Equal(t, []string{"2.jpg", "12.jpg"}, []string{a.Mistakes[2].Query.Path, a.Mistakes[2].Nearest.Path})
	require.Equal(t, 13, bytes.Count(a.Predictions, []byte("\n")))
	require.Contains(t, string(a.Predictions), "\n2.jpg,class 2,class 0,1,12.jpg,class 0,1\n")
	input, err := jpeg.DecodeConfig(bytes.NewReader(a.Framing[1].Input.JPEG))
	require.NoError(t, err)
	require.Equal(t, []int{16, 32}, []int{input.Width, input.Height})
	require.Len(t, a.Map, 12, "the queries, without the gallery")
	require.Empty(t, a.Map[0].Image.JPEG)
	thumbnail, err := jpeg.DecodeConfig(bytes.NewReader(a.Map[1].Image.JPEG))
	require.NoError(t, err)
	require.Equal(t, smallSide, thumbnail.Width)

	again, err := scored.Analyse(t.Context(), 3)
	require.NoError(t, err)
	require.Equal(t, a, again)
}

func TestTheWorkIsBounded(t *testing.T) {
	a := &analyser{classes: make([]class, 10_000)}
	for i := range a.classes {
		a.classes[i] = class{queries: make([]int32, 20), errors: make([]int32, 2)}
	}
	a.classes[77].errors = []int32{7, 8, 9}
	traced := a.errorsToTrace(20_001)
	require.Len(t, traced, tracedErrors)
	require.Equal(t, a.classes[77].errors, traced[:3])
	require.Len(t, queriesForMap(spread(a.classes, mapClasses)), mapImages)
}

// BenchmarkReport analyses 60 000 images of 10 000 classes and writes their report, on one thread. It compares that with the
// nearest-neighbour search of their evaluation alone. A real evaluation also decodes and embeds the images.
func BenchmarkReport(b *testing.B) {
	const images, classes, dim = 60_000, 10_000, 384
	s := noisy(b, images, classes, 256)
	rows := evaluate.RowsOf(s, dim)
	listed := make([]map[string]string, images)
	for i, im := range s.Images {
		listed[i] = map[string]string{"path": im.Path, "label": s.Classes[im.Class], "split": "test"}
		centre, own := random.Of(2, random.Geometry, uint64(im.Class)), random.Of(3, random.Geometry, uint64(i))
		for k := range dim {
			sign := centre.Float64() - 0.5 + 1.2*(own.Float64()-0.5)
			rows.X[i*dim+k] = float32(math.Copysign(1/math.Sqrt(dim), sign))
		}
	}
	begin := time.Now()
	scored := score(b, s, rows)
	search := time.Since(begin)

	out := b.TempDir()
	store := func(name string, v any) {
		text, err := json.Marshal(v)
		require.NoError(b, err)
		require.NoError(b, os.WriteFile(filepath.Join(out, name), text, 0o644))
	}
	require.NoError(b, rundir.WriteRecipe(out, recipe.Default()))
	store("split.json", map[string]any{"images": listed})
	store("result.json", scoring.Result{Finished: true, Final: scoring.NewEvaluation(0, scored.Results, rows, 0, []int{1})})
	for b.Loop() {
		a, err := scored.Analyse(b.Context(), 1)
		require.NoError(b, err)
		require.Equal(b, tracedErrors, a.Traced)
		store("analysis.json", a)
		_, _, err = report.WriteOwn(b.Context(), nil, out, []string{out})
		require.NoError(b, err)
	}
	page, err := os.Stat(rundir.ReportFile(out))
	require.NoError(b, err)
	require.Less(b, page.Size(), int64(10e6))
	b.ReportMetric(float64(page.Size())/1e6, "MB")
	b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/search.Seconds(), "%-of-search")
}
