package step

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/engine"
)

// turns divides the own shards into turns. A turn is the shards that are computed at the same time, one on each device. With five
// shards and two devices, the turns are {0, 1}, {2, 3} and {4}.
func (s *step) turns() (turns [][]int) {
	devices := engine.Devices(s.replica)
	for i := range s.place.Own.Count {
		if i%devices == 0 {
			turns = append(turns, nil)
		}
		turns[i/devices] = append(turns[i/devices], i)
	}
	return turns
}

// eachShard calls do for all own shards, turn by turn. The calls of a turn run at the same time.
func (s *step) eachShard(ctx context.Context, do func(i int) error) error {
	return s.eachShardThen(ctx, do, func(int) error { return nil })
}

// eachShardThen is eachShard, but after each turn it also calls then for that turn's shards, one by one.
func (s *step) eachShardThen(ctx context.Context, do, then func(i int) error) error {
	for _, shards := range s.turns() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := concurrently(shards, do); err != nil {
			return err
		}
		for _, i := range shards {
			if err := then(i); err != nil {
				return err
			}
		}
	}
	return nil
}

// concurrently calls do for all shards of a turn at the same time.
func concurrently(shards []int, do func(i int) error) error {
	if len(shards) == 1 {
		return do(shards[0])
	}
	errs := make([]error, len(shards))
	var calls sync.WaitGroup
	for at, i := range shards {
		calls.Go(func() { errs[at] = do(i) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// images returns own images [lo, hi). With the gradient cache they come one shard at a time, in the same memory, and several
// devices get copies.
func (s *step) images(lo, hi int) (engine.Input, error) {
	if !s.cache || s.batch.Loaded || engine.Devices(s.replica) == 1 {
		return s.batch.Images(lo, hi)
	}
	s.loading.Lock()
	defer s.loading.Unlock()
	x, err := s.batch.Images(lo, hi)
	x.Floats, x.Pixels, x.Mirrored = slices.Clone(x.Floats), slices.Clone(x.Pixels), slices.Clone(x.Mirrored)
	return x, err
}
