package metrix_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// defaultMix is the paper's setting at the embedding level.
func defaultMix() metrix.MixConfig {
	return metrix.MixConfig{Level: metrix.LevelEmbed, Weight: 0.4, Alpha: 2, Pairs: "both", Per: "step"}
}

func TestDrawMixIsAFunctionOfSeedAndStep(t *testing.T) {
	cfg := defaultMix()
	a, b := metrix.DrawMix(cfg, 7, 12), metrix.DrawMix(cfg, 7, 12)
	require.Equal(t, a, b)
	require.InDelta(t, 0.27894051975602968, a.Lambda, 1e-15) // Beta(2, 2), recorded in internal/numeric/random
	require.NotEqual(t, a.Lambda, metrix.DrawMix(cfg, 7, 13).Lambda)
	require.NotEqual(t, a.Lambda, metrix.DrawMix(cfg, 8, 12).Lambda)

	types := map[metrix.PairType]int{}
	var mean float64
	for step := range run.Step(4000) {
		m := metrix.DrawMix(cfg, 1, step)
		types[m.Pairs]++
		mean += m.Lambda / 4000
	}
	require.InDelta(t, 2000, types[metrix.PositiveNegative], 150)
	require.InDelta(t, 2000, types[metrix.AnchorNegative], 150)
	require.InDelta(t, 0.5, mean, 0.02)
}

// Lambda of a pair depends on (seed, step, pair) and on nothing else: not on how many rows there
// are, and not on which rows were asked for before.
func TestDrawMixPerPair(t *testing.T) {
	cfg := defaultMix()
	cfg.Per, cfg.Pairs = "pair", "positive_negative"
	m := metrix.DrawMix(cfg, 7, 12)
	long, short := make([]float32, 50), make([]float32, 20)
	m.PerPair(long, 3)
	metrix.DrawMix(cfg, 7, 12).PerPair(short, 3)
	require.Equal(t, long[:20], short)
	m.PerPair(short, 4)
	require.NotEqual(t, long[:20], short)
	for _, x := range long {
		require.True(t, x > 0 && x < 1)
	}
}

func TestDrawMixFollowsItsConfig(t *testing.T) {
	cfg := defaultMix()
	cfg.Level = "none"
	require.Zero(t, metrix.DrawMix(cfg, 1, 1).Weight)
	cfg = defaultMix()
	cfg.Hardest, cfg.Weight = 3, 0.2
	for step := range run.Step(20) {
		cfg.Pairs = "anchor_negative"
		m := metrix.DrawMix(cfg, 1, step)
		require.Equal(t, metrix.AnchorNegative, m.Pairs)
		require.Equal(t, "anchor_negative", m.Pairs.String())
		require.Equal(t, 3, m.Hardest)
		require.Equal(t, 0.2, m.Weight)
		cfg.Pairs = "positive_negative"
		require.Equal(t, "positive_negative", metrix.DrawMix(cfg, 1, step).Pairs.String())
	}
}

func TestCheckMixKnowsWhatAFormMixes(t *testing.T) {
	cfg := defaultMix()
	require.NoError(t, metrix.CheckMix(form(t, "proxy_anchor", nil), cfg, 1))
	cfg.Pairs = "anchor_negative"
	require.NoError(t, metrix.CheckMix(form(t, "supcon", nil), cfg, 2))
	require.ErrorContains(t, metrix.CheckMix(form(t, "proxy_anchor", nil), cfg, 2), "positives with negatives only")
}

