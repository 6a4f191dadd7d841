package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/train/fabric"
	"github.com/metrixml/metrix/run"
)

// A worker may be slow: the others wait for it as long as it makes progress. Progress is an image loaded, a frame
// received from another worker, and every time that a computation asks its context whether to continue, as it
// does for each shard and each block of an evaluation. So is a part of a checkpoint written, or of the proxies initialised.
// While the workers ask each other about their sums with NCCL, frames are no progress, and the sums say who waits.

// patience is how long a worker waits for what may never come.
type patience struct {
	hangs  time.Duration // without progress of its own: then it leaves the run until it continues
	stuck  time.Duration // after that, for a call that ignores its context: then Run returns, so that the process can be replaced
	lost   time.Duration // while all wait for each other: then frames were lost, and they meet again
	writes time.Duration // without the output folder, as rank 0: then a worker that can write takes its place
	alone  time.Duration // for others who can read the images that it cannot: then the run fails
	word   time.Duration // for coordinators, once the result is written
	sums   time.Duration // for a sum of NCCL that has all its summands; zero leaves it to package fabric
	result time.Duration // between two looks whether it is, while no coordinator says so
}

// orDefault fills in what is zero.
func (p patience) orDefault() patience {
	return patience{
		hangs: cmp.Or(p.hangs, 5*time.Minute), stuck: cmp.Or(p.stuck, 5*time.Minute),
		lost: cmp.Or(p.lost, 1500*time.Millisecond), writes: cmp.Or(p.writes, 5*time.Second),
		alone: cmp.Or(p.alone, 3*time.Second), word: cmp.Or(p.word, 30*time.Second), result: cmp.Or(p.result, 5*time.Second),
		sums: p.sums,
	}
}

// every is the time between two looks.
func (p patience) every() time.Duration { return min(p.hangs, p.lost) / 10 }

var (
	errHangs = errors.New("this worker made no progress")
	errStuck = errors.New("this worker hangs in a call that does not return: its GPU, a disk or a network share may be faulty")
	errLost  = errors.New("all workers wait for each other: frames were lost")
)

// counted is a context that counts how often it is asked whether to go on.
type counted struct {
	context.Context
	asked *atomic.Int64
}

func (c counted) Err() error {
	c.asked.Add(1)
	return c.Context.Err()
}

// progress is what a watch looks at while the trainer works.
type progress struct {
	done   atomic.Int64
	ring   atomic.Pointer[allreduce.Ring] // of the latest generation
	fabric atomic.Pointer[fabric.Ring]    // of the latest generation with one
	hung   int                            // how often the worker has left because it hung
}

// watch looks after one generation of a member.
type watch struct {
	progress *progress
	images   *imageFiles
	seen     int64
	since    time.Time // nothing new was seen
	own      int64     // the part of seen that is no frames
	ownSince time.Time // nothing new of that was seen, and this worker has waited for no sum
	left     bool      // the run, since this worker hangs
	leftAt   time.Time
}

// look returns for how long there was no progress, and whether this worker waits for others.
func (w *watch) look(now time.Time) (silence time.Duration, waits bool) {
	seen := w.work()
	if ring := w.progress.ring.Load(); ring != nil {
		seen += ring.Stats().FramesReceived
		waits = ring.Busy()
	}
	if w.since.IsZero() || seen != w.seen {
		w.seen, w.since = seen, now
	}
	return now.Sub(w.since), waits
}

// work counts all progress but frames.
func (w *watch) work() int64 { return w.progress.done.Load() + w.images.read.Load() }

// discountQuestions corrects what look has found, if the workers are asking each other about their sums.
func (w *watch) discountQuestions(now time.Time, silence time.Duration, waits bool) (time.Duration, bool) {
	var watched, waitsForSum bool
	if f := w.progress.fabric.Load(); f != nil {
		watched, waitsForSum = f.Watched()
	}
	own := w.work()
	if w.ownSince.IsZero() || own != w.own || !watched || waitsForSum {
		w.own, w.ownSince = own, now
	}
	if !watched {
		return silence, waits
	}
	return now.Sub(w.ownSince), waitsForSum
}

// lookAfter ends a generation in which this worker hangs, which the others learn, or in which frames were lost. It reports whether
// the generation does not end even so.
func (m *member) lookAfter(ctx context.Context, w *watch, now time.Time, plan api.Plan, rank run.Rank, end context.CancelCauseFunc) (stuck bool) {
	silence, waits := w.look(now)
	m.mu.Lock()
	m.progress.Waiting, m.progress.Awaits = 0, ""
	if waits {
		m.progress.Waiting = silence.Seconds()
		if from, nothing := w.progress.ring.Load().Awaits(); nothing && int(from) < plan.World() {
			m.progress.Awaits = plan.Members[from].Worker
		}
	}
	m.mu.Unlock()
	unanswered := silence
	if !waits {
		unanswered = 0
	}
	silence, waits = w.discountQuestions(now, silence, waits)
	limit := m.cfg.patience
	limit.lost <<= min(m.fruitless, 3) // a link may be so slow that a frame takes longer
	if plan.World() == 1 {             // nobody takes its step over, so one that is merely very long must get through in the end
		limit.hangs <<= min(w.progress.hung, 10)
	}
	switch {
	case w.left:
	case ctx.Err() != nil: // it was asked to stop, and its heartbeats have ended
		w.left = true
		w.leftAt = now
	case !waits && silence >= limit.hangs:
		w.left, w.leftAt = true, now
		w.progress.hung++
		m.log.Error("this worker makes no progress: its GPU, a disk or a network share may hang; it leaves the run and joins again when it continues", "for", silence)
		m.stepAside(ctx, fmt.Sprintf("it made no progress for %v; its GPU or a disk may hang", limit.hangs))
		end(errHangs)
	case plan.World() > 1 && rank == 0 && unanswered >= limit.lost && m.allWait(ctx, plan, limit.lost):
		end(errLost)
	}
	return w.left && !waits && min(silence, now.Sub(w.leftAt)) >= limit.stuck
}

// allWait reports whether every rank of a plan has been waiting for others for too long.
func (m *member) allWait(ctx context.Context, plan api.Plan, lost time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := m.cfg.Coordinator.Status(ctx)
	if err != nil {
		return false
	}
	for _, r := range s.Runs {
		if r.Run != plan.Run {
			continue
		}
		for _, other := range r.Members {
			if _, here := plan.Rank(other.Worker); here && other.Progress.Waiting < lost.Seconds() {
				return false
			}
		}
		return r.Generation >= plan.Generation // a newer one may wait for the end of this step
	}
	return false
}
