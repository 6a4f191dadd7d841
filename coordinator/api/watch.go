package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/run"
)

// Interval is the time between two beats of a watching worker.
const Interval = 150 * time.Millisecond

// beatPatience is how long a beat waits for its answer; a leader answers from memory.
const beatPatience = 400 * time.Millisecond

// Watch sends a heartbeat to the leader every Interval, with the progress that beat returns. beat is called from Watch's goroutine
// and must not block. The returned channel delivers every new plan, whether the leader pushed it or sent it in reply to a beat.
// It holds only the newest plan, and is closed when ctx ends. A plan that does not list the worker means that its lease has
// expired: join again, and keep using the same Watch. While no leader answers, Watch keeps trying and delivers nothing.
func (c *Client) Watch(ctx context.Context, id run.ID, worker string, beat func() Progress) (<-chan Plan, error) {
	if !ValidToken(c.group) || !run.ValidID(id) {
		return nil, fmt.Errorf("coordinator: watch run %.80q in group %.80q: names are 1 to 64 letters, digits, '-' or '_'", id, c.group)
	}
	if err := validateWorker(worker); err != nil {
		return nil, fmt.Errorf("coordinator: watch run %s: %w", id, err)
	}
	if beat == nil {
		return nil, fmt.Errorf("coordinator: watch run %s: the function beat is nil", id)
	}
	box := &mailbox{plans: make(chan Plan, 1)}
	sub, err := c.nc.Subscribe(SubjectPlan(c.group, id), func(m *nats.Msg) {
		if plan, err := Decode[Plan](m.Data); err == nil && plan.Run == id {
			box.offer(plan)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("coordinator: watch run %s: %w", id, err)
	}
	go func() {
		defer box.close()
		defer sub.Unsubscribe() //nolint:errcheck // fails only on a closed connection
		c.beats(ctx, box, Beat{Run: id, Worker: worker}, beat)
	}()
	return box.plans, nil
}

// beats sends a beat every Interval until ctx ends. It retries no faster while no leader answers, because many workers that did
// so would keep an overloaded leader overloaded.
func (c *Client) beats(ctx context.Context, box *mailbox, b Beat, progress func() Progress) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		b.Progress = progress()
		c.beat(ctx, box, b)
		timer.Reset(Interval)
	}
}

// beat sends one beat and offers the plan of its answer.
func (c *Client) beat(ctx context.Context, box *mailbox, b Beat) {
	b.Revision = box.newest()
	payload, err := Encode(b)
	if err != nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, beatPatience)
	defer cancel()
	reply, err := c.askOnce(limited, "beat", payload)
	switch {
	// The coordinators have lost or removed the run. A plan without members makes the worker notice.
	case errors.Is(err, ErrUnknownRun):
		box.lose(Plan{Run: b.Run, Phase: Waiting, Reason: err.Error()})
	// The worker was a member, and is none in a plan that is no newer. An expiry of its lease would have raised the revision. So the
	// coordinators have lost the run, and another worker has created it again.
	case errors.Is(err, ErrNotMember) && reply.Plan != nil && reply.Plan.Revision <= b.Revision && box.lists(b.Worker):
		box.lose(*reply.Plan)
	case reply.Plan != nil:
		box.offer(*reply.Plan)
	}
}

// mailbox holds the newest plan for a reader that may be busy.
type mailbox struct {
	plans chan Plan // has capacity 1

	mu       sync.Mutex
	revision uint64 // revision of the newest plan offered
	last     Plan   // the last plan delivered
	lost     bool   // the loss of the run has been delivered, which happens only once until a new plan is offered
	closed   bool
}

// newest returns the revision of the newest plan seen.
func (m *mailbox) newest() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.revision
}

// lists reports whether the last plan has a worker as a member.
func (m *mailbox) lists(worker string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last.Has(worker)
}

// offer delivers p if it is newer than all before.
func (m *mailbox) offer(p Plan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.Revision <= m.revision {
		return
	}
	m.revision, m.lost = p.Revision, false
	m.put(p)
}

// lose delivers p, which says that the coordinator has forgotten the run, and takes any plan as new
// afterwards: the run may be created again and count from 1.
func (m *mailbox) lose(p Plan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lost {
		return
	}
	m.revision, m.lost = 0, true
	m.put(p)
}

// put replaces what the reader has not taken yet. The caller holds mu.
func (m *mailbox) put(p Plan) {
	if m.closed {
		return
	}
	select {
	case <-m.plans:
	default:
	}
	m.last = p
	m.plans <- p
}

func (m *mailbox) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	close(m.plans)
}
