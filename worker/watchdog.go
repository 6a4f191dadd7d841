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

// The watchdog ends a generation in which this worker hangs, or in which frames were lost. A frame is one message of the ring.
// member.follow (worker.go) calls checkProgress on a ticker, while another goroutine trains.
//
// A worker may be slow: the others wait for it as long as it makes progress. Progress is an image loaded, a frame received from
// another worker, and every time that a computation checks its context, as it does for each shard and each block of an evaluation.
// So is a part of a checkpoint written, or of the proxies initialised. While the workers poll each other about unfinished NCCL
// all-reduces, frames do not count as progress, and the state of the all-reduces says which worker waits.

// patience has a worker's timeouts. The watchdog uses the first three.
type patience struct {
	hangs            time.Duration // time without own progress, after which the worker leaves the run until it continues
	stuck            time.Duration // further wait for a call that ignores its context; then Run returns, so that the process can be replaced
	lostFrames       time.Duration // time in which all ranks wait for each other; then frames were lost, and the ranks meet again
	unwritableOutput time.Duration // time in which rank 0 cannot write the output folder; then a worker that can write replaces it
	otherReader      time.Duration // wait for a worker that can read the images that this one cannot; then the run fails
	finishReply      time.Duration // wait for a coordinator's answer, once the result is written
	ncclSum          time.Duration // wait for an NCCL all-reduce that has all its inputs; zero means package fabric's default
	result           time.Duration // interval between checks for the written result, while no coordinator announces it
}

// orDefault returns p with defaults in place of zero values.
func (p patience) orDefault() patience {
	return patience{
		hangs: cmp.Or(p.hangs, 5*time.Minute), stuck: cmp.Or(p.stuck, 5*time.Minute),
		lostFrames: cmp.Or(p.lostFrames, 1500*time.Millisecond), unwritableOutput: cmp.Or(p.unwritableOutput, 5*time.Second),
		otherReader: cmp.Or(p.otherReader, 3*time.Second), finishReply: cmp.Or(p.finishReply, 30*time.Second), result: cmp.Or(p.result, 5*time.Second),
		ncclSum: p.ncclSum,
	}
}

// watchdogInterval returns the interval between the watchdog's checks.
func (p patience) watchdogInterval() time.Duration { return min(p.hangs, p.lostFrames) / 10 }

var (
	errHangs = errors.New("this worker made no progress")
	errStuck = errors.New("this worker hangs in a call that does not return: its GPU, a disk or a network share may be faulty")
	errLost  = errors.New("all workers wait for each other: frames were lost")
)

// progressContext is a context that counts the calls of Err, which the watchdog takes as progress.
type progressContext struct {
	context.Context
	calls *atomic.Int64
}

func (c progressContext) Err() error {
	c.calls.Add(1)
	return c.Context.Err()
}

// progress has the counters that the watchdog reads while the trainer works.
type progress struct {
	done      atomic.Int64                   // pieces of work, such as images loaded and checks of the context
	ring      atomic.Pointer[allreduce.Ring] // ring of the latest generation
	ncclRing  atomic.Pointer[fabric.Ring]    // NCCL connection of the latest generation that had one
	hangCount int                            // how often the worker has left because it hung
}

// watch is the watchdog's state during one generation of a member.
type watch struct {
	progress *progress   // the trainer's counters, unlike member.progress, which is the report in the heartbeats
	images   *imageFiles // counts the image files that were hashed in the background
	// allCount is the count of all progress at the last check.
	allCount     int64
	allChangedAt time.Time // when allCount last changed
	ownCount     int64     // the part of allCount that does not come from frames
	ownChangedAt time.Time // when ownCount last changed, or this worker last waited for an all-reduce
	left         bool      // this worker has left the run, because it hangs or was asked to stop
	leftAt       time.Time // when left was set
}

// measure returns for how long there was no progress, frames included, and whether this worker waits for others in the ring.
// It must be called at every check, since it notes when the count has changed.
func (w *watch) measure(now time.Time) (silence time.Duration, waits bool) {
	count := w.workCount()
	if ring := w.progress.ring.Load(); ring != nil {
		count += ring.Stats().FramesReceived
		waits = ring.Busy() // A collective is running.
	}
	if w.allChangedAt.IsZero() || count != w.allCount {
		w.allCount, w.allChangedAt = count, now
	}
	return now.Sub(w.allChangedAt), waits
}

// workCount counts all progress but frames.
func (w *watch) workCount() int64 { return w.progress.done.Load() + w.images.hashedCount.Load() }

