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

// A worker may be slow: the others wait for it as long as it makes progress. Progress is an image loaded, a frame received from
// another worker, and every time that a computation checks its context, as it does for each shard and each block of an evaluation.
// So is a part of a checkpoint written, or of the proxies initialised. While the workers poll each other about unfinished NCCL
// all-reduces, frames do not count as progress, and the state of the all-reduces says which worker waits.

// patience has a worker's timeouts.
type patience struct {
	hangs  time.Duration // time without own progress, after which the worker leaves the run until it continues
	stuck  time.Duration // further wait for a call that ignores its context; then Run returns, so that the process can be replaced
	lost   time.Duration // time in which all ranks wait for each other; then frames were lost, and the ranks meet again
	writes time.Duration // time in which rank 0 cannot write the output folder; then a worker that can write replaces it
	alone  time.Duration // wait for a worker that can read the images that this one cannot; then the run fails
	word   time.Duration // wait for a coordinator's answer, once the result is written
	sums   time.Duration // wait for an NCCL all-reduce that has all its inputs; zero leaves it to package fabric
	result time.Duration // interval between checks for the written result, while no coordinator announces it
}

// orDefault returns p with defaults in place of zero values.
func (p patience) orDefault() patience {
	return patience{
		hangs: cmp.Or(p.hangs, 5*time.Minute), stuck: cmp.Or(p.stuck, 5*time.Minute),
		lost: cmp.Or(p.lost, 1500*time.Millisecond), writes: cmp.Or(p.writes, 5*time.Second),
		alone: cmp.Or(p.alone, 3*time.Second), word: cmp.Or(p.word, 30*time.Second), result: cmp.Or(p.result, 5*time.Second),
		sums: p.sums,
	}
}

// every returns the interval between the watchdog's checks.
func (p patience) every() time.Duration { return min(p.hangs, p.lost) / 10 }

var (
	errHangs = errors.New("this worker made no progress")
	errStuck = errors.New("this worker hangs in a call that does not return: its GPU, a disk or a network share may be faulty")
	errLost  = errors.New("all workers wait for each other: frames were lost")
)

// counted is a context that counts the calls of Err, which the watchdog takes as progress.
type counted struct {
	context.Context
	asked *atomic.Int64
}

func (c counted) Err() error {
	c.asked.Add(1)
	return c.Context.Err()
}

// progress has the counters that the watchdog reads while the trainer works.
type progress struct {
	done   atomic.Int64
	ring   atomic.Pointer[allreduce.Ring] // ring of the latest generation
	fabric atomic.Pointer[fabric.Ring]    // fabric of the latest generation that had one
	hung   int                            // how often the worker has left because it hung
}

// watch is the watchdog's state during one generation of a member.
type watch struct {
	progress *progress
	images   *imageFiles
	// seen is the count of all progress at the last check.
	seen     int64
	since    time.Time // when seen last changed
	own      int64     // the part of seen that does not come from frames
	ownSince time.Time // when own last changed, or this worker last waited for an all-reduce
	left     bool      // this worker has left the run because it hangs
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

// discountQuestions corrects the results of look while the workers poll each other about NCCL all-reduces. The frames of those polls
// are no progress.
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

// lookAfter is one check of the watchdog. It ends a generation in which frames were lost, or in which this worker hangs; in that case
// the worker also leaves the run. stuck says that the generation has still not ended after patience.stuck.
func (m *member) lookAfter(ctx context.Context, w *watch, now time.Time, plan api.Plan, rank run.Rank, end context.CancelCauseFunc) (stuck bool) {
	silence, waits := w.look(now)
	// The heartbeats tell the coordinator for how long this worker has waited, and for whom, if a rank has sent nothing yet.
	m.mu.Lock()
	m.progress.Waiting, m.progress.Awaits = 0, ""
	if waits {
		m.progress.Waiting = silence.Seconds()
		if from, nothing := w.progress.ring.Load().Awaits(); nothing && int(from) < plan.World() {
			m.progress.Awaits = plan.Members[from].Worker
		}
	}
	m.mu.Unlock()
	// unanswered is the time for which this worker has waited without any frame. Unlike silence below, it counts the polls about NCCL.
	unanswered := silence
	if !waits {
		unanswered = 0
	}
	silence, waits = w.discountQuestions(now, silence, waits)
	limit := m.cfg.patience
	// The limit grows with generations that broke without a step, since a link may be so slow that a frame takes longer.
	limit.lost <<= min(m.fruitless, 3)
	if plan.World() == 1 { // no other worker can take over the step, so a very long step must succeed in the end
		limit.hangs <<= min(w.progress.hung, 10)
	}
	switch {
	// The worker has left already, and only waits for the generation to end.
	case w.left:
	case ctx.Err() != nil: // the worker was asked to stop, and its heartbeats have ended
		w.left = true
		w.leftAt = now
	// It neither makes progress nor waits for others, so it hangs itself.
	case !waits && silence >= limit.hangs:
		w.left, w.leftAt = true, now
		w.progress.hung++
		m.log.Error("this worker makes no progress: its GPU, a disk or a network share may hang; it leaves the run and joins again when it continues", "for", silence)
		m.stepAside(ctx, fmt.Sprintf("it made no progress for %v; its GPU or a disk may hang", limit.hangs))
		end(errHangs)
	// Only rank 0 asks the coordinator whether all ranks wait, and then ends the generation.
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
		return r.Generation >= plan.Generation // a newer generation may be waiting for the end of this step
	}
	return false
}
