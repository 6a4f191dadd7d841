package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// notes is a queue of messages to the coordinators, such as scores for users and checkpoints for the worker that continues the run.
// They are sent in order in the background, and retried for as long as no coordinator answers. Training does not wait for them.
type notes struct {
	log     *slog.Logger
	queue   chan note
	pending sync.WaitGroup // counts the notes that no coordinator has received yet
	done    chan struct{}

	mu      sync.Mutex // a batch of writes may add a note at any time
	closed  bool
	sending context.Context // notes are sent with it; ending it gives up those in the queue
	giveUp  context.CancelFunc
}

type note struct {
	what string
	tell func(context.Context) error
}

// mostNotes is the capacity of the queue. When it is full, the oldest note is dropped, since newer notes say more.
const mostNotes = 64

// lastNotes bounds how long a worker that leaves, or has finished the run, waits until all notes are sent.
const lastNotes = 5 * time.Second

func openNotes(ctx context.Context, log *slog.Logger) *notes {
	n := &notes{log: log, queue: make(chan note, mostNotes), done: make(chan struct{})}
	n.renew(ctx)
	go func() {
		defer close(n.done)
		for next := range n.queue {
			ctx, _ := n.current()
			err := next.tell(ctx)
			// A conflict means that other workers have sent newer information.
			if err != nil && ctx.Err() == nil && !errors.Is(err, api.ErrConflict) {
				log.Warn("the coordinator could not be informed", "what", next.what, "error", err)
			}
			n.pending.Done()
		}
	}()
	return n
}

// renew makes a new context for sending, with the values of ctx.
func (n *notes) renew(ctx context.Context) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sending, n.giveUp = context.WithCancel(context.WithoutCancel(ctx))
}

func (n *notes) current() (sending context.Context, giveUp context.CancelFunc) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sending, n.giveUp
}

// add queues a note. tell sends it, and what describes it in the log.
func (n *notes) add(what string, tell func(context.Context) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	n.pending.Add(1)
	// If the queue is full, the oldest note is dropped and the send is tried again. The goroutine may have taken a note meanwhile.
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

// settle waits until all notes are sent, but no longer than limit. It then gives up the remaining notes, but not later ones, since
// the worker may join the run again.
func (n *notes) settle(limit time.Duration) {
	sending, giveUp := n.current()
	timer := time.AfterFunc(limit, giveUp)
	n.pending.Wait()
	if !timer.Stop() {
		n.renew(sending)
	}
}

// close sends the remaining notes, for at most lastNotes, and stops the goroutine.
func (n *notes) close() {
	n.mu.Lock()
	n.closed = true
	close(n.queue)
	n.mu.Unlock()
	n.settle(lastNotes)
	_, giveUp := n.current()
	giveUp()
	<-n.done
}
