package step

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

func TestTheEstimateOfMemoryCountsOnlyTheMixesOfTheLevel(t *testing.T) {
	for level, want := range map[string][2]int{metrix.LevelNone: {0, 0}, metrix.LevelEmbed: {0, 0}, metrix.LevelInput: {2, 0}, metrix.LevelFeature: {0, 2}} {
		tr := open(t, testConfig(t, level, func(c *Config) { c.Mix.Hardest = 2 }))
		tr.devices = make([]engine.Accelerator, 3)
		place := places(t, testShards)[0]
		run, _ := tr.memoryOf(place, batch(place, 0))
		require.Equal(t, want, [2]int{run.MixedImages, run.MixedMaps}, level)
		require.Equal(t, []int{testShardRows, 2, testShards, testShardRows}, []int{run.Rows, run.Shards, run.Classes, run.ClassRows}, level)
	}
}

var errNoUpload = errors.New("no upload")

// locking is a steady accelerator that counts the values which it is asked to lock, and takes no rows.
type locking struct {
	engine.Accelerator
	steady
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
