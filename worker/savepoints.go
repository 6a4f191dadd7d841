package worker

import (
	"context"
	"slices"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// Besides the checkpoints of the recipe, there are those by the clock or on request, and that of the last worker to stop. None of them
// changes the result.

// askAgain is when a request for a new generation is repeated: notes that wait too long are dropped.
const askAgain = time.Minute

// checkpointByClock arranges a checkpoint if one is asked for, or the last is too old. The workers must compare their states before
// (divergence.go), but only rank 0 knows that it is time. So it asks for a new generation, which begins with a comparison.
func (t *trainer) checkpointByClock(g *generation) {
	o, asked := &t.out, t.cfg.Checkpoint != nil && t.cfg.Checkpoint()
	if g.Rank != 0 || o.savedAt.IsZero() {
		o.savedAt, o.wanted = time.Now(), false
	}
	old := t.cfg.CheckpointEvery > 0 && time.Since(o.savedAt) >= t.cfg.CheckpointEvery
	o.wanted = g.Rank == 0 && (o.wanted || asked || old)
	switch {
	case !o.wanted || o.checkpoint || g.asked && time.Since(o.askedAt) < askAgain || t.evaluationDue(): // which ends with a checkpoint
	case g.World == 1:
		o.checkpoint = true
	default:
		g.asked, o.askedAt = true, time.Now()
		o.notes.add("request for a checkpoint", func(ctx context.Context) error {
			return t.cfg.Coordinator.Regroup(ctx, t.cfg.Run, t.cfg.Name, g.number, "a checkpoint is due")
		})
	}
}

// lastPatience bounds how long a worker that has left waits to learn whether others are alive: longer than a lease.
const lastPatience = 3 * time.Second

// last reports, after this worker has left, that no member has sent a heartbeat since: all are stopped or dead.
func (m *member) last(ctx context.Context) bool {
	left := time.Now()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastPatience)
	defer cancel()
	for {
		since := time.Since(left).Seconds()
		s, err := m.cfg.Coordinator.Status(ctx)
		i := slices.IndexFunc(s.Runs, func(r api.RunStatus) bool { return r.Run == m.cfg.Run })
		if err != nil || i < 0 {
			return true
		}
		r := s.Runs[i]
		if r.Phase.Over() || slices.ContainsFunc(r.Members, func(other api.MemberStatus) bool { return other.Silence < since }) {
			return false
		}
		if len(r.Members) == 0 {
			return true
		}
		select {
		case <-ctx.Done():
			return true
		case <-time.After(api.Interval / 2):
		}
	}
}
