package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine/nccl"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// The type workers (workers.go) is the worker processes of a run that one task supervises, and w.live lists those that still run.
// They are dismissed once the task asks them to leave, and stopped once they have been sent the signal for that. w.err says why
// they cannot continue. The tail of a process has what was learnt from its output, such as the error that it has reported.
//
// A worker is lost if it has ended or hung before the end of the run. In the parameters below, how is a sentence on that, for the user.
// w.cluster.status asks the coordinator about the run, and returns nil if it gets no answer. w.note tells the user of an event, of
// which a Mishap is a failure that need not end the run. w.run.Stored.Address turns a local path into the one that the user knows.

// exitGrace is how long a worker may take to exit once its run is over, or it was killed.
const exitGrace = 10 * time.Second

// begin starts the workers and returns. A goroutine supervises them until none is left or ctx ends, and then closes w.done.
func (w *workers) begin(ctx context.Context) error {
	ctx, w.cancel = context.WithCancel(ctx)
	checkpoints := make(chan os.Signal, 1)
	signal.Notify(checkpoints, syscall.SIGUSR1)
	resumeMetrics := w.run.Metrics.Pause() // This frees the address of the metrics for the workers.
	end := func() {
		signal.Stop(checkpoints)
		w.killAll()
		resumeMetrics()
		w.cancel()
		close(w.done)
	}
	for i := range w.count {
		if err := w.start(w.first + i); err != nil { // The argument is the worker's slot on this machine, which determines its GPU.
			end()
			return err
		}
	}
	go func() {
		defer end()
		w.supervise(ctx, checkpoints)
	}()
	return nil
}

