package evaluate

import (
	"image"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/retrieval"
)

// labelled are images whose embedding is their class, but for the first of the second class, which looks like one of
// the first.
func labelled(t testing.TB) (*dataset.Split, retrieval.Rows, []retrieval.Result) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 12, Images: 5, Side: 24, Seed: 1}))
	set, err := dataset.Open(dir, dataset.LayoutSOP)
	require.NoError(t, err)
	rows := RowsOf(set.Test, len(set.Test.Classes))
	odd := -1
	for i, label := range rows.Labels {
		if label == 1 && odd < 0 {
			odd, label = i, 0
		}
		rows.X[i*rows.Dim+int(label)] = 1
	}
	results, err := retrieval.Evaluate(t.Context(), rows, rows, 0, rows.Len(), retrieval.Options{})
	require.NoError(t, err)
	return set.Test, rows, results
}

func TestNeighbours(t *testing.T) {
	split, rows, results := labelled(t)
	n, err := Neighbours(t.Context(), split, rows, results, 2)
	require.NoError(t, err)
	require.Len(t, n.Rows, sampleQueries+worstQueries)
	require.Equal(t, history.Match{Class: split.Classes[0], Same: true, Similarity: 1}, n.Rows[0].Near[0])
	worst := n.Rows[sampleQueries]
	require.True(t, worst.Worst)
	require.Equal(t, split.Classes[1], worst.Class)
	require.Equal(t, history.Match{Class: split.Classes[0], Similarity: 1}, worst.Near[0])

	require.Len(t, n.Map.Classes, mapClasses)
	dots := n.Map.Dots
	require.InDelta(t, dots[0].X, dots[1].X, 1e-6, "images with one embedding have one place")
	require.InDelta(t, dots[0].Y, dots[1].Y, 1e-6)
	last := dots[len(dots)-1]
	require.Greater(t, math.Abs(last.X-dots[0].X)+math.Abs(last.Y-dots[0].Y), 0.1)

	broken := *split
	broken.Root = t.TempDir()
	_, err = Neighbours(t.Context(), &broken, rows, results, 2)
	require.Error(t, err)
}

func BenchmarkNeighbours(b *testing.B) {
	split, rows, results := labelled(b)
	for b.Loop() {
		_, err := Neighbours(b.Context(), split, rows, results, 1)
		require.NoError(b, err)
	}
}

// A sheet of noise, which nothing compresses well, fits into a message all the same.
func TestSheetsFitIntoMessages(t *testing.T) {
	sheet := image.NewRGBA(image.Rect(0, 0, 7*history.Side, 10*history.Side))
	for i := range sheet.Pix {
		sheet.Pix[i] = uint8(random.Of(1, random.Geometry, uint64(i)).IntN(256))
	}
	data, err := compress(sheet)
	require.NoError(t, err)
	require.LessOrEqual(t, len(data), sheetBytes)
}

func TestFewQueriesAreEachShownOnce(t *testing.T) {
	spread, worst := chooseQueries([]retrieval.Result{{Valid: true, AP: 0.5}, {}, {Valid: true, AP: 1}, {Valid: true, AP: 0.25}})
	require.Equal(t, []int{0, 2, 3}, spread)
	require.Equal(t, []int{3, 0, 2}, worst)
}
