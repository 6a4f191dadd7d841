package split

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/recipe"
)

const headSearch = "model={features: cached, head: residual, search: auto, pretrained: weights, search_images: 1000}"

// lowered divides a set with bounds that are 200 times lower than the defaults.
func lowered(t *testing.T, set *dataset.Set, settings ...string) *Plan {
	t.Helper()
	r, err := recipe.Parse("r", []byte("{mix: {level: none}, eval: {held_out: 100, gallery: 500}}"), settings)
	require.NoError(t, err)
	p, err := New(set, r)
	require.NoError(t, err)
	_, err = p.Divide()
	require.NoError(t, err)
	return p
}

func classesOf(classes, images int) []int { return slices.Repeat([]int{images}, classes) }

func TestTheCostOfEvaluationDoesNotGrow(t *testing.T) {
	for _, images := range []int{2000, 5000} {
		for _, size := range []int{5, 20, 250} {
			set := unsplit(classesOf(images/size, size)...)
			p := lowered(t, set)
			require.Len(t, p.Validation[0].Train, images-200)
			for _, f := range []Fold{p.Test, p.Validation[0]} {
				require.Len(t, f.Queries, 100)
				require.Len(t, f.Gallery, 500)
				require.Equal(t, size < 250, f.Protocol() == recipe.ProtocolBoth, "a class beyond the bound is not held out")
			}
			require.False(t, HasStage(RefitStage, p.recipe, p))
			require.Len(t, p.Sampled(), 3)

			search := lowered(t, set, headSearch)
			require.Len(t, search.Featured, 1200)
			require.Len(t, search.Fitted(search.Validation[0].Train), 1000)
			require.Equal(t, p.Test, search.Test, "both methods are scored alike")
		}
	}
	asked := lowered(t, unsplit(classesOf(400, 5)...), "data.refit=yes")
	require.True(t, HasStage(RefitStage, asked.recipe, asked))
}

// For long-tailed sets with groups across classes, a bounded fold keeps related images on one side, and a match for each query.
func TestBoundedFoldsDoNotLeak(t *testing.T) {
	for seed := range uint64(24) {
		d := random.Of(seed, random.Test)
		var sizes []int
		for total := 0; total < 1500 || len(sizes) < 12; total += sizes[len(sizes)-1] {
			sizes = append(sizes, []int{1, 1, 1, 120}[seed%4]+d.IntN(1<<d.IntN(8)))
		}
		set := unsplit(sizes...)
		for i := range set.Train.Images {
			if d.IntN(4) == 0 {
				set.Train.Images[i].Group = 1 + i/8
			}
		}
		p := lowered(t, set, headSearch, fmt.Sprint("seed=", seed), "data.protocol="+[]string{"auto", "known", "new"}[seed%3])
		dealt := p.deal(p.Final, []string{"both", "known", "new"}[seed%3], oneOf(testParts), 0)[0]
		for _, returned := range without(p.Test.Train, without(p.Final, dealt)) {
			require.False(t, slices.ContainsFunc(p.Test.Queries, func(q int) bool { return p.Groups[q] == p.Groups[returned] }), "seed %d", seed)
		}
		for _, f := range []Fold{p.Test, p.Validation[0]} {
			require.InDelta(t, 75, len(f.Queries), 25, "seed %d", seed)
			require.LessOrEqual(t, len(f.Gallery), 500)
			require.Equal(t, f.Queries, without(f.Queries, f.Train))
			for _, q := range f.Queries {
				matches, _ := p.ofClasses(f.Gallery, []int{q})
				require.NotEmpty(t, without(matches, []int{q}), "seed %d", seed)
			}
			require.True(t, p.Featured == nil || len(without(slices.Concat(f.Queries, f.Gallery, p.Fitted(f.Train)), p.Featured)) == 0)
		}

		heir := lowered(t, set, "seed=99", "data.protocol="+p.recipe.Data.Protocol)
		heir.Inherited = true
		heir, err := heir.WithRoles(p.Groups, p.Roles())
		require.NoError(t, err)
		require.Equal(t, p.Test.Gallery, heir.Test.Gallery, "an inherited split is scored alike")
		require.Equal(t, p.Validation[0].Gallery, heir.Validation[0].Gallery)
	}
}

func TestAGivenTestSplitIsScoredWhole(t *testing.T) {
	for first, gallery := range map[int]int{0: 2000, 400: 1000} { // known classes, and new ones
		set := &dataset.Set{Train: split("a", 0, classesOf(400, 5)...), Test: split("b", first, classesOf(200, 5)...)}
		for _, setting := range []string{headSearch, "data.validation=0.25"} {
			p := lowered(t, set, setting)
			require.Len(t, p.Test.Queries, 1000)
			require.Len(t, p.Test.Gallery, gallery)
			require.Len(t, p.Validation[0].Queries, 100)
		}
	}
}

func TestBoundsLeaveSmallSetsAlone(t *testing.T) {
	set := unsplit(classesOf(50, 5)...)
	bounded, free := lowered(t, set), lowered(t, set, "eval={held_out: 0, gallery: 0}")
	require.Equal(t, free.Test, bounded.Test)
	require.Equal(t, free.Validation, bounded.Validation)
	require.Empty(t, bounded.Sampled())
	require.True(t, HasStage(RefitStage, bounded.recipe, bounded))
}
