package sweep

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// queue hands out the runs that are left, and keeps the table of scores. Each slot calls next for a run, and then end, giveBack or
// leaveToOther. A pending is an unfinished run. It embeds a pointer to the report.Run in rows, so setting its State changes the table.
//
// The tasks of a launcher each have a queue of all runs, and divide them by leases in the sweep's folder. A task trains a run only while it
// has its lease. It stays until every run has ended, so it takes over the run of a task that was lost once that lease has expired. The
// lease of a failed run is kept and says why, so that no other task repeats the failure.
//
// A lease is a claim of package claim, whose Holder.Worker is the name of the run's folder. A process that trains a run also has a
// claim on that folder itself, which isTrainedElsewhere looks for. Claims are renewed at an interval, their folder's Renewal, which is also
// how often a waiting task looks again. A claim.Observer lists the claims that have not expired.
//
// The methods observe, acquire, drop, markIfFinished, isTrainedElsewhere and readOthers need mu to be held.
type queue struct {
	out    string // the sweep's folder
	rows   []*report.Row
	stored *rundir.Mirror // where the sweep's folder is stored, which may be a bucket

	mu               sync.Mutex                 // guards the other fields, and the states of the runs
	waiting          []pending                  // runs that this process has neither begun nor seen end; other tasks may be training them
	trainedElsewhere map[string]*claim.Observer // observers of the run folders in which another process was found, by folder
	// memo keeps what the table has computed for earlier versions of it.
	memo  report.Memo
	stale bool // the stored table lacks a run that has ended

	leases       *claim.Folder           // nil if this process trains alone
	observer     *claim.Observer         // lists the leases of all tasks
	owner        string                  // identifies this task in its leases
	firstIndex   int                     // the index in waiting at which this task begins, so that not all tasks ask for the same run
	failedLeases []*claim.Claim          // leases of failed runs
	taskCount    int                     // the number of tasks of the launcher
	ownLeases    map[string]*claim.Claim // all leases that this task has had, by their names
}

// assignedRun is a run that this process may train.
type assignedRun struct {
	pending
	lease *claim.Claim // nil if this process trains alone
}

// newQueue returns the queue of the unfinished runs of rows. It uses leases only if the launcher's job has several tasks.
func (o Grid) newQueue(rows []*report.Row, stored *rundir.Mirror) *queue {
	q := &queue{out: o.Out, rows: rows, stored: stored, waiting: o.left(rows), trainedElsewhere: map[string]*claim.Observer{}}
	if o.Tasks.Size > 1 {
		q.leases = stored.Claims(o.Out)
		q.observer = claim.NewObserver(q.leases)
		q.owner = rand.Text()
		q.firstIndex = o.Tasks.Rank
		q.taskCount = o.Tasks.Size
		q.ownLeases = map[string]*claim.Claim{}
	}
	return q
}

