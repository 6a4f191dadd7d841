package sampler

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

func TestClassesAreCutIntoGroupsOfDifferentImages(t *testing.T) {
	classes := training(1, 300, 1, 13)
	for _, remainder := range []string{"drop", "pad"} {
		cfg := Config{Seed: 3, Shards: 2, Classes: 4, Images: 4, BySize: remainder}
		s, err := New(cfg, classes, nil)
		require.NoError(t, err)
		const epochs = 20
		visits := make([]int, len(classes))
		for step := range run.Step(epochs * s.StepsPerEpoch()) {
			inBatch := map[int]bool{}
			for group := range slices.Chunk(s.Batch(step), cfg.Images) {
				class, images := group[0].Class, map[int]bool{}
				for _, item := range group {
					require.Contains(t, classes[class], item.Image)
					images[item.Image] = true
				}
				require.Len(t, images, min(cfg.Images, len(classes[class])))
				require.False(t, inBatch[class], "class %d is twice in step %d", class, step)
				inBatch[class] = true
				visits[class]++
			}
		}
		for class, images := range classes {
			want := map[string]int{"drop": len(images) / 4, "pad": (len(images) + 3) / 4}[remainder]
			require.InDelta(t, want, float64(visits[class])/epochs, 0.2*float64(want), "%s, %d images", remainder, len(images))
		}
	}
}

func TestAClassThatABatchHasWaitsForTheNext(t *testing.T) {
	require.Equal(t, [][]int{{0, 1}, {0, 2}, {0, 2}}, takeBatches([]int{0, 0, 0, 1, 2, 2, 3, 3}, 2, 4))
}

func TestBatchesBySizeDependOnSeedAndStepAlone(t *testing.T) {
	classes := training(2, 40, 2, 9)
	open := func(seed uint64, shards int) *Sampler {
		s, err := New(Config{Seed: seed, Shards: shards, Classes: 8, Images: 3, BySize: "drop"}, classes, nil)
		require.NoError(t, err)
		return s
	}
	walked := open(1, 1)
	for step := range run.Step(30) {
		require.Equal(t, walked.Batch(step), open(1, 4).Batch(step))
	}
	require.NotEqual(t, walked.Batch(0), open(2, 1).Batch(0))
	require.Equal(t, walked.StepsPerEpoch(), open(2, 1).StepsPerEpoch())
}

func TestAnEpochBySizeKeepsTheRowsOfItsBase(t *testing.T) {
	classes := training(3, 3000, 2, 12)
	rows := func(p, base int) int {
		s, err := New(Config{Shards: 1, Classes: p, Images: 4, BySize: "drop", BaseClasses: base, FullEpochs: true}, classes, nil)
		require.NoError(t, err)
		require.Len(t, s.Batch(run.Step(s.StepsPerEpoch()-1)), 4*p)
		return s.StepsPerEpoch() * s.Rows()
	}
	require.InEpsilon(t, rows(100, 0), rows(1000, 100), 0.06)
	require.InEpsilon(t, rows(1, 0), rows(1000, 1), 0.06)
	require.Less(t, float64(rows(1000, 0)), 0.8*float64(rows(100, 0)), "more groups are left over from larger batches")
}

func TestImpossibleSamplingBySizeIsRefused(t *testing.T) {
	classes := training(4, 10, 2, 3)
	for want, cfg := range map[string]Config{
		"with at least 4 images": {BySize: "drop"},
		"drop, pad or empty":     {BySize: "yes"},
		"super classes":          {BySize: "pad", SuperClasses: 1, Supers: make([]int, 10)},
	} {
		cfg.Shards, cfg.Classes, cfg.Images = 1, 2, 4
		_, err := New(cfg, classes, nil)
		require.ErrorContains(t, err, want)
	}
}

// The lengths of passes vary widely where a few classes have most groups.
func TestAnEpochBySizeHasTheMedianLengthOfFivePasses(t *testing.T) {
	differs := false
	for seed := range uint64(8) {
		s, err := New(Config{Seed: seed, Shards: 1, Classes: 6, Images: 1, BySize: "drop"}, training(seed, 12, 1, 60), nil)
		require.NoError(t, err)
		var shorter, longer int
		for i := range uint64(5) {
			switch length := len(s.passBySize(6, random.Of(0, random.ClassOrder, i))); {
			case length < s.StepsPerEpoch():
				shorter++
			case length > s.StepsPerEpoch():
				longer++
			}
		}
		require.LessOrEqual(t, max(shorter, longer), 2, "set %d", seed)
		differs = differs || shorter+longer == 4
	}
	require.True(t, differs, "no set has a median that only one pass has")
}

func TestAClassWithManyGroupsFillsOnlyOnePlaceOfABatch(t *testing.T) {
	classes := [][]int{{0, 1, 2, 3, 4, 5}, {6, 7}, {8}}
	_, err := New(Config{Shards: 1, Classes: 3, Images: 2, BySize: "drop"}, classes, nil)
	require.ErrorContains(t, err, "the training set has 2:")
}
