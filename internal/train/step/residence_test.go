package step

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

func TestTheEstimateOfMemoryCountsOnlyTheMixesOfTheLevel(t *testing.T) {
	for level, want := range map[string][2]int{metrix.LevelNone: {0, 0}, metrix.LevelEmbed: {0, 0}, metrix.LevelInput: {2, 0}, metrix.LevelFeature: {0, 2}} {
		tr := open(t, testConfig(t, level, func(c *Config) { c.Mix.Hardest = 2 }))
		tr.devices = make([]engine.Accelerator, 3)
		place := places(t, testShards)[0]
		run, _ := tr.memoryOf(place, batch(place, 0))
		require.Equal(t, want, [2]int{run.MixedImages, run.MixedMaps}, level)
		require.Equal(t, []int{testShardRows, 2, testShards, testShardRows}, []int{run.Rows, run.Shards, run.Classes, run.ClassRows}, level)
		require.False(t, run.ThroughHost, "a single worker sends no gradients")
	}
}

var errNoUpload = errors.New("no upload")

// locking is a steady accelerator that counts the values which it is asked to lock, and takes no rows.
type locking struct {
	engine.Accelerator
	imageSlots
	locked int
}

func (l *locking) LockImages(x engine.Input) { l.locked += len(x.Floats) }

func (*locking) Upload(engine.Input, int, model.Shape) (engine.DeviceRows, error) {
	return nil, errNoUpload
}

// The memory of a batch that is not loaded whole holds one shard at a time.
func TestOnlyTheImagesOfALoadedBatchAreLocked(t *testing.T) {
	tr, place := open(t, testConfig(t, metrix.LevelNone)), places(t, testShards)[0]
	for loaded, want := range map[bool]int{false: 0, true: testRows * tr.cfg.Network.Input.Size()} {
		device := new(locking)
		tr.devices = []engine.Accelerator{device}
		b := batch(place, 0)
		b.Loaded = loaded
		_, err := (&step{Trainer: tr, place: place}).upload(b)
		require.ErrorIs(t, err, errNoUpload)
		require.Equal(t, want, device.locked)
	}
}

func TestImagesAreStoredOnlyIfTheyAreSentAndNotHeld(t *testing.T) {
	for _, cache := range []bool{false, true} {
		for _, sent := range []bool{false, true} {
			c := testConfig(t, metrix.LevelInput)
			c.GradientCache = cache
			c.Mix.FetchImages = sent
			tr := open(t, c)
			stepped(t, tr, 0, 1)
			require.Equal(t, cache && sent, tr.stores.own.Width() > 0, "gradient cache %v, sent %v", cache, sent)
		}
	}
}

// sized is an accelerator with a limit in bytes, that can reserve room for so many forward passes.
type sized struct {
	engine.Accelerator
	network *model.Network
	limit   int64
	held    int64 // bytes that other processes hold
	passes  int
}

func (s sized) Memory() (gpumemory.Run, int64)      { return gpumemory.Run{Network: s.network}, s.limit }
func (s sized) EmptyLimit() int64                   { return s.limit + s.held }
func (s sized) Reserve(passes, _ int, _ int64) bool { return passes <= s.passes }

func TestTheResidenceFollowsTheMemoryOfTheDevices(t *testing.T) {
	const ample = 1 << 40
	onDevice := residence{onDevice: true}
	for name, test := range map[string]struct {
		level          string
		cache, loaded  bool
		shards, passes int
		limit          int64
		want           residence
	}{
		"no cache":                      {metrix.LevelNone, false, true, 4, 0, ample, onDevice},
		"room for all shards":           {metrix.LevelNone, true, true, 4, 4, ample, onDevice},
		"room for three":                {metrix.LevelNone, true, true, 4, 3, ample, residence{cache: true, onDevice: true, keptShards: 2}},
		"room for two":                  {metrix.LevelNone, true, true, 4, 2, ample, residence{cache: true, onDevice: true, keptShards: 1}},
		"room for one, without a limit": {metrix.LevelNone, true, true, 4, 1, 0, residence{cache: true, onDevice: true}},
		"room for none":                 {metrix.LevelNone, true, true, 4, 0, 0, residence{cache: true}},
		"a batch that is not loaded":    {metrix.LevelNone, true, false, 2, 4, ample, residence{cache: true}},
		"a single shard":                {metrix.LevelNone, true, true, 1, 0, ample, onDevice},
		"room for shards and mixes":     {metrix.LevelInput, true, true, 2, 4, ample, onDevice},
		"no room for the last mixes":    {metrix.LevelInput, true, true, 2, 3, ample, residence{cache: true, onDevice: true}},
	} {
		tr := open(t, testConfig(t, test.level, func(c *Config) { c.GradientCache = test.cache }))
		tr.devices = []engine.Accelerator{sized{network: tr.cfg.Network, limit: test.limit, passes: test.passes}}
		place := NewPlace(nil, 0, []run.Shards{{Count: test.shards}}, testShardRows)
		b := batch(place, 0)
		b.Loaded = test.loaded
		require.Equal(t, test.want, tr.fitResidence(place, b), name)

		tr.devices[0] = sized{network: tr.cfg.Network, limit: 1}
		require.ErrorContains(t, tr.fitResidence(place, b).refusal, "would run out of memory", name)

		tr.devices[0] = sized{network: tr.cfg.Network, limit: 1, held: ample}
		require.NoError(t, tr.fitResidence(place, b).refusal, "%s: what other processes hold refuses no run", name)
	}
}
