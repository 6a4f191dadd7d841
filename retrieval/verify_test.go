package retrieval

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// onCircle makes unit rows at angles in degrees.
func onCircle(labels []int32, degrees ...float64) Rows {
	r := Rows{Dim: 2, Labels: labels}
	for _, d := range degrees {
		sin, cos := math.Sincos(d * math.Pi / 180)
		r.X = append(r.X, float32(cos), float32(sin))
	}
	return r
}

// The reference sorts the gallery, drops the images of the query's class and camera, and averages the precision at each match.
func TestMAPWithCamerasIsThatOfASortedList(t *testing.T) {
	draw := func(n int, stream uint64) Rows {
		d := random.Of(1, random.Test, stream)
		r := Rows{Dim: 2}
		for range n {
			class, camera := d.IntN(12), d.IntN(3)
			r.X = append(r.X, onCircle(nil, float64(30*class)+40*d.Norm()).X...)
			r.Labels, r.IDs = append(r.Labels, int32(class)), append(r.IDs, int64(10*class+camera))
		}
		return r
	}
	queries, gallery := draw(40, 0), draw(300, 1)
	results, err := Evaluate(t.Context(), queries, gallery, 0, 40, Options{MAP: true})
	require.NoError(t, err)
	plain, err := Evaluate(t.Context(), queries, gallery, 0, 40, Options{})
	require.NoError(t, err)
	scores := make([]float32, 40*300)
	require.NoError(t, Products(t.Context(), scores, queries, gallery, Options{}))
	mean := 0.0
	for q, got := range results {
		order := slices.DeleteFunc(consecutive(0, 300), func(g int32) bool { return gallery.IDs[g] == queries.IDs[q] })
		slices.SortStableFunc(order, func(a, b int32) int { return cmp.Compare(scores[300*q+int(b)], scores[300*q+int(a)]) })
		hits, sum := 0.0, 0.0
		for rank, g := range order {
			if gallery.Labels[g] == queries.Labels[q] {
				hits++
				sum += hits / float64(rank+1)
			}
		}
		require.InDelta(t, sum/hits, got.FullAP, 1e-6)
		mean += sum / hits / 40
		got.FullAP = 0
		require.Equal(t, plain[q], got, "the other measures stay")
	}
	require.InDelta(t, mean, Summarize(results, nil).MAP, 1e-6)
}

func TestAQuerySeesOnlyItsEpisode(t *testing.T) {
	queries, gallery := onCircle([]int32{0}, 0), onCircle([]int32{1, 2, 0}, 5, 10, 20)
	queries.Episodes, gallery.Episodes = []int32{1}, []int32{2, 1, 1}
	results, err := Evaluate(t.Context(), queries, gallery, 0, 1, Options{})
	require.NoError(t, err)
	require.EqualValues(t, 2, results[0].FirstHit)
}

func TestRatesOfThresholds(t *testing.T) {
	cos := func(degrees float64) float64 { return math.Cos(degrees * math.Pi / 180) }
	// Genuine pairs are 10, 30 and 80 degrees apart; the others 90, 70, 20, and, of the query without a match, 170 and 90.
	queries, gallery := onCircle([]int32{0, 0, 0, 7}, 10, 30, 80, 190), onCircle([]int32{0, 1}, 0, 100)
	v, err := Verify(t.Context(), queries, gallery, Options{})
	require.NoError(t, err)

	require.InDelta(t, 1.0/3, v.PairsAt(0).TAR, 1e-9)
	require.InDelta(t, cos(20), v.PairsAt(0).Threshold, 2e-4)
	require.Equal(t, [2]float64{2.0 / 3, 0.2}, [2]float64{v.PairsAt(0.2).TAR, v.PairsAt(0.2).FAR})
	require.Equal(t, OperatingPoint{-1, 1, 1}, v.PairsAt(1))

	require.Equal(t, OperatingPoint{0.5, 2.0 / 3, 0.25}, v.Searches(0.5))
	require.Equal(t, 2.0/3, v.SearchesAt(1).TAR, "the third query gets a wrong class at any threshold")
	require.Equal(t, [2]float64{1.0 / 3, 0}, [2]float64{v.SearchesAt(0.1).TAR, v.SearchesAt(0.1).FAR})
}

func TestStandardErrorOfRecall(t *testing.T) {
	require.InDelta(t, 0.04, Metrics{Recall: []RecallAt{{1, 0.8}}, Queries: 100}.StandardError(), 1e-12)
}

// The reference counts the pairs one by one. There are three blocks of queries, and several of the gallery.
func TestRatesOfPairsCountAllBlocks(t *testing.T) {
	draw := func(n int, stream uint64) Rows {
		d := random.Of(2, random.Test, stream)
		var labels []int32
		var degrees []float64
		for range n {
			class := d.IntN(6)
			labels = append(labels, int32(class))
			degrees = append(degrees, float64(60*class)+30*d.Norm())
		}
		return onCircle(labels, degrees...)
	}
	queries, gallery := draw(40, 0), draw(50, 1)
	v, err := Verify(t.Context(), queries, gallery, Options{Threads: 3, queryBlock: 16, galleryBlock: 7})
	require.NoError(t, err)
	got := v.PairsAt(0.1)

	scores := make([]float32, 40*50)
	require.NoError(t, Products(t.Context(), scores, queries, gallery, Options{}))
	all, accepted := map[bool]float64{}, map[bool]float64{}
	for i, s := range scores {
		same := queries.Labels[i/50] == gallery.Labels[i%50]
		all[same]++
		if float64(s) >= got.Threshold {
			accepted[same]++
		}
	}
	require.Greater(t, got.TAR, 0.3)
	require.Equal(t, accepted[true]/all[true], got.TAR)
	require.Equal(t, accepted[false]/all[false], got.FAR)

	oneBlock, err := Verify(t.Context(), queries, gallery, Options{Threads: 1, queryBlock: 48})
	require.NoError(t, err)
	require.Equal(t, oneBlock, v)
}
