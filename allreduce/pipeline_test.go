package allreduce

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

// counts is a vector of whole numbers that are summed in place, as gradients are.
type counts []float32

func (c counts) Load(dst []int64, lo int) error {
	clear(dst)
	return c.Add(dst, lo)
}

func (c counts) Add(dst []int64, lo int) error {
	for i := range dst {
		dst[i] += int64(c[lo+i])
	}
	return nil
}

func (c counts) Finish(others []int64, lo int) error {
	for i, v := range others {
		c[lo+i] += float32(v)
	}
	return nil
}

// bucketOf is bucket k of a rank, with a wire that depends on k.
func bucketOf(rank, k int, parts []int) Bucket {
	x := make(counts, total(parts))
	for i := range x {
		x[i] = float32((i+k)%301-150) + float32(rank)
	}
	return Bucket{Summands: x, Sums: x, Parts: parts, Wire: Wire(k % 3)}
}

func queueOf(buckets ...Bucket) chan Bucket {
	queue := make(chan Bucket, len(buckets))
	for _, b := range buckets {
		queue <- b
	}
	close(queue)
	return queue
}

// sumBuckets sums a bucket for each list of parts, and returns the buckets and the errors by rank.
func sumBuckets(ctx context.Context, all []*Ring, parts ...[]int) ([][]Bucket, []error) {
	buckets := make([][]Bucket, len(all))
	return buckets, together(all, func(rank int, r *Ring) error {
		for k, p := range parts {
			buckets[rank] = append(buckets[rank], bucketOf(rank, k, p))
		}
		return r.AllReduceBuckets(ctx, 12, "gradients", queueOf(buckets[rank]...))
	})
}

func checkBuckets(t *testing.T, all []*Ring, parts ...[]int) {
	buckets, errs := sumBuckets(t.Context(), all, parts...)
	requireNone(t, errs)
	for k, p := range parts {
		want := make([]float32, total(p))
		for rank := range all {
			for i, v := range bucketOf(rank, k, p).Sums {
				want[i] += v
			}
		}
		buckets[0][k].Wire.round(want)
		for rank := range all {
			requireSame(t, want, buckets[rank][k].Sums, "bucket %d of parts %v on rank %d", k, p, rank)
		}
	}
}

// narrow is a link that carries a byte in a microsecond, on the clock of synctest, and delivers it a millisecond later.
type narrow struct {
	Transport
	way  chan func()
	idle chan time.Time // has the time from which the link is idle
}

func (n narrow) Send(_ context.Context, to run.Rank, frame []byte) error {
	idle := <-n.idle
	idle = idle.Add(max(0, time.Since(idle)) + time.Duration(len(frame))*time.Microsecond)
	n.way <- func() {
		<-time.After(time.Until(idle) + time.Millisecond)
		_ = n.Transport.Send(context.Background(), to, frame) // the test sees what is missing
	}
	n.idle <- idle
	return nil
}

func openNarrow(t testing.TB, cfgs []Config) []Transport {
	all := openMemory(t, cfgs)
	for i, inner := range all {
		n := narrow{inner, make(chan func(), 1<<10), make(chan time.Time, 1)}
		n.idle <- time.Now()
		go func() {
			for deliver := range n.way {
				deliver()
			}
		}()
		t.Cleanup(func() { close(n.way) })
		all[i] = n
	}
	return all
}

// Twenty buckets take the time of their bytes and a few round trips. Without a pipeline, they would wait for twenty.
func TestThePipelineKeepsTheLinkBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := rings(t, 2, openNarrow, apart, func(c *Config) { c.ChunkBytes, c.Window = 4<<10, 8 })
		settle := func() { <-time.After(time.Second) } // until the last credits have arrived
		defer settle()
		checkBarrier(t, all)
		settle()
		before := all[0].Stats()
		checkBuckets(t, all, slices.Repeat([][]int{{1024, 1024}}, 20)...)
		after := all[0].Stats()
		transfer := time.Duration(after.BytesSent-before.BytesSent) * time.Microsecond
		const roundTrip = 2 * time.Millisecond
		require.Less(t, after.Busy-before.Busy, transfer+5*roundTrip)
	})
}

