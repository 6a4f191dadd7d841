package sampler

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

// Each batch has c classes of each of G super classes, where super classes with fewer than c are merged. A pass shows every class.
func TestBatchesAreBalancedOverSuperClasses(t *testing.T) {
	for _, name := range []string{"super classes", "a large one"} {
		sc := scenarios()[name]
		s, err := New(sc.cfg, sc.classes, nil)
		require.NoError(t, err)
		group := map[int]int{} // the group of each class
		for i, classes := range s.supers {
			for _, c := range classes {
				group[s.numbers[c]] = i
			}
		}
		require.Len(t, group, len(sc.classes))
		each := sc.cfg.Classes / sc.cfg.SuperClasses
		shown := map[int]bool{}
		for step := range run.Step(s.steps) {
			count := map[int]int{}
			items := s.Batch(step)
			for i := 0; i < len(items); i += sc.cfg.Images {
				count[group[items[i].Class]]++
				shown[items[i].Class] = true
			}
			require.Len(t, count, sc.cfg.SuperClasses, name)
			for _, n := range count {
				require.Equal(t, each, n, name)
			}
		}
		assert.Len(t, shown, len(sc.classes), name)
	}
}

func TestTooFewSuperClasses(t *testing.T) {
	_, err := New(Config{Shards: 1, Classes: 6, Images: 2, SuperClasses: 3, Supers: make([]int, 20)}, training(1, 20, 3, 3), nil)
	require.ErrorContains(t, err, "which has 1: lower the super classes per batch")
}

func TestSupersAreOneIntPerClass(t *testing.T) {
	for _, supers := range []any{nil, make([]int, 19), make([]int32, 20)} {
		_, err := New(Config{Shards: 1, Classes: 6, Images: 2, SuperClasses: 1, Supers: supers}, training(1, 20, 3, 3), nil)
		require.ErrorContains(t, err, "must be an []int with the super class of each of the 20 classes")
	}
}
