package launch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// Task is this process as one of the tasks of a job. Every task supervises workers of its own (follower.go). One also leads: it runs the
// servers, and does everything else that metrix train does on one machine (leader.go). If it is lost, another task takes its place, to
// which the workers reconnect with their state.
//
// In an elastic job, pods come and go while the run trains. A job's id is unique if no earlier job can have had it; otherwise the
// rendezvous may hold files of an earlier job. A task is retired once its workers have died too often to be replaced.
type Task struct {
	Settings                // how workers are run; it provides Timeout, GPUs, GPUsPerWorker, place and cards
	Job      rendezvous.Job // what the launcher tells this task: the job's id, its number of tasks (Size), and this task's Rank
	Out      string         // the output folder, which all tasks share
	Address  string         // value of --address, from which Job.Address finds ip
	Workers  int            // number of workers of this task

	// Flexible says that neither the user nor the launcher has chosen the number of this task's GPUs.
	Flexible bool
	// AwaitsPods makes the job wait for pending pods as long as Timeout says. With --resume=false, a pod that came later would
	// refuse the run that has begun.
	AwaitsPods bool

	// Lead does the work of the job on a cluster. It may be called again, in this task or another, and then continues.
	Lead func(ctx context.Context, stop <-chan struct{}, c *Cluster) error
	// Prepare makes sure that this task was given the leader's recipe, and returns where its images are.
	Prepare func(ctx context.Context, r *recipe.Recipe) (data string, err error)
	// Note tells the user something; it is called from several goroutines.
	Note func(event.Event)

	folder         rendezvous.Folder // the rendezvous
	stateOnArrival rendezvous.State  // what the folder said before this task came
	cameLate       bool              // the job was already training when this task came
	ip             netip.Addr        // the address at which other tasks reach this one
	claim          *claim.Claim      // this task's own claim, whose name also identifies the task in the rendezvous
	claimObserver  *claim.Observer   // reads the claims of all tasks
	startTime      time.Time

	initialClaim claim.Holder // this task's claim as it was on arrival
	gpusSettled  bool         // this task's GPUs are fixed; see settle

	follower                       // the connection to the leader (cluster, lastConnected, hasReachedLeader, announcements), and this task's workers
	voter         rendezvous.Voter // this task's state in the election
	pollUntil     time.Time        // until this time, the rendezvous is read at every tick
	lastRead      time.Time        // when the rendezvous was last read
	leading       *leadership      // nil unless this task leads; working, outcome, interrupt and abort accept nil
	isEnding      bool             // the task only waits for its workers, and then returns endErr
	endErr        error
	jobHasOutcome bool // the whole job ends with the same outcome as this task
}

// Do takes part in the job until the job is complete or has failed, or until stop is closed. After a stop, the other tasks go on
// without this one, unless they are stopped too.
func (t *Task) Do(ctx context.Context, stop <-chan struct{}) (err error) {
	if err := rundir.Make(t.Out); err != nil {
		return err
	}
	t.openRendezvous(ctx)
	// untilStop is for all waits that a stop may cut short. ctx outlasts a stop, so that the workers can end in order.
	untilStop, cancel := cli.Until(ctx, stop)
	defer cancel()
	if err := t.claimOutput(untilStop); err != nil {
		return err
	}
	// leave gets the present ctx, since the guarded one below has ended by then.
	defer func(ctx context.Context) { err = t.leave(ctx, err) }(ctx)
	if err := t.folder.Arrive(t.claim.Name()); err != nil {
		return fmt.Errorf("output folder: %w", err)
	}
	t.ip, err = t.Job.Address(ctx, t.Address)
	if err != nil {
		// fail tells the other tasks if need be, and marks this one as ending, so loop returns the error at once.
		t.fail(ctx, cli.Usage(err))
	}
	// From here on, ctx also ends if the claim expires and another run takes the output folder.
	ctx, release := t.claim.Guard(ctx)
	defer release()
	return t.loop(ctx, untilStop, stop)
}

// openRendezvous finds the folder in which the tasks meet, and notes what it holds before this task arrives.
func (t *Task) openRendezvous(ctx context.Context) {
	t.folder = rendezvous.In(t.Out, t.Job)
	t.claimObserver = claim.NewObserver(claim.OnDisk(t.Out))
	t.startTime = time.Now()
	t.lastConnected = t.startTime
	t.announcements = make(chan *nats.Msg, 1)
	t.stateOnArrival, _ = t.folder.Read() // The first task finds no folder.
	// A leader's entry may be left from a job that has died, so it counts only if the leader's claim is still being renewed.
	if leader := t.stateOnArrival.Leader; leader != nil && leader.Training {
		leadersClaim, exists := t.claimObserver.One(ctx, leader.Claim)
		t.cameLate = exists && !leadersClaim.Outdated()
	}
	// Task 0, whose output users look at, gets the first chance to lead.
	if t.Job.Rank > 0 {
		t.voter.NotBefore = rendezvous.Precedence // This task waits a few seconds before it stands for election.
	}
}

