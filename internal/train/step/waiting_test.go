package step

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// far delivers each frame a millisecond after it was sent, on the clock of synctest.
type far struct {
	allreduce.Transport
	way chan func()
}

func newFar(t *testing.T, inner allreduce.Transport) allreduce.Transport {
	f := far{inner, make(chan func(), 1<<10)}
	go func() {
		for deliver := range f.way {
			deliver()
		}
	}()
	t.Cleanup(func() { close(f.way) })
	return f
}

func (f far) Send(_ context.Context, to run.Rank, frame []byte) error {
	due := time.Now().Add(time.Millisecond)
	f.way <- func() {
		time.Sleep(time.Until(due))
		_ = f.Transport.Send(context.Background(), to, frame) // the test sees what is missing
	}
	return nil
}

// Workers wait for each other three times in a step of a small network: for embeddings, for their gradients, and for all else
// that is summed. Each time takes log2(workers) messages (allreduce), and nothing else in a step waits.
func TestWorkersWaitThreeTimes(t *testing.T) {
	for workers, messages := range map[int]int{1: 0, 2: 3, 4: 6} {
		synctest.Test(t, func(t *testing.T) {
			counts := make([]int, workers)
			for i := range counts {
				counts[i] = testShards / workers
			}
			all := placesOver(t, func(inner allreduce.Transport) allreduce.Transport { return newFar(t, inner) }, counts...)
			trainers := make([]*Trainer, workers)
			for i := range trainers {
				trainers[i] = open(t, testConfig(t, metrix.LevelEmbed))
			}
			train := func(at run.Step) {
				var g errgroup.Group
				for i, tr := range trainers {
					g.Go(func() error {
						_, err := tr.Step(t.Context(), all[i], batch(all[i], at))
						return err
					})
				}
				require.NoError(t, g.Wait())
			}
			train(0) // they meet
			time.Sleep(time.Second)
			start := time.Now()
			train(1)
			assert.Equal(t, time.Duration(messages)*time.Millisecond, time.Since(start), "%d workers", workers)
		})
	}
}
