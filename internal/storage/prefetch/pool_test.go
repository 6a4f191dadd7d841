package prefetch

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// server has an item for each number, and answers in virtual time.
type server struct {
	*Pool[int, int]
	latency time.Duration
	size    func(key int) int64

	counting   sync.Mutex
	reads      int
	held, most int64 // bytes that were read and not yet used
}

func newServer(latency time.Duration, size func(key int) int64) *server {
	s := &server{latency: latency, size: size}
	s.Pool = NewPool(new(Gauge), Readers, s.read)
	return s
}

func (s *server) read(key int, fits func(int64) bool) (int, error) {
	defer s.gauge.Observe(time.Now(), 0)
	time.Sleep(s.latency)
	if !fits(s.size(key)) {
		return 0, errors.New("no room")
	}
	s.count(1, s.size(key))
	return key, nil
}

func (s *server) count(reads int, bytes int64) {
	s.counting.Lock()
	defer s.counting.Unlock()
	s.reads += reads
	s.held += bytes
	s.most = max(s.most, s.held)
}

// consume uses the first n items on two threads, and returns how long that took.
func (s *server) consume(t *testing.T, n int, work time.Duration) time.Duration {
	began := time.Now()
	w := NewWindow(n, func(lo, hi int) func() { return s.Announce(numbers(lo, hi)) })
	defer w.Close()
	parallel.For(2, n, func(_, key int) {
		w.Reach(key)
		value, found := s.Take(key)
		if !found {
			value, _ = s.read(key, func(int64) bool { return true })
		}
		assert.Equal(t, key, value)
		time.Sleep(work)
		s.count(0, -s.size(key))
	})
	return time.Since(began)
}

func numbers(lo, hi int) (all []int) {
	for n := lo; n < hi; n++ {
		all = append(all, n)
	}
	return all
}

func photograph(int) int64 { return 100 << 10 }

func TestThreadsDoNotLimitTheReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(3*time.Millisecond, photograph)
		require.Greater(t, 2000/s.consume(t, 2000, 0).Seconds(), 15000.0)
		require.Equal(t, 2000, s.reads)

		release := s.Announce(numbers(5000, 7000))
		time.Sleep(time.Second)
		require.Greater(t, 2000/s.consume(t, 2000, 0).Seconds(), 15000.0, "beside a paused consumer")
		release()
		require.Zero(t, s.Pool.heldBytes+int64(len(s.wanted)+len(s.lists)+s.readsInFlight))
	})
}

func TestFastStorageIsNotReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(20*time.Microsecond, photograph)
		s.gauge.Observe(time.Now().Add(-time.Second), 0) // A thread has lost its core.
		s.consume(t, 500, time.Millisecond)
		require.Equal(t, 2*photograph(0), s.most)
	})
}

func TestBytesAreBoundedWhateverTheSizes(t *testing.T) {
	for _, largest := range []int{20, 24, 27} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(3*time.Millisecond, func(key int) int64 { return 1 << (largest - random.Of(uint64(key), random.Test).IntN(4)) })
			s.consume(t, 500, 10*time.Millisecond)
			require.LessOrEqual(t, s.most, int64(MostBytes+2<<largest))
			require.Equal(t, 500, s.reads)
			require.Zero(t, s.Pool.heldBytes)
		})
	}
}

func TestAnItemIsReadOnceAndTakenAsOftenAsItIsListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(3*time.Millisecond, photograph)
		s.consume(t, 4, 0)
		s.Announce([]int{7, 8, 7})
		for _, want := range []bool{true, true, false} {
			_, found := s.Take(7)
			require.Equal(t, want, found)
		}
		synctest.Wait()
		require.Equal(t, 4+2, s.reads)
		for key := range 2 * mostLists {
			s.Announce([]int{key})
		}
		s.mu.Lock()
		assert.Len(t, s.wanted, mostLists, "what is never taken is forgotten")
		s.mu.Unlock()
		s.Close()
		require.Zero(t, s.Pool.heldBytes+int64(s.readsInFlight))
	})
}
