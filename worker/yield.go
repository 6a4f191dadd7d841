package worker

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// A rank 0 that cannot write the output folder asks the others to try, and yields only to one that can. If the store is down for
// all, the ring stays as it is.

// findWriter has the other ranks probe the output folder while rank 0 seeks a writer. All ranks below the first rank that can write
// then leave, and join again behind it. Training continues until the coordinator answers, whose log may be on the same full disk.
//
// Every rank calls it with the votes of a boundary, by rank. Rank 0 votes seeksWriter, and a rank whose probe has succeeded votes
// canWrite at a later boundary.
func (t *trainer) findWriter(generationCtx context.Context, g *generation, votes []vote) {
	isSeeking := votes[0].says(seeksWriter)
	if g.Rank != 0 {
		t.probe.keepUp(isSeeking, t.cfg.patience.unwritableOutput, t.cfg.folder.Probe)
		return
	}
	successor := firstToSay(votes, canWrite)
	if !isSeeking || successor < 0 {
		return
	}
	// The outbox declines the first offer and tries to write again, since an outage of the whole store may just be over.
	if yields := t.out.box.Offer(time.Now()); !yields {
		return
	}
	reason := t.out.fault + "; another worker takes over"
	// The requests are sent in the background. Rank 0 is taken out last, since it sends them.
	t.out.notes.add("request for another rank 0", func(ctx context.Context) error {
		if generationCtx.Err() != nil {
			return nil
		}
		for _, worker := range slices.Backward(g.workers[:successor]) {
			if err := t.cfg.Coordinator.Leave(ctx, t.cfg.Run, worker, reason); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeProbe finds out in the background whether this worker can write the output folder.
type writeProbe struct {
	done  chan struct{} // closed when the last attempt ends; nil before the first
	began time.Time
	wrote atomic.Bool
}

// keepUp begins an attempt to write if one is wanted and the last attempt is older than the interval. A success is forgotten once no
// attempt is wanted.
func (p *writeProbe) keepUp(wanted bool, interval time.Duration, write func() error) {
	if !wanted {
		p.wrote.Store(false)
		return
	}
	if p.running() || time.Since(p.began) < interval {
		return
	}
	done := make(chan struct{})
	p.done = done
	p.began = time.Now()
	go func() {
		defer close(done)
		p.wrote.Store(write() == nil)
	}()
}

func (p *writeProbe) running() bool   { return p.done != nil && !isClosed(p.done) }
func (p *writeProbe) succeeded() bool { return p.wrote.Load() }

// await waits for the last attempt, but no longer than handInTime, since it may hang.
func (p *writeProbe) await() {
	select {
	case <-p.done:
	case <-time.After(handInTime):
	}
}
