package retrieval

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// rerankedPlain is the distance of all pairs of rows by the formulas of rerank.go, with dense matrices in float64.
func rerankedPlain(all Rows) [][]float64 {
	n := all.Len()
	matrix := func(of func(i, j int) float64) (m [][]float64) {
		for i := range n {
			m = append(m, make([]float64, n))
			for j := range n {
				m[i][j] = of(i, j)
			}
		}
		return m
	}
	squared := matrix(func(i, j int) (sum float64) {
		for k, x := range all.row(i) {
			sum += math.Pow(float64(x-all.row(j)[k]), 2)
		}
		return sum
	})
	d := matrix(func(i, j int) float64 { return squared[i][j] / slices.Max(squared[i]) })
	rank := matrix(func(i, j int) (nearer float64) {
		for _, x := range d[i] {
			if x < d[i][j] {
				nearer++
			}
		}
		return nearer
	})
	mutual := func(i, j int, k float64) bool { return rank[i][j] <= k && rank[j][i] <= k }
	overlap := matrix(func(i, j int) float64 {
		var both, theirs float64
		for k := range n {
			if mutual(j, k, 10) {
				if theirs++; mutual(i, k, 20) {
					both++
				}
			}
		}
		return 3*both - 2*theirs
	})
	weights := matrix(func(i, j int) float64 {
		for k := range n {
			if mutual(i, j, 20) || mutual(i, k, 20) && overlap[i][k] > 0 && mutual(k, j, 10) {
				return math.Exp(-d[i][j])
			}
		}
		return 0
	})
	for _, row := range weights {
		var sum float64
		for _, w := range row {
			sum += w
		}
		for j := range row {
			row[j] /= sum
		}
	}
	v := matrix(func(i, j int) (mean float64) {
		for k := range n {
			if rank[i][k] < 6 {
				mean += weights[k][j] / 6
			}
		}
		return mean
	})
	return matrix(func(i, j int) float64 {
		var least, most float64
		for k := range n {
			least, most = least+min(v[i][k], v[j][k]), most+max(v[i][k], v[j][k])
		}
		return 0.7*(1-least/most) + 0.3*d[i][j]
	})
}

// The queries may be apart from the gallery, overlap with it, or be the gallery.
func TestRerankingMatchesTheFormulas(t *testing.T) {
	const n = 150
	all := smooth(random.Of(1, random.Test), n, 16, 6, 1.3)
	distance := rerankedPlain(all)
	for _, c := range []struct{ queries, gallery int }{{40, 40}, {70, 40}, {n, 0}} {
		queries, gallery := all.Select(consecutive(0, c.queries)), all.Select(consecutive(c.gallery, n))
		var done atomic.Int64
		got, err := Evaluate(t.Context(), queries, gallery, 0, c.queries, Options{Rerank: true, MAP: true, Progress: func(n int) { done.Add(int64(n)) }})
		require.NoError(t, err)
		require.EqualValues(t, 3*c.queries, done.Load())
		for q, result := range got {
			order := slices.DeleteFunc(consecutive(c.gallery, n), func(g int32) bool { return int(g) == q })
			slices.SortFunc(order, func(a, b int32) int { return cmp.Compare(distance[q][a], distance[q][b]) })
			var hits, precisions float64
			for rank, g := range order {
				if all.Labels[g] == all.Labels[q] {
					hits++
					precisions += hits / float64(rank+1)
				}
			}
			require.InDelta(t, precisions/hits, result.FullAP, 1e-5, "query %d of %+v", q, c)
		}
		part, err := Evaluate(t.Context(), queries, gallery, 7, 30, Options{Rerank: true, MAP: true, Threads: 1})
		require.NoError(t, err)
		require.Equal(t, got[7:30], part)
		plain, err := summarizeAll(t.Context(), queries, gallery, Options{MAP: true})
		require.NoError(t, err)
		require.Greater(t, Summarize(got, nil).MAP, plain.MAP+0.02)
	}
}

func TestRerankingOfFewOrEqualRows(t *testing.T) {
	for _, n := range []int{1, 2, 40} {
		rows := Rows{X: slices.Repeat([]float32{0.6, 0.8}, n), Dim: 2, Labels: make([]int32, n)}
		for i := range n {
			rows.IDs = append(rows.IDs, int64(i))
		}
		m, err := summarizeAll(t.Context(), rows, rows, Options{Rerank: true})
		require.NoError(t, err)
		require.Equal(t, float64(min(n-1, 1)), m.MAPAtR)
	}
}
