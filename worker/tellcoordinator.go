package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// notes are what the coordinators are to hear of a run: for people, and for who continues it. They are told in the background, one
// after the other, however long no coordinator answers: training does not wait for them.
type notes struct {
	log     *slog.Logger
	queue   chan note
	pending sync.WaitGroup // counts those that no coordinator has yet
	cancel  context.CancelFunc
	done    chan struct{}

	mu     sync.Mutex // a batch of writes may add a note at any time
	closed bool
}

type note struct {
	what string
	tell func(context.Context) error
}

// mostNotes is how many can wait. Then the oldest is forgotten: newer ones say more.
const mostNotes = 64

// lastNotes bounds how long a worker that leaves, or has finished the run, waits until all is told.
const lastNotes = 5 * time.Second

func openNotes(ctx context.Context, log *slog.Logger) *notes {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	n := &notes{log: log, queue: make(chan note, mostNotes), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(n.done)
		for next := range n.queue {
			err := next.tell(ctx)
			if err != nil && ctx.Err() == nil && !errors.Is(err, api.ErrConflict) { // then others have told more
				log.Warn("the coordinator could not be informed", "what", next.what, "error", err)
			}
			n.pending.Done()
		}
	}()
	return n
}

// add tells something as soon as it can be told.
func (n *notes) add(what string, tell func(context.Context) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	n.pending.Add(1)
	for {
		select {
		case n.queue <- note{what, tell}:
			return
		default:
		}
		select {
		case <-n.queue:
			n.pending.Done()
		default:
		}
	}
}

// settle waits until everything is told, but no longer than limit.
func (n *notes) settle(limit time.Duration) {
	timer := time.AfterFunc(limit, n.cancel) // then what is left fails at once
	n.pending.Wait()
	timer.Stop()
}

// close tells what is left, for a moment.
func (n *notes) close() {
	n.mu.Lock()
	n.closed = true
	close(n.queue)
	n.mu.Unlock()
	n.settle(lastNotes)
	n.cancel()
	<-n.done
}
