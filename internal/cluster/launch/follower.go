package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/recipe"
)

// follower is the part of every task that runs workers for the leader, which may be the task itself. Task embeds it, so the
// methods of Task below use its fields. A "group" is the leader's group of coordinators, and a rendezvous.State is what the rendezvous
// said when it was last read. t.folder is the rendezvous, and t.claim is this task's claim, in which the leader reads its reports.
type follower struct {
	leader           rendezvous.Leader // the leader that was reached last
	cluster          *Cluster          // has only the connection and the client; nil before connecting
	hasReachedLeader bool              // this task has reached a leader at some time
	lastConnected    time.Time         // when this task was last connected
	connectErr       error             // why this task is not connected

	announcements chan *nats.Msg // gets a message whenever a task has written to the rendezvous

	data             string          // the folder of images that Task.Prepare returned
	workers          *workers        // nil before the first assignment
	workersDone      <-chan struct{} // workers.done; nil once the task has handled their end
	reportedLoss     *loss           // the loss of workers that was last reported in the claim
	reportedProgress int64           // the count of the workers' progress reports that was last written to the claim
	retired          bool            // the workers died too often, and are not replaced
}

// connected reports whether the NATS connection to a leader is up at this moment.
func (f *follower) connected() bool { return f.cluster != nil && f.cluster.nc.IsConnected() }

// supervising reports whether this task has workers whose end it has not handled yet.
func (f *follower) supervising() bool { return f.workersDone != nil }

// follow keeps this task connected to the leader, and starts workers for the leader's assignment. waiting is like ctx, but also
// ends when the task is asked to stop. While the previous workers are still stopping, follow does nothing until a later call.
func (t *Task) follow(ctx, waiting context.Context, s rendezvous.State) error {
	// The task connects to its first leader, or to one that has made a new group. After a takeover the group stays, and the connection
	// finds the new leader by itself.
	if l := s.Leader; l != nil && (t.cluster == nil || l.Group != t.leader.Group) {
		t.dismiss()
		if t.supervising() { // The old workers have the certificates of another cluster, and must end first.
			return nil
		}
		t.connectErr = t.connect(*l)
	}
	if !t.connected() {
		return t.checkLeaderTimeout(s)
	}
	if s.Leader == nil || s.Leader.Assignment == nil || t.retired {
		return nil
	}
	a := *s.Leader.Assignment
	if t.workers != nil && t.workers.run.ID == a.Run { // The workers of this run have been started.
		return nil
	}
	// The leader has assigned another run, whose workers start once those of the previous run have ended.
	t.dismiss()
	if t.supervising() {
		return nil
	}
	return t.start(ctx, waiting, a)
}

// checkLeaderTimeout returns an error if the task has reached no leader for Timeout. A Timeout of 0 is no limit.
func (t *Task) checkLeaderTimeout(s rendezvous.State) error {
	if t.Timeout == 0 || time.Since(t.lastConnected) < t.Timeout {
		return nil
	}
	if s.Leader == nil {
		return errors.Join(fmt.Errorf("the job has had no leader for %v (--timeout); the logs of the other tasks may say why", t.Timeout), t.connectErr)
	}
	why := t.connectErr
	if why == nil {
		why = t.cluster.nc.LastError()
	}
	return fmt.Errorf("the leader has not been reachable at %s for %v (--timeout): %v; allow TCP connections between the nodes, or choose another network with --address",
		s.Leader.Address, t.Timeout, why)
}

// connect makes a connection that follows the leadership from one task to the next. If it succeeds, it replaces the old connection.
func (t *Task) connect(l rendezvous.Leader) error {
	certs, err := credentials.Load(t.certificates(l, credentials.Worker), credentials.Worker)
	if err != nil {
		return err
	}
	c := &Cluster{url: "nats://" + l.Address, group: l.Group}
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // checkLeaderTimeout reports the last error
	// The rendezvous is the dialer. It connects to whichever task leads, so a reconnection finds a new leader.
	if c.nc, err = cli.ConnectNATS(c.url, t.name(), append(certs.NATS(), nats.SetCustomDialer(t.folder), quiet)...); err != nil {
		return errors.Unwrap(err) // The wrapper advises on --nats, which does not apply here.
	}
	if _, err := c.nc.ChanSubscribe(c.subjectChanged(), t.announcements); err != nil {
		c.nc.Close()
		return err
	}
	t.disconnect()
	c.Client = api.Dial(c.nc, c.group) // the client of the leader's coordinators
	t.cluster = c
	t.leader = l
	t.hasReachedLeader = true
	return nil
}

// certificates returns the folder in the rendezvous that has the certificates of a role in a leader's cluster.
func (t *Task) certificates(l rendezvous.Leader, role credentials.Role) string {
	return filepath.Join(t.folder.Path(l.Certificates), string(role))
}

// disconnect kills the remaining workers and closes the connection to the leader.
func (f *follower) disconnect() {
	if f.workers != nil {
		f.workers.cancel()
		<-f.workers.done
	}
	if f.cluster != nil {
		f.cluster.nc.Close()
	}
	f.workers, f.workersDone, f.cluster = nil, nil, nil
}

