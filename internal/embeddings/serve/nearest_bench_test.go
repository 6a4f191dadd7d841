package serve

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// BenchmarkPredictionRules times the search for one embedded query in an index of SOP's size, by each rule.
func BenchmarkPredictionRules(b *testing.B) {
	const images, dim = 60_000, 384
	set := new(vectors.Set)
	set.Dim = dim
	r := random.Of(1, random.Test)
	for i := range images {
		set.Labels = append(set.Labels, fmt.Sprint(i/5))
		for range dim {
			set.X = append(set.X, float32(r.Float64()-0.5))
		}
	}
	set.Paths, set.Splits = set.Labels, make([]string, images)
	for _, rule := range []string{evaluate.Nearest, evaluate.Blend, evaluate.LocalMean} {
		index := NewIndex(set, rule)
		b.Run(rule, func(b *testing.B) {
			for b.Loop() {
				_, err := index.Search(b.Context(), set.X[:dim], DefaultTop, 1)
				require.NoError(b, err)
			}
		})
	}
}
