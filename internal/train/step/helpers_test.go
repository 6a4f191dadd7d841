package step

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

const (
	testShards, testShardRows = 4, 3
	testRows                  = testShards * testShardRows
	testSide                  = 16
)

// testConfig is a small network on the reference engine with the given mixing, changed by edit.
func testConfig(t *testing.T, level string, edit ...func(*Config)) Config {
	t.Helper()
	network, err := model.Build(model.Spec{Arch: "conv4", Side: testSide, Dim: 6, Width: 8})
	require.NoError(t, err)
	c := Config{
		Seed: 3, Network: network, Engine: gorgonia.New(), Threads: 1, Rows: testRows, Shards: testShards,
		Classes: 6, Optimizer: optim.DefaultConfig(), ProxyRate: 1, PerEpoch: 5,
		Schedule: optim.Schedule{Name: "constant", Base: 1e-3, Epochs: 1},
	}
	c.Mix.MixConfig = metrix.MixConfig{Weight: 0.4, Alpha: 2, Pairs: "both", Per: "step"}
	if c.Mix.Level = level; level != metrix.LevelEmbed {
		c.Mix.Hardest = 1
	}
	c.Loss, err = metrix.NewForm("multi_similarity", nil)
	require.NoError(t, err)
	for _, do := range edit {
		do(&c)
	}
	return c
}

// transformer makes the network one of tokens, which are mixed between two of its blocks.
func transformer(c *Config) {
	c.Network, _ = model.Build(model.Spec{Arch: "vit4", Side: testSide, Dim: 6, Width: 8, Cut: "blocks.1", DropPath: 0.5})
}

// drawPerClass gives each class its own lambda and pair type.
func drawPerClass(c *Config) { c.Mix.Per = "class" }

func open(t testing.TB, c Config) *Trainer {
	t.Helper()
	tr, err := New(c)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	require.NoError(t, tr.Initialize())
	return tr
}

// batch is a batch of noise, a class a shard; place owns the images that it gives.
func batch(place *Place, at run.Step) *Batch { return batchOf(place, at, testRows, testShardRows) }

// batchOf is batch with so many rows, and images of each class.
func batchOf(place *Place, at run.Step, rows, images int) *Batch {
	const size = 3 * testSide * testSide
	b := &Batch{Step: at}
	for i := range rows {
		b.Items = append(b.Items, sampler.Item{Image: i, Class: i / images})
		b.Labels = append(b.Labels, int32(i/images))
	}
	b.Load = func(_ context.Context, dst []float32, items []sampler.Item) error {
		for i, it := range items {
			r := random.Of(9, random.Test, uint64(at), uint64(it.Image))
			for k := range dst[i*size:][:size] {
				dst[i*size+k] = float32(r.Norm())
			}
		}
		return nil
	}
	b.Images = func(lo, hi int) (engine.Input, error) {
		x := make([]float32, (hi-lo)*size)
		return engine.Input{Floats: x}, b.Load(context.Background(), x, b.Items[place.lo+lo:place.lo+hi])
	}
	return b
}

// places returns the Places of workers that own the given numbers of shards.
func places(t testing.TB, counts ...int) []*Place {
	t.Helper()
	return placesOver(t, func(inner allreduce.Transport) allreduce.Transport { return inner }, counts...)
}

// placesOver is places with a network between them.
func placesOver(t testing.TB, network func(allreduce.Transport) allreduce.Transport, counts ...int) []*Place {
	t.Helper()
	return placesWith(t, func(_ *allreduce.Config, inner allreduce.Transport) allreduce.Transport { return network(inner) }, counts...)
}

// placesWith is placesOver with a network that may change the configuration of each ring.
func placesWith(t testing.TB, network func(*allreduce.Config, allreduce.Transport) allreduce.Transport, counts ...int) (out []*Place) {
	t.Helper()
	var members []run.Shards
	first := 0
	for _, n := range counts {
		members = append(members, run.Shards{First: run.Shard(first), Count: n})
		first += n
	}
	for rank, transport := range allreduce.Memory(len(counts)) {
		rc := allreduce.DefaultConfig()
		rc.Run, rc.Generation, rc.World, rc.Rank = "tiny", 1, len(counts), run.Rank(rank)
		transport = network(&rc, transport)
		ring, err := allreduce.New(rc, transport)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, ring.Close()) })
		place := NewPlace(ring, rc.Rank, members, testShardRows)
		out = append(out, place)
	}
	return out
}