// discountNCCLPolls corrects the results of measure while the workers poll each other about NCCL all-reduces. The frames of those polls
// are no progress.
func (w *watch) discountNCCLPolls(now time.Time, silence time.Duration, waits bool) (time.Duration, bool) {
	var isPolling, waitsForOthers bool
	if nccl := w.progress.ncclRing.Load(); nccl != nil {
		isPolling, waitsForOthers = nccl.Watched() // The second result says that this worker has done its part.
	}
	count := w.workCount()
	// The time without own progress runs only while the workers poll, and this one waits for no all-reduce.
	mayHang := isPolling && !waitsForOthers
	if w.ownChangedAt.IsZero() || count != w.ownCount || !mayHang {
		w.ownCount, w.ownChangedAt = count, now
	}
	if !isPolling {
		return silence, waits
	}
	return now.Sub(w.ownChangedAt), waitsForOthers
}

// checkProgress is one check of the watchdog. It ends a generation in which frames were lost, or in which this worker hangs; in that case
// the worker also leaves the run. end cancels the generation. stuck says that the worker has left, and that its generation has still not
// ended after patience.stuck without progress.
func (m *member) checkProgress(ctx context.Context, w *watch, now time.Time, plan api.Plan, rank run.Rank, end context.CancelCauseFunc) (stuck bool) {
	// Lost frames show in the ring's view, for which any frame is progress. unanswered is how long this worker has waited without one.
	ringSilence, waitsInRing := w.measure(now)
	m.reportWaiting(w, plan, ringSilence, waitsInRing)
	var unanswered time.Duration
	if waitsInRing {
		unanswered = ringSilence
	}
	// A hang of this worker shows only if the frames of the polls about NCCL do not count.
	silence, waits := w.discountNCCLPolls(now, ringSilence, waitsInRing)
	// limits is a copy, whose timeouts are doubled below for this check only.
	limits := m.cfg.patience
	// The limit for lost frames grows with the generations in a row that broke without a step,
	// since a link may be so slow that a frame takes longer.
	const mostLostDoublings, mostHangDoublings = 3, 10
	limits.lostFrames <<= min(m.failedGenerations, mostLostDoublings)
	if plan.World() == 1 { // No other worker can take over, so each hang doubles the limit until a very long step succeeds.
		limits.hangs <<= min(w.progress.hangCount, mostHangDoublings)
	}
	// A worker that has left already only waits for the generation to end.
	if !w.left {
		switch {
		case ctx.Err() != nil: // the worker was asked to stop, and its heartbeats have ended
			w.left = true
			w.leftAt = now
		// It neither makes progress nor waits for others, so it hangs itself.
		case !waits && silence >= limits.hangs:
			w.left = true
			w.leftAt = now
			w.progress.hangCount++
			m.log.Error("this worker makes no progress: its GPU, a disk or a network share may hang; it leaves the run and joins again when it continues", "for", silence)
			// stepAside tells the coordinator, which makes a plan without this worker.
			m.stepAside(ctx, fmt.Sprintf("it made no progress for %v; its GPU or a disk may hang", limits.hangs))
			end(errHangs)
		// Only rank 0 asks the coordinator whether all ranks wait, and then ends the generation.
		case plan.World() > 1 && rank == 0 && unanswered >= limits.lostFrames && m.allWait(ctx, plan, limits.lostFrames):
			end(errLost)
		}
	}
	silentSinceLeaving := min(silence, now.Sub(w.leftAt))
	return w.left && !waits && silentSinceLeaving >= limits.stuck
}

// reportWaiting has the heartbeats tell the coordinator for how long this worker has waited in the ring. If a rank has yet to
// send its first chunk of the collective, they name its worker too.
func (m *member) reportWaiting(w *watch, plan api.Plan, silence time.Duration, waits bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.Waiting, m.progress.Awaits = 0, ""
	if !waits {
		return
	}
	m.progress.Waiting = silence.Seconds()
	// The ring is not nil, since measure sets waits only if there is one.
	if rank, sentNothing := w.progress.ring.Load().Awaits(); sentNothing && int(rank) < plan.World() {
		m.progress.Awaits = plan.Members[rank].Worker
	}
}

// allWait reports whether every rank of a plan has been waiting for others for the time atLeast. It asks the coordinator, which has
// the waiting times from the heartbeats. If that fails, the answer is false.
func (m *member) allWait(ctx context.Context, plan api.Plan, atLeast time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	status, err := m.cfg.Coordinator.Status(ctx)
	if err != nil {
		return false
	}
	for _, runStatus := range status.Runs {
		if runStatus.Run != plan.Run {
			continue
		}
		// Spares have no rank, and do not count. Waiting is in seconds.
		for _, other := range runStatus.Members {
			if _, hasRank := plan.Rank(other.Worker); hasRank && other.Progress.Waiting < atLeast.Seconds() {
				return false
			}
		}
		return runStatus.Generation >= plan.Generation // a newer generation may be waiting for the end of this step
	}
	return false
}
