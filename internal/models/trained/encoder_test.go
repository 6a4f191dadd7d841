package trained

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/evaluate"
)

func TestBlocksLeaveNoReplicaIdle(t *testing.T) {
	for _, c := range []struct {
		images                      int
		anyBlockSize, onAccelerator bool
		ends                        []int
	}{
		{0, true, false, nil}, {1, true, false, []int{1}}, {9, true, false, []int{5, 9}}, {96, true, false, []int{32, 64, 80, 96}},
		{9, false, false, []int{9}}, {70, false, false, []int{32, 64, 70}},
		{70, false, true, []int{32, 64, 70}}, {700, false, true, []int{256, 512, 576, 640, 672, 700}},
	} {
		e := &Encoder{Embedders: make([]*evaluate.Embedder, 2), anyBlockSize: c.anyBlockSize, onAccelerator: c.onAccelerator}
		var mu sync.Mutex
		var ends []int
		images := 0
		require.NoError(t, e.Blocks(t.Context(), c.images, func(_ context.Context, _ *evaluate.Embedder, lo, hi int) error {
			mu.Lock()
			defer mu.Unlock()
			ends, images = append(ends, hi), images+hi-lo
			return nil
		}))
		slices.Sort(ends)
		require.Equal(t, c.ends, ends)
		require.Equal(t, c.images, images)
	}
}
