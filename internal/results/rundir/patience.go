package rundir

import (
	"context"
	"sync/atomic"
	"time"
)

// The bounds of patience. The upper bound exceeds the idle timeout after which the store's client gives up by itself.
const (
	leastPatience = 2 * time.Second
	mostPatience  = 16 * time.Second
)

// patience is the timeout of a worker's small requests to an object store, after which it trains on without the answer. The
// timeout adapts: with a fixed one, a store that always needs longer would never be heard.
type patience struct{ limit atomic.Int64 }

// ask makes a small request with the current timeout. The next timeout is twice the time that this request took.
func (p *patience) ask(ctx context.Context, request func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, max(leastPatience, time.Duration(p.limit.Load())))
	defer cancel()
	begin := time.Now()
	err := request(limited)
	p.limit.Store(int64(min(2*time.Since(begin), mostPatience)))
	return err
}
