package loader

import (
	"context"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/sampler"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

func source(t *testing.T, byShard bool) *Source {
	dir := t.TempDir() + "/set"
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 12, Images: 5, Side: 24, Seed: 1}))
	set, err := dataset.Open(dir, "")
	require.NoError(t, err)
	s, err := sampler.New(sampler.Config{Seed: 1, Shards: 4, Classes: 8, Images: 3}, set.Train.ByClass(), nil)
	require.NoError(t, err)
	transform := dataset.Transform{
		Size: 16, Scale: [2]float64{0.5, 1}, Ratio: [2]float64{0.75, 1.3}, Flip: 0.5,
		Mean: [3]float32{0.485, 0.456, 0.406}, Std: [3]float32{0.229, 0.224, 0.225},
	}
	return &Source{
		Seed: 1, Sampler: s, Split: set.Train, Images: set.Train.Cache(0), Transform: &transform,
		Threads: 2, ByShard: byShard, Logger: slog.New(slog.DiscardHandler), Loaded: new(atomic.Int64),
	}
}

// For accelerators, batches are loaded ahead with the gradient cache, too, each image once, and a step can look at the next one.
func TestAcceleratorsGetBatchesAhead(t *testing.T) {
	src := source(t, true)
	src.Accelerated = true
	l := Start(t.Context(), src, 0, 24, 6, 0, 2)
	defer l.Close()
	<-l.done
	first, _, err := l.Next(t.Context())
	require.NoError(t, err)
	require.True(t, first.Loaded)
	for lo := 0; lo < 48; lo += 6 {
		_, err := first.Images(lo%24, lo%24+6)
		require.NoError(t, err)
	}
	require.EqualValues(t, 48, src.Loaded.Load())
	ahead := first.Next()
	second, _, err := l.Next(t.Context())
	require.NoError(t, err)
	require.Same(t, ahead, second)
	require.Nil(t, second.Next())
	require.True(t, src.loadsByShard(PrefetchBytes/src.rowSize()), "too large to load ahead")
}

func TestASlowLoaderSaysHowManyCoresItNeeds(t *testing.T) {
	var p pace
	said := func(waited time.Duration) (text string) {
		for range paceSteps {
			text += p.add(waited, 20*time.Millisecond, 8)
		}
		return text
	}
	require.Empty(t, said(time.Second), "the first steps do not count")
	require.Empty(t, said(time.Millisecond))
	require.Contains(t, said(60*time.Millisecond), "75 % of the time; it has 8 cores and needs about 32")
}

// Images that are loaded as bytes become the same floats, bit for bit, as images that are loaded as floats, whether they are loaded
// ahead or shard by shard, and mirrored or not.
func TestBytesBecomeTheSameFloats(t *testing.T) {
	const lo, hi, shardRows, size = 6, 18, 6, 3 * 16 * 16
	for _, byShard := range []bool{false, true} {
		l := Start(t.Context(), source(t, byShard), lo, hi, shardRows, 2, 5)
		mirrored := map[bool]int{}
		for range 3 {
			b, recycle, err := l.Next(t.Context())
			require.NoError(t, err)
			want, got := make([]float32, shardRows*size), make([]float32, shardRows*size)
			for at := 0; at < hi-lo; at += shardRows {
				x, err := b.Images(at, at+shardRows)
				require.NoError(t, err)
				require.Nil(t, x.Floats)
				for _, m := range x.Mirrored {
					mirrored[m]++
				}
				x.Write(got, 16)
				require.NoError(t, b.Load(context.Background(), want, b.Items[lo+at:lo+at+shardRows]))
				require.Equal(t, want, got)
			}
			require.Zero(t, b.Replaced())
			recycle()
		}
		require.Len(t, mirrored, 2)
		_, _, err := l.Next(t.Context())
		require.ErrorIs(t, err, context.Canceled, "there are no more")
		l.Close()
	}
}
