package worker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
)

// Where the network is cut changes nothing but what is mixed: without feature mixing the run is the same,
// with it the same on any number of workers.
func TestCutByName(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	set := []string{"model.norm=batch", "train.steps=6", "mix.level=input"}
	want, wantResult := undisturbed(t, parse(t, set...))
	got, gotResult := trainWith(t, parse(t, append(set, "model.cut=conv2")...), 2)
	requireSameRun(t, want, got, wantResult, gotResult)

	set = []string{"model.norm=batch", "train.steps=6", "mix.level=feature", "mix.feature.hardest=2"}
	last, _ := undisturbed(t, parse(t, set...))
	set = append(set, "model.cut=conv2")
	want, wantResult = undisturbed(t, parse(t, set...))
	require.NotEqual(t, losses(last), losses(want))
	got, gotResult = trainWith(t, parse(t, append(set, "batch.micro=6")...), 3)
	requireSameRun(t, want, got, wantResult, gotResult)
}

// Images that are fetched from their owners equal the images that a worker would load itself.
func TestFetchedImagesAreTheLoadedOnes(t *testing.T) {
	t.Parallel()
	set := []string{"mix.level=input", "mix.input.hardest=2", "train.steps=6"}
	want, wantResult := trainWith(t, parse(t, set...), 3)
	r := parse(t, append(set, "mix.images=fetch")...)
	for _, w := range []int{1, 3} {
		got, gotResult := trainWith(t, r, w)
		requireSameRun(t, want, got, wantResult, gotResult)
		if w == 3 {
			require.Greater(t, got[2].SentBytes, want[2].SentBytes, "they do travel")
		}
	}
}

// With mix.level random every level has its own weight, lambda, pairs and number of hardest negatives, and
// the step log says which was drawn.
func TestRandomLevelMixesAsItsLevelSays(t *testing.T) {
	t.Parallel()
	r := parse(t, "mix.level=random", "mix.input.weight=0.1", "mix.feature.pairs=anchor_negative", "mix.feature.hardest=2",
		"mix.embed.pairs=positive_negative", "mix.embed.per=pair", "mix.embed.alpha=1", "train.steps=12")
	want, wantResult := undisturbed(t, r)
	seen := map[string]int{}
	for _, rec := range want {
		if rec.Loss == nil {
			continue
		}
		seen[rec.MixLevel]++
		require.NotZero(t, rec.Loss.Mixed, "the step mixes")
		drawn := metrix.DrawMix(r.Mix.Config(), r.Seed, rec.Step-1)
		require.Equal(t, drawn.Level, rec.MixLevel)
		require.Equal(t, drawn.Pairs.String(), rec.MixPairs)
		switch rec.MixLevel {
		case metrix.LevelInput:
			require.Equal(t, 0.1, drawn.Weight)
		case metrix.LevelFeature:
			require.Equal(t, "anchor_negative", rec.MixPairs)
			require.Equal(t, 2, drawn.Hardest)
		case metrix.LevelEmbed:
			require.Equal(t, "positive_negative", rec.MixPairs)
			require.NotNil(t, drawn.PerPair)
			require.Zero(t, rec.Lambda, "there is no single one")
		}
	}
	require.Len(t, seen, 3, "each level was drawn: %v", seen)
	got, gotResult := trainWith(t, r, 3)
	requireSameRun(t, want, got, wantResult, gotResult)
}

// A memory counts, and so does mixing with it.
func TestMemoryCounts(t *testing.T) {
	t.Parallel()
	var first []float64
	for _, set := range [][]string{nil, {"memory.size=61"}, {"memory.size=61", "mix.memory=yes"}} {
		records, _ := undisturbed(t, parse(t, append(set, "train.steps=2")...))
		require.NotContains(t, first, losses(records)[1])
		first = append(first, losses(records)[1])
	}
}
