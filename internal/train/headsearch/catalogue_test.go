package headsearch

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
)

// Each class has one labelled image, six unlabelled ones and three queries.
func TestGuessedLabelsAdaptACatalogue(t *testing.T) {
	s := noisy(t, 2)
	var test split.Fold
	for i := range s.Plan.Pool.Images {
		switch {
		case i%10 == 0:
			test.Train = append(test.Train, i)
		case i%10 < 4:
			test.Queries = append(test.Queries, i)
		default:
			s.Unlabelled = append(s.Unlabelled, s.featuresOfAll([]int{i}, dim)...)
		}
	}
	test.Gallery = test.Train
	test.Known = len(test.Queries)
	s.Plan.Test = test
	s.Plan.Validation = nil
	s.Plan.Guessed = 180
	s.Refits = false
	found, err := s.Run(t.Context())
	require.NoError(t, err)
	hits := func(h Head) float32 {
		sums := make([]float32, sumWidth)
		require.NoError(t, s.score(t.Context(), sums, h, dim, test))
		return sums[1]
	}
	require.Greater(t, hits(found.Final), hits(nil)+10)
	require.Nil(t, found.Threshold)

	s.Unlabelled = slices.Concat(make([]float32, dim), s.Unlabelled)
	again, err := s.Run(t.Context())
	require.NoError(t, err)
	require.Equal(t, found.Final, again.Final, "a broken image is left out")
}
