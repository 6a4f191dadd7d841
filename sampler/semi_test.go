package sampler

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// loose are n unlabelled images with numbers from 10 000.
func loose(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = 10_000 + i
	}
	return out
}

func newSemi(t *testing.T, seed uint64, shards, images, perStep int) *Sampler {
	t.Helper()
	s, err := New(Config{Seed: seed, Shards: shards, Classes: 4 * shards, Images: 2, Unlabelled: perStep}, training(seed, 6*shards, 2, 5), loose(images))
	require.NoError(t, err)
	return s
}

func TestSemiBatchesAreLaidOutByShard(t *testing.T) {
	const shards, perStep = 3, 6
	s, alone := newSemi(t, 5, shards, 40, perStep), newSemi(t, 5, shards, 0, 0)
	require.Equal(t, 4*shards*2+perStep, s.Rows())
	for step := range run.Step(30) {
		items, labelled := s.Batch(step), alone.Batch(step)
		require.Len(t, items, s.Rows())
		var classes []Item
		for shard := range shards {
			own := shardItems(s, items, shard)
			require.Len(t, own, 8+2)
			classes = append(classes, own[:8]...)
			for _, it := range own[8:] {
				require.Equal(t, NoClass, it.Class)
				require.GreaterOrEqual(t, it.Image, 10_000)
			}
		}
		require.Equal(t, labelled, classes, "unlabelled images change nothing for the others")
	}
}

// Every image once before any twice, over whole rounds; a step never holds an image twice, and no
// two rows of the run share what keys their augmentation.
func TestUnlabelledImagesTakeTurns(t *testing.T) {
	for _, c := range []struct{ images, perStep, steps int }{{40, 8, 5}, {41, 8, 6}, {8, 8, 1}, {13, 4, 4}, {9, 8, 2}} {
		s := newSemi(t, uint64(c.images), 4, c.images, c.perStep)
		keys := map[Item]bool{}
		for number := range 4 {
			used := map[int]int{}
			for i := range c.steps {
				held := map[int]bool{}
				for _, it := range s.Batch(run.Step(number*c.steps + i)) {
					if it.Class != NoClass {
						continue
					}
					require.Equal(t, number, it.Epoch)
					require.Equal(t, used[it.Image], it.Use)
					require.True(t, it.Use == 0 || len(used) == c.images, "an image comes twice before all came once")
					require.False(t, held[it.Image], "a step holds an image twice")
					require.False(t, keys[it])
					held[it.Image], keys[it] = true, true
					used[it.Image]++
				}
			}
			require.Len(t, used, c.images)
		}
	}
}

func TestSemiBatchIsAFunctionOfSeedAndStep(t *testing.T) {
	want := map[run.Step][]Item{}
	first := newSemi(t, 7, 2, 23, 4)
	for step := range run.Step(40) {
		want[step] = first.Batch(step)
	}
	shared := newSemi(t, 7, 2, 23, 4)
	var wg sync.WaitGroup
	for g := range uint64(4) {
		wg.Go(func() {
			for _, step := range random.Of(g, random.Test).Perm(len(want)) {
				if fmt.Sprint(want[run.Step(step)]) != fmt.Sprint(shared.Batch(run.Step(step))) {
					t.Errorf("goroutine %d got another batch at step %d", g, step)
				}
			}
		})
	}
	wg.Wait()
	require.NotEqual(t, want[0], newSemi(t, 8, 2, 23, 4).Batch(0))
	require.NotEqual(t, want[0][8:10], want[6][8:10], "each round has its own order")
}

func TestClassesWithoutLabelsAreLeftOut(t *testing.T) {
	s, err := New(Config{Shards: 1, Classes: 2, Images: 2, Unlabelled: 2}, [][]int{{}, {0, 1}, nil, {2, 3}, {4, 5}}, loose(4))
	require.NoError(t, err)
	number := map[int]int{0: 1, 1: 1, 2: 3, 3: 3, 4: 4, 5: 4}
	for step := range run.Step(10) {
		for _, it := range s.Batch(step) {
			if it.Image < 10_000 {
				require.Equal(t, number[it.Image], it.Class)
			}
		}
	}
}
