package recipe

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Only an explicit 0 at the feature level mixes all feature maps, so that other recipes keep their results.
func TestAllNegativesAreOptIn(t *testing.T) {
	for _, c := range []struct {
		set  []string
		want int
	}{
		{[]string{"mix.level=feature"}, 1},
		{[]string{"mix.level=feature", "mix.hardest=0"}, 0},
		{[]string{"mix.level=embed", "mix.hardest=0"}, 1},
		{[]string{"mix.level=random", "mix.hardest=0"}, 1},
		{[]string{"mix.level=random", "mix.feature.hardest=0"}, 0},
	} {
		r, err := Load("cars/contrastive_baseline", c.set...)
		require.NoError(t, err)
		require.Equal(t, c.want, r.Mix.Feature.Hardest, c.set)
		require.Equal(t, 1, r.Mix.Input.Hardest, c.set)
	}
}

func TestAllNegativesAreRefusedWithTheRemedy(t *testing.T) {
	for set, words := range map[string]string{
		"model.pool=gem":     "9500 mixed feature maps of 2048x7x7, which take 3.55 GiB",
		"engine.name=cuda":   "use xla",
		"mix.partners=shard": "lower batch.shards",
		"batch.classes=400":  "the limit is",
	} {
		_, err := Load("cars/contrastive_metrix_feature", set)
		require.ErrorContains(t, err, words)
	}
}
