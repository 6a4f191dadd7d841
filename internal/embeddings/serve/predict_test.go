package serve

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
)

func TestWithoutAThresholdTheClassIsSaidToBeOnlyTheNearest(t *testing.T) {
	decided := func(threshold *float64) *Prediction {
		p := &Prediction{Nearest: "boots", Similarity: 0.1}
		p.Decide(threshold)
		return p
	}
	p := decided(nil)
	require.Equal(t, "boots", *p.Class)
	require.Contains(t, p.Note, "only the nearest")
	require.Contains(t, p.String(), p.Note)
	require.Empty(t, decided(new(0.05)).Note)
	require.Nil(t, decided(new(0.2)).Class)
}

// The query lies at 0 degrees. Its nearest labelled image is a stray one of a, and all of b lies around it.
func TestThePredictionDependsNeitherOnTopNorOnUnlabelledImages(t *testing.T) {
	for _, unlabelled := range []int{0, 1, 200} {
		set := &vectors.Set{Dim: 2}
		add := func(label string, degrees float64) {
			sin, cos := math.Sincos(degrees * math.Pi / 180)
			set.X = append(set.X, float32(cos), float32(sin))
			set.Paths, set.Labels, set.Splits = append(set.Paths, fmt.Sprint(degrees)), append(set.Labels, label), append(set.Splits, "")
		}
		for range unlabelled {
			add("", 1)
		}
		add("a", 10)
		add("a", 110)
		add("b", 20)
		add("b", -20)
		for rule, want := range map[string]Prediction{evaluate.Nearest: {Nearest: "a", Similarity: 0.9848}, evaluate.Blend: {Nearest: "b", Similarity: (0.9397 + 1) / 2}} {
			for _, top := range []int{1, 3, 1000} {
				found, err := NewIndex(set, rule).Search(t.Context(), []float32{1, 0}, top, 2)
				require.NoError(t, err)
				require.Len(t, found[0].Hits, min(top, set.Len()))
				require.Equal(t, want.Nearest, found[0].Prediction.Nearest, "%s, top %d, %d unlabelled", rule, top, unlabelled)
				require.InDelta(t, want.Similarity, found[0].Prediction.Similarity, 1e-4)
			}
		}
	}
}
