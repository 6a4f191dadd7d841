package launch

import (
	"cmp"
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
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/recipe"
)

// follower is the part of every task that runs workers for the leader, which may be the task itself.
type follower struct {
	leader  rendezvous.Leader // that was reached last
	cluster *Cluster          // only its client; nil before
	reached bool              // a leader, at some time
	heard   time.Time         // when it was last connected
	refused error             // why it is not

	data      string   // of Prepare
	workers   *workers // nil before the first assignment
	dismissed bool     // they were asked to stop
	retired   bool     // they died too often, and are not replaced
}

// late reports whether this task has come to a job that was training.
func (t *Task) late() bool {
	l := t.before.Leader
	return t.reached && l != nil && l.Assignment != nil && l.Group == t.leader.Group && t.before.Arrived >= t.Job.Size
}

func (f *follower) connected() bool { return f.cluster != nil && f.cluster.nc.IsConnected() }

func (f *follower) supervising() bool { return f.workers != nil && len(f.workers.live) > 0 }

// exits and checkpoints are those of the workers, or never ready.
func (f *follower) exits() <-chan *process {
	if f.workers == nil {
		return nil
	}
	return f.workers.exits
}

func (f *follower) checkpoints() <-chan os.Signal {
	if f.workers == nil {
		return nil
	}
	return f.workers.checkpoints
}

// follow stays connected to the leader, and has workers for its assignment.
func (t *Task) follow(ctx, waiting context.Context, s rendezvous.State) error {
	if l := s.Leader; l != nil && (t.cluster == nil || l.Group != t.leader.Group) {
		if t.dismiss(); t.supervising() { // they have the certificates of another cluster
			return nil
		}
		t.refused = t.connect(*l)
	}
	if !t.connected() {
		return t.overdue(s)
	}
	t.heard = time.Now()
	if s.Leader == nil || s.Leader.Assignment == nil || t.retired {
		return nil
	}
	a := *s.Leader.Assignment
	if t.workers != nil && t.workers.run.ID == a.Run {
		return nil
	}
	if t.dismiss(); t.supervising() {
		return nil
	}
	return t.start(waiting, a)
}

// overdue is the error of a task that has had no leader for Timeout.
func (t *Task) overdue(s rendezvous.State) error {
	if t.Timeout == 0 || time.Since(t.heard) < t.Timeout {
		return nil
	}
	if s.Leader == nil {
		return fmt.Errorf("the job has had no leader for %v (--timeout); the logs of the other tasks may say why", t.Timeout)
	}
	why := t.refused
	if why == nil {
		why = t.cluster.nc.LastError()
	}
	return fmt.Errorf("the leader has not been reachable at %s for %v (--timeout): %v; allow TCP connections between the nodes, or choose another network with --address",
		s.Leader.Address, t.Timeout, why)
}

// connect makes a connection that follows the leadership from one task to the next.
func (t *Task) connect(l rendezvous.Leader) error {
	certs, err := credentials.Load(t.certificates(l, credentials.Worker), credentials.Worker)
	if err != nil {
		return err
	}
	c := &Cluster{url: "nats://" + l.Address, group: l.Group}
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // overdue reports the last one
	if c.nc, err = cli.ConnectNATS(c.url, t.name(), append(certs.NATS(), nats.SetCustomDialer(t.folder), quiet)...); err != nil {
		return errors.Unwrap(err)
	}
	t.disconnect()
	c.Client = api.Dial(c.nc, c.group)
	t.cluster, t.leader, t.reached = c, l, true
	return nil
}

func (t *Task) certificates(l rendezvous.Leader, role credentials.Role) string {
	return filepath.Join(t.folder.Path(l.Certificates), string(role))
}

// disconnect also kills workers that are left.
func (f *follower) disconnect() {
	if f.workers != nil {
		f.workers.close()
	}
	if f.cluster != nil {
		f.cluster.nc.Close()
	}
	f.workers, f.cluster = nil, nil
}

// start starts the workers of an assignment.
func (t *Task) start(ctx context.Context, a rendezvous.Assignment) error {
	r, err := recipe.Parse("the leader's recipe", []byte(a.Recipe), nil)
	if err != nil {
		return cli.Usage(fmt.Errorf("%w; all tasks must run the same version of metrix", err))
	}
	if t.data == "" {
		if t.data, err = t.Prepare(ctx, r); err != nil {
			return err
		}
	}
	if t.workers != nil {
		t.workers.close()
	}
	own := share{count: t.Workers, first: t.Job.LocalRank * t.Workers, shared: t.Job.LocalSize > 1, id: t.claim.Name(), name: fmt.Sprintf("task-%d-", t.Job.Rank)}
	if t.Job.Rank < 0 {
		host, _ := os.Hostname()
		own.name = fmt.Sprintf("%.64s-%d-", filepath.Base(host), os.Getpid())
	}
	t.workers, t.dismissed = newWorkers(&Run{Settings: t.Settings, ID: a.Run, Recipe: r, Data: t.data, Out: filepath.Join(t.Out, a.Out)}, t.cluster, own), false
	t.workers.args = append(t.workers.args, "--tls", t.certificates(t.leader, credentials.Worker))
	t.workers.env = append(t.workers.env, rendezvous.Env+"="+string(t.folder))
	return t.workers.startAll()
}

// dismiss asks the workers to stop.
func (f *follower) dismiss() {
	if f.workers != nil && !f.dismissed {
		f.dismissed = true
		f.workers.stop()
	}
}

// exited handles a worker that has ended. A task that has none left stays until the job ends, and has its exit code: Slurm records the
// highest of all tasks.
func (t *Task) exited(ctx context.Context, p *process) {
	w := t.workers
	w.gone(ctx, p, t.dismissed, func(text string) { t.Note(t.name() + ": " + text) })
	switch {
	case t.dismissed:
	case usererror.Is(w.err):
		t.fail(ctx, w.err)
	case w.lost != nil || w.err != nil:
		t.retired = len(w.live) == 0
		t.claim.Update(func(h *claim.Holder) { h.Workers, h.Fault = len(w.live), usererror.Sentence(cmp.Or(w.err, w.lost)) })
	}
}
