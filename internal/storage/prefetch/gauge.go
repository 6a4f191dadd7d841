package prefetch

import (
	"sync/atomic"
	"time"
)

// A read from the page cache takes less than cachedRead plus cachedByte for each byte. Any further time counts as waiting.
const (
	cachedRead = 250 * time.Microsecond
	cachedByte = 2 * time.Nanosecond
	// mostWait caps the wait of one read, so that a thread which has lost its core does not make the storage seem slow.
	mostWait = 2 * time.Millisecond
)

// Gauge tells whether recent reads have waited for their storage. The zero value is not Slow. A Gauge is safe for concurrent use.
type Gauge struct {
	// waited is the recent waiting time, in nanoseconds. Slow reads raise it, and fast reads lower it. It does not matter if a
	// concurrent update is lost.
	waited atomic.Int64
}

// Observe counts a read that ends now. A nil Gauge ignores it.
func (g *Gauge) Observe(began time.Time, bytes int) {
	if g == nil {
		return
	}
	wait := min(time.Since(began)-cachedRead-cachedByte*time.Duration(bytes), mostWait)
	// With the cap of 8*mostWait, a long slow spell is soon forgotten once the reads are fast again.
	g.waited.Store(min(max(g.waited.Load()+int64(wait), 0), int64(8*mostWait)))
}

// Slow reports whether prefetching would save time. It is false for a nil Gauge.
func (g *Gauge) Slow() bool { return g != nil && g.waited.Load() > int64(2*mostWait) }
