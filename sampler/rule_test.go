package sampler

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

// withRule returns a sampler of two classes in a batch. Of its four classes, the second has no images.
func withRule(t *testing.T, build func([]Class) (Chooser, error)) (*Sampler, error) {
	t.Helper()
	name := fmt.Sprint("rule", len(Names()))
	Register(Rule{Name: name, Build: build})
	s, err := New(Config{Seed: 7, Shards: 2, Classes: 2, Images: 2}, [][]int{{0, 1, 2, 3}, nil, {4, 5}, {6, 7, 8}}, nil)
	require.NoError(t, err)
	return s, s.Use(name, []string{"a", "b", "c", "d"})
}

func TestARuleChoosesTheClassesOfEveryStep(t *testing.T) {
	s, err := withRule(t, func(classes []Class) (Chooser, error) {
		require.Equal(t, []Class{{"a", 4}, {"c", 2}, {"d", 3}}, classes)
		return func(seed uint64, step run.Step, _ int) []int { return []int{1 + (int(seed)+int(step)/3)%2, 0} }, nil
	})
	require.NoError(t, err)
	for _, step := range []run.Step{100, 0, 3, 7, 2} {
		var classes []int
		for _, item := range s.Batch(step) {
			classes = append(classes, item.Class)
		}
		first := 2 + (7+int(step)/3)%2
		require.Equal(t, []int{first, first, 0, 0}, classes, "step %d", step)
	}
	one, two := s.Batch(0), s.Batch(1)
	require.ElementsMatch(t, []int{0, 1, 2, 3}, []int{one[2].Image, one[3].Image, two[2].Image, two[3].Image})
}

func TestAWrongBatchOfARuleIsAnErrorAtItsStep(t *testing.T) {
	reused := []int{0, 1}
	for want, wrong := range map[string]func() []int{
		"chose 1 classes":           func() []int { return []int{0} },
		"chose 3 classes":           func() []int { return []int{0, 1, 2} },
		"chose class 3;":            func() []int { return []int{0, 3} },
		"chose class -1;":           func() []int { return []int{-1, 0} },
		`chose class 1 ("c") twice`: func() []int { return []int{1, 1} },
		"panicked: no weights":      func() []int { panic("no weights") },
		"must keep no state": func() []int {
			reused[1] = 3 - reused[1]
			return reused
		},
	} {
		for _, at := range []run.Step{3, 1001} {
			s, err := withRule(t, func([]Class) (Chooser, error) {
				return func(_ uint64, step run.Step, _ int) []int {
					if step == at {
						return wrong()
					}
					return []int{0, 1}
				}, nil
			})
			if at >= trialSteps {
				require.NoError(t, err)
				require.Len(t, s.Batch(at), s.Rows())
				require.NoError(t, s.Check(at-1))
				err = s.Check(at)
			}
			require.ErrorIs(t, err, ErrRule)
			require.ErrorContains(t, err, want)
			require.ErrorContains(t, err, fmt.Sprint("at step ", at))
		}
	}
}

func TestARuleCanRefuseTheClasses(t *testing.T) {
	s, err := withRule(t, func([]Class) (Chooser, error) { return nil, errors.New("no datasets") })
	require.ErrorContains(t, err, "no datasets")
	require.ErrorContains(t, s.Use("other", nil), "not registered")
}

func TestARuleNeedsTheNameOfEveryClass(t *testing.T) {
	s, _ := withRule(t, func([]Class) (Chooser, error) { return nil, errors.New("not used") })
	names := Names()
	require.ErrorContains(t, s.Use(names[len(names)-1], []string{"a", "b", "c"}), "needs the name of class 3, but there are 3 labels")
}