// A ring that waits for the next bucket is not busy, so a backward pass that hangs is not taken for a wait for others.
func TestWaitingForABucketIsNotBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := rings(t, 2, openMemory, apart)
		queues := []chan Bucket{make(chan Bucket, 1), make(chan Bucket, 1)}
		done := make(chan []error)
		go func() {
			done <- together(all, func(rank int, r *Ring) error { return r.AllReduceBuckets(t.Context(), 1, "gradients", queues[rank]) })
		}()
		for rank, want := range []bool{true, false} {
			queues[rank] <- bucketOf(rank, 0, []int{500, 500})
			synctest.Wait()
			require.Equal(t, want, all[0].Busy(), "rank %d has its bucket", rank)
		}
		for _, queue := range queues {
			close(queue)
		}
		requireNone(t, <-done)
	})
}

// Whichever frame of either stream is bad, the ranks end with an error.
func TestBadFrameInThePipeline(t *testing.T) {
	parts := evenParts(300, 3)
	for _, bad := range badFrames() {
		for _, at := range []int{1, 5, 9} {
			synctest.Test(t, func(t *testing.T) {
				all := rings(t, 3, between(openMemory, func(number int, frame []byte) [][]byte {
					if number == at {
						return bad.frame(frame)
					}
					return one(frame)
				}), apart)
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				_, errs := sumBuckets(ctx, all, parts, parts, parts, parts)
				require.Error(t, errors.Join(errs...), "%s, frame %d", bad.name, at)
			})
		}
	}
}

func TestBucketsThatDifferAreRefused(t *testing.T) {
	all := rings(t, 2, openMemory, apart)
	errs := together(all, func(rank int, r *Ring) error {
		return r.AllReduceBuckets(t.Context(), 1, "gradients", queueOf(bucketOf(rank, rank, []int{500, 500})))
	})
	for _, err := range errs {
		require.ErrorContains(t, err, "another phase, root, wire or lengths")
	}
}

// Each bucket in the pipeline holds buffers. While the peer is silent, a rank starts three, and takes one more that waits for the first.
func TestThePipelineHoldsThreeBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const buckets = 8
		all := rings(t, 2, openMemory, apart)
		checkBarrier(t, all)
		queues := make([]chan Bucket, len(all))
		for rank := range queues {
			queues[rank] = make(chan Bucket, buckets)
		}
		fill := func(rank int) {
			for k := range buckets {
				queues[rank] <- bucketOf(rank, k, []int{50, 50})
			}
			close(queues[rank])
		}
		done := make(chan []error)
		go func() {
			done <- together(all, func(rank int, r *Ring) error { return r.AllReduceBuckets(t.Context(), 1, "gradients", queues[rank]) })
		}()
		fill(0)
		synctest.Wait()
		taken := buckets - len(queues[0])
		fill(1)
		requireNone(t, <-done)
		require.Equal(t, 4, taken)
	})
}

func TestTheCallerHearsOfEachSummedBucket(t *testing.T) {
	for name, layout := range map[string]func(*Config){"pipelined": apart, "along the ring": func(*Config) {}} {
		const buckets = 3
		heard := make(chan int, 2*buckets)
		requireNone(t, together(rings(t, 2, openMemory, layout), func(rank int, r *Ring) error {
			own := make([]Bucket, buckets)
			for k := range own {
				own[k] = bucketOf(rank, k, []int{50, 50})
				own[k].Summed = func() { heard <- k }
			}
			return r.AllReduceBuckets(t.Context(), 12, "gradients", queueOf(own...))
		}))
		close(heard)
		ranks := map[int]int{}
		for bucket := range heard {
			ranks[bucket]++
		}
		require.Equal(t, map[int]int{0: 2, 1: 2, 2: 2}, ranks, name)
	}
}