// The level is drawn from (seed, step) alone, about a third each, and each level has its own
// settings, or the config's where it has none.
func TestDrawMixOfARandomLevel(t *testing.T) {
	cfg := defaultMix()
	cfg.Level, cfg.Hardest, cfg.Memory = metrix.LevelRandom, 2, true
	cfg.Input = &metrix.LevelConfig{Weight: 0.1, Alpha: 1, Pairs: "positive_negative", Per: "step", Hardest: 1}
	cfg.Embed = &metrix.LevelConfig{Weight: 0.9, Alpha: 2, Pairs: "anchor_negative", Per: "pair"}
	count := map[string]int{}
	for step := range run.Step(3000) {
		m := metrix.DrawMix(cfg, 4, step)
		count[m.Level]++
		require.Equal(t, m.Level == metrix.LevelEmbed, m.Memory)
		switch m.Level {
		case metrix.LevelInput:
			require.Equal(t, 0.1, m.Weight)
			require.Equal(t, 1, m.Hardest)
			require.Equal(t, metrix.PositiveNegative, m.Pairs)
		case metrix.LevelFeature:
			require.Equal(t, 0.4, m.Weight)
			require.Equal(t, 2, m.Hardest)
			require.Equal(t, m.Lambda, metrix.DrawMix(cfg, 4, step).Lambda)
		case metrix.LevelEmbed:
			require.Equal(t, 0.9, m.Weight)
			require.Zero(t, m.Hardest)
			require.NotNil(t, m.PerPair)
			require.Equal(t, metrix.AnchorNegative, m.Pairs)
		}
	}
	for level, n := range count {
		require.InDelta(t, 1000, n, 120, level)
	}
	require.Len(t, count, 3)
	require.Equal(t, metrix.LevelNone, metrix.DrawMix(metrix.MixConfig{Level: metrix.LevelNone}, 1, 1).Level)
	var levels []string
	for step := range run.Step(8) { // part of what a seed means
		levels = append(levels, metrix.DrawMix(cfg, 4, step).Level)
	}
	require.Equal(t, []string{"embed", "embed", "embed", "feature", "embed", "input", "embed", "input"}, levels)
}

// Every ordered pair has its own lambda, which is the same however it is asked for.
func TestLambdasOfPairs(t *testing.T) {
	first, second := []int32{0, 0, 3, 2, 3}, []int32{1, 4, 2, 0, 1}
	require.Equal(t, []float32{0.25, 0.25, 0.25, 0.25, 0.25}, metrix.Mix{Lambda: 0.25}.Lambdas(5, first, second))
	got := metrix.Mix{PerPair: perPair}.Lambdas(5, first, second)
	for i := range first {
		row := make([]float32, 5)
		perPair(row, int(first[i]))
		require.Equal(t, row[second[i]], got[i])
	}
}

// Where every pair goes through the whole network not all negatives can be mixed.
func TestInputMixupNeedsHardest(t *testing.T) {
	cfg := defaultMix()
	cfg.Level = metrix.LevelFeature
	check := func() error { return metrix.CheckMix(form(t, "multi_similarity", nil), cfg, 4) }
	require.NoError(t, check())
	cfg.Level = metrix.LevelRandom
	require.ErrorContains(t, check(), "at level input")
	own := cfg.At(metrix.LevelInput)
	own.Hardest = 1
	cfg.Input = &own
	require.NoError(t, check())
}

func TestCheckMixOfEveryForm(t *testing.T) {
	cfg := defaultMix()
	check := func(name string) error { return metrix.CheckMix(form(t, name, nil), cfg, 4) }
	for _, name := range metrix.Forms() {
		cfg.Level = metrix.LevelNone
		require.NoError(t, check(name))
	}
	cfg.Level, cfg.Hardest = metrix.LevelRandom, 2
	require.NoError(t, check("supcon"))
	require.ErrorContains(t, check("triplet"), "set mix level to none")
	require.ErrorContains(t, check("recall_at_k"), "pairs to same_class and weight to 1")
	cfg.Level, cfg.Pairs, cfg.Weight = metrix.LevelEmbed, "same_class", 1
	require.NoError(t, check("recall_at_k"))
	require.ErrorContains(t, check("nca"), "same_class belongs to loss form recall_at_k")
	cfg.Pairs, cfg.Per, cfg.Memory = "both", "pair", true
	require.NoError(t, check("proxy_anchor"))
	require.ErrorContains(t, check("proxy_nca"), "no memory to mix with")
}

func TestDrawMixTakesThePairsOfItsConfig(t *testing.T) {
	for pairs, want := range map[string]metrix.PairType{"positive_negative": metrix.PositiveNegative, "anchor_negative": metrix.AnchorNegative, "same_class": metrix.SameClass} {
		cfg := defaultMix()
		cfg.Pairs = pairs
		require.Equal(t, want, metrix.DrawMix(cfg, 7, 12).Pairs, pairs)
	}
}
