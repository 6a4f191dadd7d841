package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// pollInterval is how often progress is asked for.
const pollInterval = 200 * time.Millisecond

// share is the part of a run's workers that this process supervises.
type share struct {
	count, first int    // first is the local rank of the first, which decides on its GPU
	shared       bool   // other processes have workers on this machine
	name, id     string // tell the workers' logs, and their names in the run, from those of other processes
}

// workers are the worker processes of a run.
type workers struct {
	share
	run         *Run
	cluster     *Cluster
	args        []string
	env         []string
	started     int
	restarts    int // left
	live        []*process
	exits       chan *process
	checkpoints chan os.Signal // requests for one
	lost        error          // how the last one ended that was not replaced
	err         error          // why the run cannot go on
}

// newWorkers starts none yet. close must be called.
func newWorkers(t *Run, c *Cluster, own share) *workers {
	threads := strconv.Itoa(cmp.Or(t.Recipe.Engine.Threads, max(1, t.cores()/own.count)))
	w := &workers{
		share: own, run: t, cluster: c, restarts: t.Restarts, exits: make(chan *process), checkpoints: make(chan os.Signal, 1),
		args: []string{
			"worker", "--group", c.group, "--run", string(t.ID), "--data", t.Data, "--out", t.Stored.Address(t.Out),
			"--threads", threads, "--engine", t.Recipe.Engine.Name, // or METRIX_ENGINE would count
			"--timeout", t.Timeout.String(), "--checkpoint-every", t.CheckpointEvery.String(),
		},
		env: []string{"OMP_NUM_THREADS=" + threads, "METRIX_NATS=" + c.url}, // everybody can read arguments
	}
	if t.Stored != nil {
		w.args = append(w.args, "--scratch", t.Stored.Scratch())
	}
	if t.Devices != "" {
		w.args = append(w.args, "--devices", t.Devices)
	}
	signal.Notify(w.checkpoints, syscall.SIGUSR1)
	return w
}

func (w *workers) startAll() error {
	for i := range w.count {
		if err := w.start(w.first + i); err != nil {
			return err
		}
	}
	return nil
}

// start starts one more worker. Its slot decides which of the machine's cards it takes; a worker without others
// takes one that is free.
func (w *workers) start(slot int) error {
	name := fmt.Sprintf("%sworker-%d", w.name, w.started)
	env := slices.Clone(w.env)
	if w.count > 1 || w.shared {
		env = append(env, engines.LocalRank+"="+strconv.Itoa(slot))
	}
	if addr := nextAddress(os.Getenv(envHTTP), slot); addr != "" {
		env = append(env, envHTTP+"="+addr)
	}
	p, err := startProcess(name, w.run.Out, env, append(w.args, "--name", w.instance(name)), w.exits)
	if err != nil {
		return err
	}
	p.slot = slot
	w.started++
	w.live = append(w.live, p)
	return nil
}

// envHTTP gives workers their --http.
const envHTTP = "METRIX_HTTP"

// nextAddress is addr with a port n higher, for workers of one machine that get one address; "" where that
// says nothing.
func nextAddress(addr string, n int) string {
	host, port, err := net.SplitHostPort(addr)
	first, notNumber := strconv.Atoi(port)
	if err != nil || notNumber != nil || first == 0 {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(first+n))
}

// instance is the unique name under which a process joins the run.
func (w *workers) instance(name string) string { return cmp.Or(w.id, w.cluster.group) + "." + name }

// stopping is what a user reads after Ctrl-C.
const stopping = "writing a checkpoint and stopping; press Ctrl-C again to stop at once"

// wait follows the run until no worker is left.
func (w *workers) wait(ctx context.Context, stop <-chan struct{}, show Screen) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	stopped := false
	for len(w.live) > 0 {
		select {
		case p := <-w.exits:
			w.gone(ctx, p, stopped, show.Note)
		case <-stop:
			stop, stopped = nil, true
			show.Note(stopping)
			w.stop()
		case <-w.checkpoints:
			w.checkpoint()
		case <-ctx.Done():
			return interrupted(ctx)
		case <-tick.C:
			s := w.cluster.status(ctx, w.run.ID)
			show.Update(s, w.run.Steps)
			w.stranded(ctx, s)
		}
	}
	if err := w.run.Stored.Pull(ctx); err != nil {
		return errors.Join(w.err, err)
	}
	switch {
	case w.err != nil:
		return w.err
	case stopped && !rundir.Finished(w.run.Out):
		return ErrStopped
	}
	return nil
}

// gone handles a worker process that ended: it is replaced unless it ended well, the run has failed, the
// user must mend something, or replacements are used up.
func (w *workers) gone(ctx context.Context, p *process, stopped bool, note func(string)) {
	w.live = slices.DeleteFunc(w.live, func(q *process) bool { return q == p })
	code := p.code()
	if w.err != nil || code == cli.ExitOK || stopped && code == cli.ExitInterrupted {
		return
	}
	// Its lease would tell the others in a second; a word from us tells them now.
	leaveCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = w.cluster.Client.Leave(leaveCtx, w.run.ID, w.instance(p.name), "")
	how := fmt.Sprintf("%s ended with code %d: %s", p.name, code, p.tail.last())
	if code == -1 {
		how = fmt.Sprintf("%s was killed (%s)", p.name, p.cmd.ProcessState)
	}
	failure := fmt.Errorf("%s; its log is %s", how, w.run.Stored.Address(p.log))
	s := w.cluster.status(ctx, w.run.ID)
	failed := s != nil && s.Phase == api.Failed
	if failed {
		failure = fmt.Errorf("run %s failed: %s; the log of %s is %s", s.Run, s.Reason, p.name, w.run.Stored.Address(p.log))
	}
	if code == cli.ExitUsage {
		failure = cli.Usage(failure)
	}
	if failed || code == cli.ExitUsage { // the others would fail alike
		w.end(failure)
		return
	}
	if !stopped && w.restarts > 0 {
		w.restarts--
		note(how + "; starting a new worker")
		if err := w.start(p.slot); err == nil {
			return
		}
	}
	note(how)
	if w.lost = failure; len(w.live) == 0 {
		w.err = failure
	}
}

// stranded ends a run whose workers wait for more than will ever come.
func (w *workers) stranded(ctx context.Context, s *api.RunStatus) {
	if w.lost == nil || w.err != nil || s == nil || s.Phase != api.Waiting || len(w.live) >= s.MinWorkers {
		return
	}
	why := fmt.Errorf("only %d of the %d workers that the run needs to start are left: %w", len(w.live), s.MinWorkers, w.lost)
	w.end(errors.Join(why, w.cluster.Client.Fail(ctx, w.run.ID, why.Error())))
}

// end asks the workers that are left to stop, since the run cannot go on.
func (w *workers) end(why error) {
	w.err = why
	w.stop()
}

// stop asks the workers to leave the run, and checkpoint to write one.
func (w *workers) stop() {
	for _, p := range w.live {
		p.stop()
	}
}

func (w *workers) checkpoint() {
	for _, p := range w.live {
		_ = p.cmd.Process.Signal(syscall.SIGUSR1) // harmless once it is done
	}
}

// close ends what is still alive and waits for it.
func (w *workers) close() {
	signal.Stop(w.checkpoints)
	for _, p := range w.live {
		p.kill()
	}
	for range w.live {
		<-w.exits
	}
}
