package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// job is the tasks that supervise the workers of a Cluster's runs, as their leader sees them. A leadership implements it for
// several tasks, and oneTask for a run on one machine. The parameter t is the Run, not a task.
type job interface {
	// tasks lists the tasks that are alive. A claim.Holder is what a task reports in its claim: its workers, their progress, and any fault.
	tasks(ctx context.Context, t *Run) []claim.Holder
	// assign makes the tasks start workers. ended, if not nil, is closed when no worker is left.
	assign(ctx context.Context, t *Run, show Screen) (ended <-chan struct{}, err error)
	// complete reports whether the leader can go on to what follows the run.
	complete(t *Run) bool
	// dismiss ends an assignment and returns its outcome. why is the reason, or nil if the run is complete.
	dismiss(ctx context.Context, t *Run, why error, show Screen) error
}

const (
	// pollInterval is how often the leader asks the coordinator for progress, and how often a task's loop ticks.
	pollInterval = 200 * time.Millisecond
	// leastPatience is the time that workers get to start and to stop, however short Timeout is.
	leastPatience = time.Minute
	// stoppingMessage is what a user reads after Ctrl-C.
	stoppingMessage = "writing a checkpoint and stopping; press Ctrl-C again to stop at once"
)

// ErrFailed says that a run has ended with a fault that every worker would meet again, such as a loss that is not finite.
var ErrFailed = errors.New("failed")

// follow shows the run until it is over. It returns ErrStopped when stop is closed, and nil when ended is closed (see job.assign).
// It also limits the time for which the run may go without training, as while the workers start. t.Timeout is --timeout, and
// 0 means no limit. spec is what the run was created with in the coordinator, and show is the user's display.
func (t *Run) follow(ctx context.Context, stop, ended <-chan struct{}, c *Cluster, spec api.Spec, show Screen) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	untilStop, cancel := cli.Until(ctx, stop) // It is like ctx, but also ends when stop is closed.
	defer cancel()
	joinTimeout := max(t.Timeout, leastPatience)
	lastSignOfLife := time.Now()
	silenceLimit := joinTimeout // how long the next sign of life may take
	lastCheck := time.Now()     // when checkWorkers was last called
	reportCount := int64(0)     // the number of progress reports so far from workers that are still preparing
	for {
		select {
		case <-ctx.Done():
			return interrupted(ctx)
		case <-stop:
			show.Note(event.About("stopping", stoppingMessage))
			return ErrStopped
		case <-ended:
			return nil
		case <-tick.C:
		}
		status := c.status(untilStop, t.ID)
		show.Update(status, t.Steps)
		// The order matters: each case assumes that those above it do not hold.
		switch {
		// The coordinator does not answer, or does not know the run. This time is not counted, since the workers limit that wait.
		case status == nil:
			lastSignOfLife = time.Now()
		case status.Phase == api.Running: // workers that hang are replaced after Timeout, and the new ones need time too
			lastSignOfLife = time.Now()
			silenceLimit = t.Timeout + joinTimeout
		case status.Phase == api.Failed:
			// ErrFailed supplies the word "failed". Stored.Address names the folder of logs in the object store, or as it is if Stored is nil.
			return fmt.Errorf("%s; run %s has %w, and the logs of the workers are in %s", status.Reason, status.Run, ErrFailed, t.Stored.Address(rundir.Logs(t.Out)))
		// This is asked even if the run is in the phase Waiting, since the workers of an earlier leader may have finished it.
		case c.job.complete(t):
			return nil
		// The run is not training. Once a second, progress reports of preparing workers restart the wait, and checkWorkers sees who is left.
		case time.Since(lastCheck) >= time.Second:
			lastCheck = time.Now()
			tasks := c.job.tasks(ctx, t)
			if latest := sumProgressReports(tasks); latest != reportCount {
				reportCount = latest
				lastSignOfLife = time.Now()
			}
			overdue := t.Timeout > 0 && time.Since(lastSignOfLife) >= silenceLimit
			if err := t.checkWorkers(ctx, c, spec, status, tasks, overdue); err != nil {
				return err
			}
		}
	}
}

// checkWorkers checks the workers of a run that is not training. It lowers MinWorkers to the number of workers that are left, and returns
// an error if none is left or the wait is overdue. MinWorkers is the number of workers for which the coordinator waits before the
// run starts.
func (t *Run) checkWorkers(ctx context.Context, c *Cluster, spec api.Spec, status *api.RunStatus, tasks []claim.Holder, overdue bool) error {
	fault := "" // the first fault that a task reports
	for _, task := range tasks {
		fault = cmp.Or(fault, task.Fault)
	}
	switch workers := workersOf(tasks); {
	case len(tasks) > 0 && workers == 0 && status.Phase == api.Waiting:
		return fmt.Errorf("no task has a worker left: %s", fault)
	// In a job of several tasks, follow would have returned if the result were in the output folder.
	case overdue && status.Phase == api.Finished:
		return fmt.Errorf("run %s has finished, but its result is not in %s; all tasks must share that folder", t.ID, t.Out)
	case overdue:
		return fmt.Errorf("only %d of %d workers have joined run %s within %v (--timeout); their logs are in %s",
			len(status.Members), status.MinWorkers, t.ID, t.Timeout, t.Stored.Address(rundir.Logs(t.Out)))
	// The run waits for more workers than are left. Creating the run again, as a resume, lets it start with those.
	case status.Phase == api.Waiting && workers > 0 && workers < status.MinWorkers:
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		spec.MinWorkers, spec.Resume = workers, true
		_ = t.create(ctx, c, spec) // the next check repeats it
	}
	return nil
}

// sumProgressReports adds up the tasks' counts of progress reports. The sum changes while workers are preparing.
func sumProgressReports(tasks []claim.Holder) (n int64) {
	for _, task := range tasks {
		n += task.Progress
	}
	return n
}

// workersOf counts the workers that the tasks report in their claims.
func workersOf(tasks []claim.Holder) (n int) {
	for _, task := range tasks {
		n += task.Workers
	}
	return n
}

// lostSteps returns a message with the number of completed steps that no checkpoint holds, or "" if there are none. lastStep is a
// completed step that the step log may lack.
func (t *Run) lostSteps(ctx context.Context, lastStep int64) string {
	// The history is read from the step log, and its last point is the latest step there.
	if h, err := rundir.ReadHistory(t.Out); err == nil && len(h.Points) > 0 {
		lastStep = max(lastStep, h.Points[len(h.Points)-1].Step)
	}
	// After returns the address of the newest checkpoint that is later than a step, on the disk or in the store. Its name has its step.
	const anyStep = -1
	newest, err := t.Stored.After(ctx, t.Out, anyStep)
	if err != nil { // A checkpoint that cannot be read may hold all steps.
		return ""
	}
	savedStep, _ := checkpoint.StepOf(path.Base(newest)) // 0 without a checkpoint
	switch {
	case lastStep <= savedStep:
		return ""
	case savedStep == 0:
		return fmt.Sprintf("%d steps are lost: the run has no checkpoint", lastStep)
	}
	return fmt.Sprintf("%d steps are lost: the last checkpoint is of step %d", lastStep-savedStep, savedStep)
}