// claimOutput plans the task's GPUs as if it were alone, and takes a claim on the output folder that publishes this plan.
func (t *Task) claimOutput(untilStop context.Context) (err error) {
	// share describes this task's workers. place stores the plan of their GPUs in t.cards, which stays nil if there is nothing to plan.
	t.place(untilStop, t.share())
	if t.gpuPlan != nil {
		t.gpuPlan.Rank = t.Job.Rank
		t.gpuPlan.Flexible = t.Flexible
	}
	// Claims with the same Owner may share the folder. The nil below admits no other owner beside this job.
	t.initialClaim = claim.Holder{Owner: t.Job.ID, Command: command, Workers: t.Workers, GPUs: t.GPUs, Devices: t.GPUsPerWorker, Cards: t.gpuPlan}
	t.claim, err = rundir.Claim(untilStop, claim.OnDisk(t.Out), t.Out, t.initialClaim, nil)
	if err != nil && untilStop.Err() != nil {
		return cli.ErrInterrupted
	}
	return err
}

// loop reacts to all events of a task. untilStop is like ctx, but also ends when stop is closed.
func (t *Task) loop(ctx, untilStop context.Context, stop <-chan struct{}) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	// A task that is ending goes on until its workers have ended, and Lead has returned.
	for !t.isEnding || t.supervising() || t.leading.working() {
		select {
		case <-ctx.Done():
			return interrupted(ctx)
		case <-stop:
			stop = nil            // a closed channel would be ready again and again
			t.leading.interrupt() // asks Lead to stop, whereas abort cancels it at once
			t.end(cli.ErrInterrupted)
		case <-t.workersDone:
			t.handleWorkersEnd(ctx)
		case <-t.announcements: // A task has said over NATS that it has written to the rendezvous.
			t.pollUntil = time.Now().Add(eagerReadTime)
		case err := <-t.leading.outcome(): // Lead has returned.
			t.handleLeadResult(ctx, err)
		case <-tick.C:
			t.report() // writes the workers' progress and losses to the claim
			if t.connected() {
				t.lastConnected = time.Now()
			}
			if !t.isEnding && t.isTimeToRead() {
				t.readRendezvous(ctx, untilStop)
			}
		}
	}
	return t.endErr
}

// interrupted is the error of a context that has ended. It is a usage error, which the user must fix, if another run has taken the
// output folder.
func interrupted(ctx context.Context) error {
	if err := context.Cause(ctx); errors.As(err, new(*claim.Taken)) {
		return cli.Usage(err)
	}
	return cli.ErrInterrupted
}

const (
	// idleReadInterval is how often a connected task with workers reads the rendezvous, in case it has missed an announcement.
	idleReadInterval = 10 * time.Second
	// eagerReadTime is how long a task reads the rendezvous at every tick after an announcement or a lost connection, because a
	// network file system shows changes late.
	eagerReadTime = 2 * time.Second
)

// isTimeToRead reports whether it is time to read the rendezvous.
func (t *Task) isTimeToRead() bool {
	// The task reads at every tick while it has no leader, or waits for an assignment. It keeps that up for a little longer.
	awaitsAssignment := func() bool { return !t.supervising() && !t.retired }
	if !t.connected() || awaitsAssignment() {
		t.pollUntil = time.Now().Add(eagerReadTime)
	}
	return time.Now().Before(t.pollUntil) || time.Since(t.lastRead) >= idleReadInterval
}

// readRendezvous reads the rendezvous, and does what follows from it.
func (t *Task) readRendezvous(ctx, untilStop context.Context) {
	s, readErr := t.folder.Read()
	t.lastRead = time.Now()
	// The last task of an earlier job may have removed the rendezvous. Arrive makes it again, and a failure is retried at the next read.
	if errors.Is(readErr, fs.ErrNotExist) && !t.hasReachedLeader {
		_ = t.folder.Arrive(t.claim.Name())
	}
	if o, ok := t.findJobOutcome(s); ok {
		t.leading.abort()
		t.end(errorOf(o))
		t.jobHasOutcome = true
		return
	}
	// follow connects to the leader and starts the assigned workers. vote takes part in the election of a leader.
	err := t.follow(ctx, untilStop, s)
	if err == nil {
		err = t.vote(ctx, s, readErr)
	}
	if err != nil && untilStop.Err() == nil {
		t.fail(ctx, err)
	}
}

// findJobOutcome returns how another task has ended the job, if one has. If the job's id is not unique, outcomes from before this
// task arrived belong to an earlier job.
func (t *Task) findJobOutcome(s rendezvous.State) (rendezvous.Outcome, bool) {
	for _, name := range s.Outcomes {
		if !t.Job.Unique && slices.Contains(t.stateOnArrival.Outcomes, name) {
			continue
		}
		if o, err := t.folder.Outcome(name); err == nil {
			return o, true
		}
	}
	return rendezvous.Outcome{}, false
}

