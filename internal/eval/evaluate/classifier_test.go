package evaluate

import (
	"cmp"
	"math"
	"slices"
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

// plainLocalMean is plainBlend for the rule LocalMean.
func plainLocalMean(rows retrieval.Rows, q int) (class int32, score float64) {
	row := func(i int) []float32 { return rows.X[i*rows.Dim:][:rows.Dim] }
	similarity := func(of ...int) float64 {
		var dot, squares float64
		for k, v := range row(q) {
			sum := 0.0
			for _, i := range of {
				sum += float64(row(i)[k])
			}
			dot += sum * float64(v)
			squares += sum * sum
		}
		return dot / math.Sqrt(squares)
	}
	classes := map[int32][]int{}
	for i, label := range rows.Labels {
		if rows.IDs[i] != rows.IDs[q] {
			classes[label] = append(classes[label], i)
		}
	}
	score = -1
	for label, members := range classes {
		slices.SortFunc(members, func(a, b int) int { return cmp.Compare(similarity(b), similarity(a)) })
		for n := 1; n <= min(8, len(members)); n++ {
			if s := similarity(members[:n]...); s > score {
				class, score = label, s
			}
		}
	}
	return class, score
}

// The classes have 1 to 20 images, in groups of two. A centroid that had the query or its group would score higher.
func TestTheRulesMatchTheirDefinitions(t *testing.T) {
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
	for rule, plain := range map[string]func(retrieval.Rows, int) (int32, float64){Blend: plainBlend, LocalMean: plainLocalMean} {
		s := Searches{Rule: rule}
		require.NoError(t, s.Add(t.Context(), rows, rows, 0, 2))
		worst := 0.0
		for q, found := range s.known {
			class, score := plain(rows, q)
			require.Equal(t, class == rows.Labels[q], found.correct, "%s, query %d", rule, q)
			worst = max(worst, math.Abs(score-float64(found.similarity)))
		}
		t.Log(rule, "largest difference:", worst)
		require.Less(t, worst, 1e-6)
		require.Equal(t, 30, s.Accuracy().Of, "the first two classes have no other group to find")
	}
}

// The labels are random, so a class has many looks, and in few dimensions the mean of another class often lies on the query.
func TestAnIndexedImageAlwaysGetsItsOwnClass(t *testing.T) {
	for seed := range uint64(40) {
		draw := random.Of(seed, random.Test)
		rows := retrieval.Rows{Dim: 4 << draw.IntN(5)}
		classes, offset := 2+draw.IntN(20), float64(draw.IntN(3))
		for range 2 + draw.IntN(200) {
			for range rows.Dim {
				rows.X = append(rows.X, float32(offset+draw.Norm()))
			}
			rows.Labels = append(rows.Labels, int32(draw.IntN(classes)))
		}
		metrix.Normalize(rows.X, rows.X, rows.Dim)
		for _, rule := range []string{Nearest, Blend, LocalMean} {
			found := make([]search, rows.Len())
			require.NoError(t, NewClassifier(rows, rule).classify(t.Context(), found, rows, retrieval.Options{Threads: 1}))
			for q, f := range found {
				require.True(t, f.correct, "seed %d, %s, image %d", seed, rule, q)
				require.InDelta(t, 1, f.similarity, 1e-5, "no threshold may call it unknown")
			}
		}
	}
}