// start starts the workers of an assignment. waiting is as in follow, and limits only Prepare.
func (t *Task) start(ctx, waiting context.Context, a rendezvous.Assignment) error {
	r, err := recipe.Parse("the leader's recipe", []byte(a.Recipe), nil)
	if err != nil {
		return cli.Usage(fmt.Errorf("%w; all tasks must run the same version of metrix", err))
	}
	// Prepare checks that this task was given the leader's recipe, and finds its images. It runs only for the first assignment.
	if t.data == "" {
		if t.data, err = t.Prepare(waiting, r); err != nil {
			return err
		}
	}
	// The task takes its GPUs from the leader's division, which may change its number of workers.
	t.settle(ctx, a, r)
	// The leader asks for one worker per GPU, although this task would have given all its GPUs to one worker.
	if a.WorkerPerGPU && t.JoinsGPUs {
		t.splitGPUs()
	}
	own := t.share()
	own.namePrefix = t.claim.Name() // This prefix keeps the workers' names in the run apart from those of other tasks.
	own.ports = t.ports()           // the offset of each worker's HTTP port
	own.quiet = t.leading == nil    // Only the leader says what the workers compute with.
	// Without a rank from the launcher, the host and the process id keep the names of the workers' logs apart.
	if t.Job.Rank < 0 {
		host, _ := os.Hostname()
		own.logPrefix = fmt.Sprintf("%.64s-%d-", filepath.Base(host), os.Getpid())
	}
	run := &Run{Settings: t.Settings, ID: a.Run, Recipe: r, Data: t.data, Out: filepath.Join(t.Out, a.Out)}
	// The workers' messages go to the user with this task's name before them.
	w := newWorkers(run, t.cluster, own, func(e event.Event) {
		e.Prefix = t.name() + ": " + e.Prefix
		t.Note(e)
	})
	// The worker processes get the cluster's certificates, and the rendezvous, in which they look up the leader when they reconnect.
	w.args = append(w.args, "--tls", t.certificates(t.leader, credentials.Worker))
	w.env = append(w.env, rendezvous.Env+"="+string(t.folder))
	if err := w.begin(ctx); err != nil {
		return err
	}
	t.workers, t.workersDone = w, w.done
	return nil
}

// share returns this task's share of the workers: how many it runs, their local ranks on the node, and the prefix of their names.
func (t *Task) share() share {
	return share{count: t.Workers, first: t.Job.LocalRank * t.Workers, shared: t.Job.LocalSize > 1, logPrefix: fmt.Sprintf("task-%d-", t.Job.Rank)}
}

// dismiss asks the workers to stop.
func (f *follower) dismiss() {
	if f.workers != nil {
		f.workers.stop()
	}
}

// report tells the leader of progress, and of workers that were lost for good. It writes to the claim only if either has changed.
func (t *Task) report() {
	w := t.workers
	if w == nil {
		return
	}
	if w.lost.Load() != t.reportedLoss || w.reports.Load() != t.reportedProgress {
		t.reportedProgress = w.reports.Load()
		t.reportedLoss = w.lost.Load()
		t.claim.Update(func(h *claim.Holder) {
			// The claim is reset to all workers alive, and describe then enters the progress and any loss.
			h.Workers, h.Fault = t.Workers, ""
			w.describe(h)
		})
	}
}

// handleWorkersEnd handles the end of this task's last worker. A task without workers stays until the job ends, and exits with the job's
// code, because Slurm records the highest exit code of all tasks.
func (t *Task) handleWorkersEnd(ctx context.Context) {
	w := t.workers
	t.workersDone = nil
	// A worker has stopped without being able to write its checkpoint. lostSteps says how many steps that costs, or is "" for none.
	if w.unsavedStep > 0 {
		if text := w.run.lostSteps(ctx, w.unsavedStep); text != "" {
			t.Note(event.About("stopped", "unless other tasks continue, "+text))
		}
	}
	// Several of these causes may hold, and the first decides. If none does, the workers have ended without an error.
	switch {
	// The workers were asked to stop.
	case w.isDismissed():
		w.lost.Store(nil) // the next assignment starts new workers
	// In an elastic job, whose pods come and go, unfit hardware ends only this task.
	case t.Job.Elastic && w.hardwareMismatch != "":
		// Misplaced is an error after which a replacement on another machine may be admitted.
		t.end(runspec.Misplaced(w.hardwareMismatch, t.cluster.status(ctx, w.run.ID)))
		t.leading.abort() // It does nothing unless this task leads.
	// The user has to correct an error.
	case usererror.Is(w.err):
		t.fail(ctx, w.err) // Unlike end, this may end the whole job.
	// The workers have died too often.
	case w.err != nil:
		t.retired = true
		w.lost.Store(&loss{left: 0, err: w.err}) // report tells the leader that no worker is left, and why.
	}
}
