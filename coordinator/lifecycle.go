package coordinator

import (
	"context"
	"sync"
)

// lifecycle is shared by the parts of a node: it ends their goroutines, waits for them, and carries a fatal error.
type lifecycle struct {
	ctx     context.Context // ends with the node
	cancel  context.CancelFunc
	running sync.WaitGroup // goroutines that end with ctx
	failed  chan error     // holds the first fatal error
}

// newLifecycle keeps the values of ctx, but does not end with it.
func newLifecycle(ctx context.Context) *lifecycle {
	l := &lifecycle{failed: make(chan error, 1)}
	l.ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return l
}

// fail reports why the node cannot continue. It never blocks.
func (l *lifecycle) fail(err error) {
	select {
	case l.failed <- err:
	default:
	}
}