// errorOf returns the error with which another task has ended the job, with its event code. It is nil if the job is complete.
func errorOf(o rendezvous.Outcome) error {
	if o.Error == "" {
		return nil
	}
	// endAll has stored the error as text, followed by its code and subject (Tagged). MarkAbout attaches both to the new error.
	cause := event.Parse(o.Error)
	err := cause.Code.MarkAbout(cause.Subject, fmt.Errorf("%s has ended the job: %s", o.Task, cause.Text))
	if o.Usage {
		return cli.Usage(err)
	}
	return err
}

// end makes the task stop its workers and end. The first reason counts.
func (t *Task) end(why error) {
	if !t.isEnding {
		t.isEnding = true
		t.endErr = why
		t.dismiss() // asks the workers to stop, and does not wait for them
	}
}

// fail ends this task with an error. It ends the whole job in two cases: if this task leads, or if the job needs this task and the
// task cannot start. A task cannot start if the user must fix the error, or if it has never reached the leader.
func (t *Task) fail(ctx context.Context, err error) {
	isNeededByJob := !t.cameLate && !t.Job.Elastic
	cannotStart := usererror.Is(err) || !t.hasReachedLeader
	if t.leading != nil || isNeededByJob && cannotStart {
		t.endAll(ctx, err)
	}
	t.leading.abort()
	t.end(err)
}

// siblingTimeout is how long a failing task of torchrun or mpirun waits for the other tasks to arrive. Tasks that arrive later would
// mistake its outcome for that of an earlier job.
const siblingTimeout = 5 * time.Second

// awaitSiblings waits until the other tasks have arrived, if they could otherwise miss this task's outcome. That is only possible if the
// job's id may have been used before, and if this task has not met them through a leader.
func (t *Task) awaitSiblings(ctx context.Context) {
	if t.Job.Launcher == "" || t.Job.Unique || t.hasReachedLeader {
		return
	}
	wanted := len(t.stateOnArrival.Tasks) + t.Job.Size // the tasks that were there before may be of an earlier job
	for time.Since(t.startTime) < siblingTimeout && t.countArrived() < wanted && ctx.Err() == nil {
		time.Sleep(pollInterval)
	}
}

// endAll tells the other tasks the outcome of the job, which is complete if err is nil. It writes the outcome to the rendezvous, and
// announces the change over NATS. It does not end this task.
func (t *Task) endAll(ctx context.Context, err error) {
	t.awaitSiblings(ctx)
	o := rendezvous.Outcome{Task: t.name(), Usage: usererror.Is(err)}
	if err != nil {
		o.Error = event.OfError(err).Tagged()
	}
	// persist retries the write for a while. If it still fails, the user only gets a remark.
	if failed := persist(ctx, func() error { return t.folder.End(t.claim.Name(), o) }); failed != nil {
		t.Note(event.Mishap(failed.Error()))
	}
	t.jobHasOutcome = true
	if t.leading != nil {
		t.leading.cluster.announce()
	} else {
		t.cluster.announce() // This does nothing without a connection.
	}
}

// countArrived counts the tasks that have arrived, including any that have left. It returns 0 if the folder cannot be read.
func (t *Task) countArrived() int {
	s, _ := t.folder.Read()
	return len(s.Tasks)
}

// name returns the name of this task in messages.
func (t *Task) name() string {
	host, _ := os.Hostname()
	if t.Job.Rank < 0 {
		return "the task on " + host
	}
	return fmt.Sprintf("task %d on %s", t.Job.Rank, host)
}

// leave ends this task: it disconnects, stops the servers if it leads, and releases the claim. The last task to leave removes the
// rendezvous, unless tasks that have yet to arrive need its outcome. leave returns why the task has ended.
func (t *Task) leave(ctx context.Context, why error) error {
	t.disconnect()
	if l := t.leading; l != nil {
		// The leader keeps its servers running for the other tasks for a while (linger). If the job was refused before any training,
		// undo.After then restores the output folder. It returns why, which it marks if it has done so.
		l.linger(ctx, t.jobHasOutcome)
		if t.jobHasOutcome && !l.working() {
			why = l.undo.After(ctx, why)
		}
		t.resign() // ends Lead and the servers
	}
	t.claim.Release()
	// Another process still has a claim on the output folder, so this task is not the last.
	if rundir.Writing(ctx, t.Out) != nil {
		return why
	}
	// Withdraw removes the file with the cluster's address. If it stays behind, that is harmless: it leads to no run.
	_ = rundir.Withdraw(t.Out)
	if !t.Job.Unique || t.countArrived() >= t.Job.Size {
		t.folder.Remove()
	}
	return why
}