// next returns a run, or nil once none is left. It blocks while other tasks train the last ones.
func (q *queue) next(ctx context.Context) (*assignedRun, error) {
	for ctx.Err() == nil {
		assigned, left, err := q.take(ctx)
		if assigned != nil || left == 0 || err != nil {
			return assigned, err
		}
		select {
		case <-ctx.Done():
		case <-time.After(q.stored.Claims(q.out).Renewal):
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 { // The context has ended only after the last run had begun.
		return nil, nil
	}
	return nil, ctx.Err()
}

// take returns a run that nobody trains, if there is one, and the number of runs that are still waiting or held by other tasks.
func (q *queue) take(ctx context.Context) (_ *assignedRun, left int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	leased := q.observe(ctx)
	first := min(q.firstIndex, len(q.waiting))
	q.firstIndex = 0 // only the first search begins elsewhere
	for _, r := range slices.Concat(q.waiting[first:], q.waiting[:first]) {
		if leased[filepath.Base(r.Out)] || q.isTrainedElsewhere(ctx, r) {
			continue
		}
		assigned := &assignedRun{pending: r}
		assigned.lease, err = q.acquire(ctx, r)
		// Another task has got the lease first.
		if errors.As(err, new(*claim.Taken)) {
			continue
		}
		if err != nil {
			return nil, 0, fmt.Errorf("the tasks cannot divide the runs in %s: %w", q.stored.Address(q.out), err)
		}
		q.drop(r)
		// acquire may have found that another task has finished the run. Its lease is then released, and the search goes on.
		if r.State != report.Finished {
			return assigned, len(q.waiting), nil
		}
		assigned.release()
	}
	return nil, len(q.waiting), nil
}

// acquire takes the lease of a run, and then looks whether another task has finished it. The lease is nil if this
// process trains alone.
func (q *queue) acquire(ctx context.Context, r pending) (*claim.Claim, error) {
	if q.leases == nil {
		return nil, nil
	}
	// Holder.Worker names the run's folder. Leases of other runs do not conflict with this one.
	me := claim.Holder{Owner: q.owner, Command: "metrix sweep", Worker: filepath.Base(r.Out)}
	isForOtherRun := func(other claim.Holder) bool { return other.Worker != me.Worker }
	lease, err := claim.Acquire(ctx, q.leases, me, isForOtherRun)
	if err != nil {
		return nil, err
	}
	q.ownLeases[lease.Name()] = lease // observe must know that this lease is no leftover.
	if err := q.markIfFinished(ctx, r.Run); err != nil {
		lease.Release()
		return nil, err
	}
	return lease, nil
}

// observe returns the folder names of the runs that have a lease. It also drops the runs that have failed in other tasks, and removes
// lease files that this task has left behind.
func (q *queue) observe(ctx context.Context) map[string]bool {
	if q.leases == nil {
		return nil
	}
	leased := map[string]bool{}
	all, _ := q.observer.All(ctx) // acquire reports the error
	// all has the contents of the lease files of all tasks. own is this task's handle of such a lease, if it has ever had it.
	for _, lease := range all {
		own := q.ownLeases[lease.Name]
		// This task has given up the lease, or has failed to get it, but the file is left.
		if lease.Owner == q.owner && (own == nil || own.Ended()) {
			_ = q.leases.Remove(ctx, lease.Holder) // on an error, the next call tries again
			continue
		}
		leased[lease.Worker] = true
		i := slices.IndexFunc(q.waiting, func(r pending) bool { return filepath.Base(r.Out) == lease.Worker })
		// A lease with a Fault belongs to a task in which the run has failed. It counts only if that task is known to be alive.
		if i >= 0 && lease.Fault != "" && lease.Alive {
			q.waiting[i].State, q.waiting[i].Failure = report.Failed, lease.Fault
			q.drop(q.waiting[i])
		}
	}
	return leased
}

// drop removes a run from waiting.
func (q *queue) drop(r pending) {
	q.waiting = slices.DeleteFunc(q.waiting, func(other pending) bool { return other.Run == r.Run })
}

// markIfFinished sets the state and the result of a run if its folder says that it has finished. PullScores first downloads the
// result if the folder is in a bucket. Only its error is returned, since a run without a readable result is simply not finished.
func (q *queue) markIfFinished(ctx context.Context, r *report.Run) error {
	if err := q.stored.PullScores(ctx, r.Out); err != nil {
		return err
	}
	result, err := rundir.ReadResult(r.Out)
	if err == nil && result.Finished {
		r.State, r.Result, r.Failure = report.Finished, result, ""
	}
	return nil
}

// result reads the result of a run that this process has trained.
func (q *queue) result(ctx context.Context, assigned *assignedRun) (*scoring.Result, error) {
	if err := q.stored.PullScores(ctx, assigned.Out); err != nil {
		return nil, err
	}
	return rundir.ReadResult(assigned.Out)
}

// end records a run's result or failure, and stores the table. failure is empty if the run has finished. end returns the
// error of storing the table.
func (q *queue) end(ctx context.Context, assigned *assignedRun, result *scoring.Result, failure string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	// The leases are read first: once this one is released, the other tasks may leave, and give up the leases that record their failures.
	leased := q.observe(ctx)
	if failure == "" {
		assigned.State, assigned.Result = report.Finished, result
	} else {
		assigned.State, assigned.Failure = report.Failed, failure
	}
	// The lease of a failed run is kept until close, and tells the other tasks why it has failed.
	if failure != "" && assigned.lease != nil {
		assigned.lease.Update(func(h *claim.Holder) { h.Fault = failure })
		q.failedLeases = append(q.failedLeases, assigned.lease)
	} else {
		assigned.release()
	}
	// The table also gets the runs that other tasks have finished meanwhile.
	q.readOthers(ctx, leased, q.taskCount)
	_, err := q.storeTable(ctx)
	return err
}

// giveBack makes a run that has not ended the next one, for another slot or task.
func (q *queue) giveBack(assigned *assignedRun) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.Insert(q.waiting, 0, assigned.pending)
	assigned.release()
}

// leaveToOther is giveBack for a run that another process trains, such as a task whose lease has expired during a stall. The run is
// handed out again once its folder is free.
func (q *queue) leaveToOther(assigned *assignedRun) {
	q.mu.Lock()
	q.trainedElsewhere[assigned.Out] = claim.NewObserver(q.stored.Claims(assigned.Out))
	q.mu.Unlock()
	q.giveBack(assigned)
}

// isTrainedElsewhere reports whether a run that was left to another process still has a claim on its folder.
func (q *queue) isTrainedElsewhere(ctx context.Context, r pending) bool {
	observer := q.trainedElsewhere[r.Out]
	if observer == nil {
		return false
	}
	claims, _ := observer.All(ctx) // training reports the error
	return len(claims) > 0
}

// awaitOthers is for a process that cannot train any more. It waits while other tasks train the runs, because a launcher may end them
// when this one exits. It returns how many runs are left.
func (q *queue) awaitOthers(ctx context.Context) (left int) {
	const maxIdleRenewals = 8 // renewal periods to wait while no task holds a lease, as between two runs
	for idleRenewals := 0; ; idleRenewals++ {
		q.mu.Lock()
		leased := q.observe(ctx)
		q.readOthers(ctx, leased, q.taskCount)
		isBeingTrained := func(r pending) bool { return leased[filepath.Base(r.Out)] || q.isTrainedElsewhere(ctx, r) }
		if slices.ContainsFunc(q.waiting, isBeingTrained) {
			idleRenewals = 0
		}
		left = len(q.waiting)
		q.mu.Unlock()
		if left == 0 || q.leases == nil || idleRenewals == maxIdleRenewals {
			return left
		}
		if clock.Sleep(ctx, q.leases.Renewal) != nil {
			return left
		}
	}
}

// readOthers reads the results that other tasks have written, and drops those runs. Each task begins at its rank, and then takes the runs in
// their order. So the search can end early: it stops once it has passed mostUnstarted runs that are neither finished nor leased.
// leased is the result of observe.
func (q *queue) readOthers(ctx context.Context, leased map[string]bool, mostUnstarted int) {
	if q.leases == nil {
		return
	}
	unstarted := 0
	for _, r := range q.waiting {
		if unstarted == mostUnstarted {
			break
		}
		if err := q.markIfFinished(ctx, r.Run); err != nil { // a later call finds the result
			break
		}
		if r.State != report.Finished && !leased[filepath.Base(r.Out)] {
			unstarted++
		}
	}
	q.waiting = slices.DeleteFunc(q.waiting, func(r pending) bool { return r.State == report.Finished })
}

// release gives up the lease of the run, if it has one.
func (a *assignedRun) release() {
	if a.lease != nil {
		a.lease.Release()
	}
}

// close gives up the leases of failed runs, once the tasks that wait have had time to read them.
func (q *queue) close(ctx context.Context) {
	const renewalsToRead = 4
	if len(q.failedLeases) > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(renewalsToRead * q.leases.Renewal):
		}
	}
	for _, lease := range q.failedLeases {
		lease.Release()
	}
}
