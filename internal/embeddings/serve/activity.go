package serve

import (
	"context"
	"sync"
)

// activity counts operations in progress, so that a goroutine can wait until there are none. The zero value is idle.
type activity struct {
	mu    sync.Mutex
	count int
	ended chan struct{} // closed when count returns to 0
}

// begin counts an operation as in progress until end is called.
func (a *activity) begin() (end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.count == 0 {
		a.ended = make(chan struct{})
	}
	a.count++
	return a.end
}

func (a *activity) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.count--
	if a.count == 0 {
		close(a.ended)
	}
}

// wait returns once nothing is in progress, or ctx has ended.
func (a *activity) wait(ctx context.Context) {
	a.mu.Lock()
	ended := a.ended
	a.mu.Unlock()
	if ended == nil {
		return
	}
	select {
	case <-ended:
	case <-ctx.Done():
	}
}
