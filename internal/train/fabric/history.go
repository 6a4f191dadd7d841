package fabric

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/run"
)

// When a worker is lost, the links of the others fail as they do on a bad network. So a failure is judged only when the next generation
// has met. Its workers pool their histories, from which all decide alike, and a newcomer learns what the others know.

const (
	// MostFailures is how many failures make the workers give the fabric up.
	MostFailures = 3
	// forgetAfter is the time of training without a failure after which earlier failures are forgotten.
	forgetAfter = 10 * time.Minute
)

// hasHung is the reason that is given for using the ring after a hang.
const hasHung = "one of its sums has hung"

// History is what a worker remembers of the fabric between generations. The zero value is that of a new worker.
//
// When a generation begins, a worker calls Meet, and then Pool. When it ends, the worker calls Ended, and Trained and Excuse if they apply.
type History struct {
	own     record
	workers []string // the workers of the last generation
}

// record is what a rank tells the others of its history. A message must have a fixed size, so texts are arrays that are padded with zeros.
type record struct {
	Failures int32         // failures that count towards MostFailures
	Calm     time.Duration // time of training since the last failure
	GivenUp  [200]byte     // why the workers have given the fabric up; zeros if they have not

	// The following fields describe the worker's last generation. Pool clears them.
	Step    run.Step  // the step at which it ended
	Failure [400]byte // the error of this worker's link; zeros if the link has not failed
	Lost    bool      // a worker has left the generation, or has ended it for a reason of its own
}

func (r record) hasGivenUp() bool { return r.GivenUp[0] != 0 }

func (r record) hasFailed() bool { return r.Failure[0] != 0 }

// Trained adds the duration of a generation that has made steps.
func (h *History) Trained(d time.Duration) { h.own.Calm += d }

// Ended notes how a generation has ended at a step. A hang makes this worker give the fabric up at once. A failure of the link is
// only recorded, and judged by Pool.
func (h *History) Ended(r *Ring, at run.Step) {
	h.own.Step = at
	switch {
	case r.hang != nil:
		setText(h.own.GivenUp[:], hasHung)
	case r.failure != nil:
		setText(h.own.Failure[:], r.failure.Error())
	}
}

// Excuse notes that this worker has ended its last generation for a reason of its own. That makes the links of the others fail.
func (h *History) Excuse() { h.own.Lost = true }

// Obstacle says why the workers have given the fabric up. It is empty if they have not.
func (h *History) Obstacle() string { return textOf(h.own.GivenUp[:]) }

// Pool merges the histories of the workers of a new generation. If the fabric has failed in the previous generation, it returns a
// message about that, which is the same on all workers.
func (h *History) Pool(ctx context.Context, ring *allreduce.Ring, rank run.Rank) (news string, err error) {
	all, err := gather(ctx, peers{ring, rank, len(h.workers)}, 0, "history of the fabric", h.own)
	if err != nil {
		return "", err
	}
	h.own, news = pool(all)
	return news, nil
}

// Meet notes the workers of a new generation, and whether any worker of the last one is missing.
func (h *History) Meet(workers []string) {
	if slices.ContainsFunc(h.workers, func(w string) bool { return !slices.Contains(workers, w) }) {
		h.own.Lost = true
	}
	h.workers = workers
}

// pool merges the records of all ranks into the one that each of them then keeps. news is as for Pool.
func pool(all []record) (merged record, news string) {
	lost := false
	for _, r := range all {
		merged.Failures = max(merged.Failures, r.Failures)
		merged.Calm = max(merged.Calm, r.Calm)
		lost = lost || r.Lost
		if !merged.hasGivenUp() {
			merged.GivenUp = r.GivenUp
		}
	}
	if merged.Calm >= forgetAfter {
		merged.Failures = 0
	}
	failedRank := slices.IndexFunc(all, record.hasFailed)
	// A failure does not count if a worker was lost, which explains it, or if the fabric has been given up already.
	if failedRank < 0 || lost || merged.hasGivenUp() {
		return merged, ""
	}
	merged.Failures++
	merged.Calm = 0
	next := "the workers repeat that step"
	if merged.Failures >= MostFailures {
		setText(merged.GivenUp[:], fmt.Sprintf("NCCL has failed %d times, with less than %.0f minutes of training in between", merged.Failures, forgetAfter.Minutes()))
		next = "the workers take the default transport from now on"
	}
	return merged, fmt.Sprintf("NCCL has failed in step %d (failure %d of at most %d), and %s; on rank %d, %s",
		all[failedRank].Step+1, merged.Failures, MostFailures, next, failedRank, textOf(all[failedRank].Failure[:]))
}
