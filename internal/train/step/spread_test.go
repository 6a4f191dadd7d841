package step

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// spreadRows is an order of the rows of four classes of three, in which each class lies in both of two shards.
var spreadRows = classorder.Order{0, 3, 6, 9, 1, 7, 4, 10, 11, 2, 8, 5}

// spreadConfig has two shards, and mixes feature maps with all negatives.
func spreadConfig(t *testing.T, form, per string) Config {
	return testConfig(t, metrix.LevelFeature, wideMaps, func(c *Config) {
		c.Loss, _ = metrix.NewForm(form, nil)
		c.Shards, c.Mix.Hardest, c.Mix.Per, c.Mix.Weight = 2, 0, per, 2
		c.Optimizer.Name, c.Schedule.Base = "sgd", 0.1
	})
}

// stepInOrder takes a step on the rows of batch in an order. It returns the outcome, and how each weight has moved.
func stepInOrder(t *testing.T, c Config, order classorder.Order) (out Outcome, moved []float32, fused bool) {
	alone := places(t, c.Shards)[0]
	tr, place := open(t, c), NewPlace(alone.Ring, 0, []run.Shards{alone.Own}, c.Rows/c.Shards)
	b := batch(place, 0)
	b.Items, b.Labels = classorder.Apply(order, b.Items), classorder.Apply(order, b.Labels)
	_, fused, _ = tr.PathOf(place, b)
	moved = slices.Clone(tr.blocks.Weights)
	out, err := tr.Step(t.Context(), place, b)
	require.NoError(t, err)
	_, err = tr.State()
	require.NoError(t, err)
	for i, w := range tr.blocks.Weights {
		moved[i] = w - moved[i]
	}
	return out, moved, fused
}

func requireSameStep(t *testing.T, want, got Outcome, wantMoved, moved []float32) {
	require.InEpsilon(t, want.Loss.Total(), got.Loss.Total(), 1e-4)
	var difference, norm float64
	for i, w := range wantMoved {
		difference, norm = math.Hypot(difference, float64(moved[i]-w)), math.Hypot(norm, float64(w))
	}
	require.Less(t, difference/norm, 1e-3)
}

// Without batch norm, the order of the rows changes only the rounding.
func TestSpreadClassesGiveTheStepOfWholeOnes(t *testing.T) {
	for name, c := range map[string]Config{
		"all negatives": spreadConfig(t, "multi_similarity", "class"),
		"embeddings within shards": testConfig(t, metrix.LevelEmbed, drawPerClass, func(c *Config) {
			c.Shards, c.Mix.WithinShards, c.Optimizer.Name, c.Schedule.Base = 2, true, "sgd", 0.1
		}),
	} {
		t.Run(name, func(t *testing.T) {
			want, wantMoved, _ := stepInOrder(t, c, nil)
			got, moved, _ := stepInOrder(t, c, spreadRows)
			requireSameStep(t, want, got, wantMoved, moved)
			require.InDelta(t, want.Similarity, got.Similarity, 1e-5)
		})
	}
}

func TestSpreadClassesStayFusedOnXLA(t *testing.T) {
	testenv.Long(t)
	e := onXLA(t, 2)
	embeddings := spreadConfig(t, "multi_similarity", "class")
	embeddings.Mix.Level, embeddings.Mix.WithinShards = metrix.LevelEmbed, true
	for name, c := range map[string]Config{
		"pairs":                    spreadConfig(t, "contrastive_euclidean", "class"),
		"proxies as anchors":       spreadConfig(t, "proxy_anchor", "class"),
		"proxies as candidates":    spreadConfig(t, "proxy_nca", "pair"),
		"embeddings within shards": embeddings,
	} {
		t.Run(name, func(t *testing.T) {
			want, wantMoved, _ := stepInOrder(t, c, spreadRows)
			c.Engine = e
			got, moved, fused := stepInOrder(t, c, spreadRows)
			require.True(t, fused)
			requireSameStep(t, want, got, wantMoved, moved)
		})
	}
}

// xla compiles a program for each size of a range of anchors.
func TestShardsOfSpreadClassesHaveEquallyManyMixesOfTheSameClass(t *testing.T) {
	tr, place := open(t, testConfig(t, metrix.LevelNone)), places(t, testShards)[0]
	b := batch(place, 0)
	b.Labels = classorder.Apply(spreadRows, b.Labels)
	s := tr.newStep(place, b)
	defer s.release()
	_, starts := metrix.Mix{Weight: 1, Pairs: metrix.SameClass}.Enlarged(s.lossBatch())
	require.Equal(t, []int{6, 12, 18}, []int{starts[3], starts[6], starts[9]})
}

func TestTheMemoryEstimateCountsSpreadClasses(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, func(c *Config) { c.Engine = onXLA(t, 1) })
	place := places(t, testShards)[0]
	b := batch(place, 0)
	b.Labels = classorder.Apply(spreadRows, b.Labels)
	estimate, _ := open(t, c).memoryOf(place, b)
	require.Equal(t, []int{4, 3}, []int{estimate.Classes, estimate.ClassRows})
}
