package evaluate

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/retrieval"
)

// plainBlend scores every class for a query, without the rows that have its ID.
func plainBlend(rows retrieval.Rows, q int) (class int32, score float64) {
	dot := func(a, b []float32) (sum float64) {
		for k := range a {
			sum += float64(a[k]) * float64(b[k])
		}
		return sum
	}
	query, nearest, sums := rows.X[q*rows.Dim:][:rows.Dim], map[int32]float64{}, map[int32][]float32{}
	for i, label := range rows.Labels {
		if rows.IDs[i] == rows.IDs[q] {
			continue
		}
		row := rows.X[i*rows.Dim:][:rows.Dim]
		if sums[label] == nil {
			sums[label], nearest[label] = make([]float32, rows.Dim), -1
		}
		nearest[label] = max(nearest[label], dot(query, row))
		for k, v := range row {
			sums[label][k] += v
		}
	}
	score = -1
	for label, sum := range sums {
		if s := (nearest[label] + dot(query, sum)/math.Sqrt(dot(sum, sum))) / 2; s > score {
			class, score = label, s
		}
	}
	return class, score
}

// The classes have 1 to 20 images, in groups of two. A centroid that had the query or its group would score higher.
func TestTheBlendMatchesItsDefinition(t *testing.T) {
	rows := retrieval.Rows{Dim: 8}
	for class, size := range []int{1, 2, 3, 7, 20} {
		for i := range size {
			motif, own := random.Of(1, random.Test, uint64(class)), random.Of(2, random.Test, uint64(rows.Len()))
			for range rows.Dim {
				rows.X = append(rows.X, float32(motif.Norm()+own.Norm()))
			}
			rows.Labels, rows.IDs = append(rows.Labels, int32(class)), append(rows.IDs, int64(100*class+i/2))
		}
	}
	metrix.Normalize(rows.X, rows.X, rows.Dim)
	s := Searches{Rule: Blend}
	require.NoError(t, s.Add(t.Context(), rows, rows, 0, 2))
	worst := 0.0
	for q, found := range s.known {
		class, score := plainBlend(rows, q)
		require.Equal(t, class == rows.Labels[q], found.correct, "query %d", q)
		worst = max(worst, math.Abs(score-float64(found.similarity)))
	}
	t.Log("largest difference:", worst)
	require.Less(t, worst, 1e-6)
	require.Equal(t, 30, s.Accuracy().Of, "the first two classes have no other group to find")
}
