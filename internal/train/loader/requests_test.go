package loader

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/storage/bucket/buckettest"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/sampler"
)

// A worker's adjacent images share a request, whichever of its shards they are in. Here all five images of a class are adjacent.
func TestRequestsForSpreadClasses(t *testing.T) {
	testenv.Long(t)
	const classes, images, shards = 40, 5, 8
	const rows = classes * images
	store := buckettest.StrictStore(t)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("METRIX_CACHE", "0")
	dir := t.TempDir() + "/set"
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 4 * classes, Images: images, Side: 16, Seed: 1}))
	set, err := dataset.Open(dir, "")
	require.NoError(t, err)
	require.NoError(t, dataset.Pack(t.Context(), "s3://runs/pack", set, dataset.PackOptions{}))
	packed, err := dataset.OpenPack("s3://runs/pack")
	require.NoError(t, err)
	defer func() { require.NoError(t, packed.Close()) }()
	var count atomic.Int64
	store.Delay(func(*http.Request) time.Duration {
		count.Add(1)
		return 0
	})
	src := source(t, false)
	src.Split, src.Images = packed.Train, packed.Train.Cache(0)
	requests := func(workers int, spread bool) int {
		src.Sampler, err = sampler.New(sampler.Config{Seed: 1, Shards: shards, Classes: classes, Images: images, Spread: spread}, packed.Train.ByClass(), nil)
		require.NoError(t, err)
		count.Store(0)
		for worker := range workers {
			l := Start(t.Context(), src, worker*rows/workers, (worker+1)*rows/workers, rows/shards, 0, 1)
			_, _, err := l.Next(t.Context())
			l.Close()
			require.NoError(t, err)
		}
		t.Logf("%d workers, spread %v: %.2f requests for each image", workers, spread, float64(count.Load())/rows)
		return int(count.Load())
	}
	whole := requests(1, false)
	require.LessOrEqual(t, whole, classes)
	require.Equal(t, whole, requests(1, true))
	require.Less(t, requests(2, true), rows*3/4)
	require.LessOrEqual(t, requests(shards, true), rows)
}
