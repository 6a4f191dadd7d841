package rundir

import (
	"context"
	"sync/atomic"
	"time"
)

// The limits of patience. The upper one exceeds the silence after which the store's client gives up by itself.
const (
	leastPatience = 2 * time.Second
	mostPatience  = 16 * time.Second
)

// patience is how long a worker waits for an object store before it trains on without the answer. It adapts, because with a fixed
// limit, a store that always needs longer would never be heard.
type patience struct{ limit atomic.Int64 }

// ask makes a small request within the limit. The next limit is twice the time that this request took.
func (p *patience) ask(ctx context.Context, request func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, max(leastPatience, time.Duration(p.limit.Load())))
	defer cancel()
	begin := time.Now()
	err := request(limited)
	p.limit.Store(int64(min(2*time.Since(begin), mostPatience)))
	return err
}