// supervise handles the exits of workers, a request to stop, and SIGUSR1, which it passes on as a request for a checkpoint.
// It returns when no worker is left or ctx ends.
func (w *workers) supervise(ctx context.Context, checkpoints <-chan os.Signal) {
	// The workers are checked for hangs every 5 seconds, or more often if the timeout is short.
	interval := 5 * time.Second
	if w.run.Timeout > 0 {
		interval = min(interval, max(w.run.Timeout/10, pollInterval))
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	dismissed := w.dismissed
	for len(w.live) > 0 {
		select {
		case <-ctx.Done():
			return
		case p := <-w.exits:
			w.handleExit(ctx, p)
		case <-dismissed:
			dismissed = nil // the closed channel would be selected again and again
			w.terminate()
		case <-checkpoints:
			for _, p := range w.live {
				_ = p.cmd.Process.Signal(syscall.SIGUSR1) // harmless if the process has ended
			}
		case <-tick.C:
			w.killHungWorkers(ctx, interval)
		}
	}
}

// isDismissed reports whether the task has asked the workers to leave. They may not have been sent the signal yet.
func (w *workers) isDismissed() bool {
	select {
	case <-w.dismissed:
		return true
	default:
		return false
	}
}

// terminate asks the workers to leave the run, by SIGTERM. Their time to do so starts now.
func (w *workers) terminate() {
	for _, p := range w.live {
		p.stop()
		p.overdue = 0
	}
	w.stopped = true
}

// killHungWorkers kills workers that do not exit, and workers that have dropped out of a run that nobody trains. Each call counts as
// one interval, instead of reading the clock, so that the timeouts pause while this process is suspended.
// p.overdue counts how long a worker has been expected to exit or to rejoin. A Timeout of 0 is no limit.
func (w *workers) killHungWorkers(ctx context.Context, interval time.Duration) {
	status := w.cluster.status(ctx, w.run.ID)
	stranded := w.noteStranding(status)
	for _, p := range slices.Clone(w.live) {
		// instance is the name under which the process joins the run.
		isMember := status != nil && slices.ContainsFunc(status.Members,
			func(m api.MemberStatus) bool { return m.Worker == w.instance(p.name) })
		p.joined = p.joined || isMember
		p.overdue += interval
		switch limit := w.run.Timeout; {
		// The run is over, so the worker should exit. It needs no replacement.
		case status != nil && status.Phase.Over():
			if p.overdue > exitGrace {
				p.kill()
				w.drop(p)
			}
		// The worker was asked to stop, and gets leastPatience even with a short timeout. replace then only records its loss.
		case limit > 0 && w.stopped:
			if p.overdue > max(limit, leastPatience) {
				p.kill()
				w.replace(p, fmt.Sprintf("%s did not stop within %v (--timeout), and was killed", p.name, limit))
			}
		// The worker has lost its membership and has not joined again, while the run waits for workers.
		case limit > 0 && status != nil && status.Phase == api.Waiting && p.joined && !isMember:
			// A stranded worker ends the run itself, and gets more time for that.
			if p.overdue > limit && (!stranded || p.overdue > limit+leastPatience) {
				p.kill()
				w.replace(p, fmt.Sprintf("%s has made no progress for %v (--timeout), and was killed", p.name, limit))
			}
		default:
			// Nothing is expected of the worker, so its count starts again.
			p.overdue = 0
		}
	}
}

// noteStranding reports whether all workers have left the run because they cannot read its images, and tells the user once.
// Such workers are stranded. With w.quiet, telling is left to the leading task.
func (w *workers) noteStranding(status *api.RunStatus) bool {
	wasStranded := w.stranded
	w.stranded = status != nil && status.Phase == api.Waiting && event.NoImages.In(status.Reason)
	if w.stranded && !wasStranded && !w.quiet {
		w.note(event.Mishap("no worker can read the images in " + w.run.Data + "; the run waits for them until --timeout"))
	}
	return w.stranded
}

// handleExit handles a worker process that has ended. The worker is replaced, unless it succeeded, the run has failed, or a replacement
// would fail in the same way.
func (w *workers) handleExit(ctx context.Context, p *process) {
	if !slices.Contains(w.live, p) { // killHungWorkers has already dropped the process
		return
	}
	// These are kept for the task's last messages: the last step of a worker that could not write its checkpoint, and why the hardware does not
	// fit the run.
	w.unsavedStep = max(w.unsavedStep, p.tail.unsavedStep)
	w.hardwareMismatch = cmp.Or(w.hardwareMismatch, p.tail.hardwareMismatch)
	code := p.code()
	leftAsAsked := code == cli.ExitInterrupted && w.isDismissed()
	if w.err != nil || code == cli.ExitOK || leftAsAsked {
		w.drop(p)
		return
	}
	// The worker's lease would expire in about a second; leaving on its behalf tells the other workers now. The "" gives no reason.
	leaveCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = w.cluster.Client.Leave(leaveCtx, w.run.ID, w.instance(p.name), "")
	how, logAddress := fmt.Sprintf("%s ended with code %d: %s", p.name, code, p.tail.crashCause()), w.run.Stored.Address(p.log)
	if code == -1 { // a signal has ended the process
		how = fmt.Sprintf("%s was killed (%s)", p.name, p.cmd.ProcessState)
	}
	status := w.cluster.status(ctx, w.run.ID)
	if err := w.fatalError(p, status, how, logAddress); err != nil {
		w.err = p.tail.markFailure(err) // adds the event code that the worker has reported
		if code == cli.ExitUsage {
			w.err = cli.Usage(w.err)
		}
		w.drop(p)
		w.terminate()
		return
	}
	switch {
	case status != nil && status.Phase == api.Finished:
		w.drop(p)
	case p.tail.failure.Code == event.SumHung: // The first all-reduce among the worker's GPUs has hung.
		w.retryWithoutP2P(p, how)
	default:
		w.replace(p, how)
		w.err = p.tail.markFailure(w.err) // w.err is set if that was the last worker
	}
}

// fatalError returns the error with which the exit of p ends all workers: the run has failed, the user has to correct something, or the
// worker has waited for Timeout. It is nil after any other exit. status may be nil. logAddress is that of p's log.
func (w *workers) fatalError(p *process, status *api.RunStatus, how, logAddress string) error {
	isUsageError := p.code() == cli.ExitUsage
	switch {
	case status != nil && status.Phase == api.Failed:
		return fmt.Errorf("%s; run %s has %w, and the log of %s is %s", status.Reason, status.Run, ErrFailed, p.name, logAddress)
	// The folder has a step log already, and the worker has never joined, so a resume was refused. That leaves no log to point to.
	case isUsageError && !p.joined && rundir.HasJournal(w.run.Out):
		return errors.New(how)
	case isUsageError, p.tail.failure.Code == event.TimedOut:
		return fmt.Errorf("%s; its log is %s", how, logAddress)
	}
	return nil
}

// ErrNoRestarts says that a lost worker was not replaced, because Settings.Restarts is used up.
var ErrNoRestarts = errors.New("no restarts are left (--max-restarts)")

// replace starts a worker in place of one that is lost, while restarts are left and the workers are not leaving. Otherwise, or if the
// start fails, it records the loss.
func (w *workers) replace(p *process, how string) {
	w.drop(p)
	if !w.stopped && !w.isDismissed() && w.restarts > 0 {
		w.restarts--
		w.note(event.Mishap(how + "; starting a new worker"))
		if err := w.start(p.slot); err == nil {
			return
		}
	}
	var why error
	if !w.stopped && w.restarts == 0 {
		why = ErrNoRestarts
	}
	w.recordLoss(p, how, why)
}

// retryWithoutP2P replaces a worker whose first all-reduce among its GPUs has hung by one without peer-to-peer transfers. That uses
// up no restart. It is done only once, and not against the user's setting. Otherwise the worker is not replaced, since a
// replacement would hang too.
func (w *workers) retryWithoutP2P(p *process, how string) {
	w.drop(p)
	if !w.stopped && !w.isDismissed() && !p.withoutP2P && !nccl.IsSet(nccl.EnvP2P) {
		w.cluster.withoutP2P.Store(true) // This holds for all workers that are started from now on.
		w.note(event.Warn(fmt.Sprintf("the first sum among the GPUs of %s has hung, as it can with PCIe's ACS or an IOMMU; starting it once more "+
			"without peer-to-peer transfers. Set %s to save this wait", p.name, nccl.WithoutP2P)))
		if err := w.start(p.slot); err == nil {
			return
		}
	}
	w.recordLoss(p, how, nil)
}

// recordLoss records a worker that is not replaced. why says why it is not, and may be nil. The loss of the last worker sets w.err.
func (w *workers) recordLoss(p *process, how string, why error) {
	w.note(event.Mishap(how))
	failure := fmt.Errorf("%s; its log is %s", how, w.run.Stored.Address(p.log))
	if why != nil {
		failure = fmt.Errorf("%w; %w", failure, why)
	}
	w.lost.Store(&loss{len(w.live), failure}) // Other goroutines read the number of workers left, and the error.
	if len(w.live) == 0 && w.err == nil {
		w.err = failure
	}
}

// drop removes a process from w.live, and does nothing to the process itself.
func (w *workers) drop(p *process) {
	w.live = slices.DeleteFunc(w.live, func(q *process) bool { return q == p })
}

// killAll kills the workers that are left, and waits at most exitGrace for them. One that hangs in a driver or on a dead mount may
// never exit.
func (w *workers) killAll() {
	for _, p := range w.live {
		p.kill()
	}
	for limit := time.After(exitGrace); len(w.live) > 0; {
		select {
		case p := <-w.exits:
			w.drop(p)
		case <-limit:
			return
		}
	}
}
