package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// pollInterval is how often progress is asked for.
const pollInterval = 200 * time.Millisecond

// Run is one run on this machine.
type Run struct {
	ID       run.ID
	Recipe   *recipe.Recipe
	Data     string // folder of the images
	Out      string
	Stored   *rundir.Mirror
	Steps    int64  // of the whole run
	Resume   bool   // it goes on with what is in the folder
	Restarts int    // how many workers that died are replaced
	Devices  string // of each worker, for its --devices; empty for one
}

// Screen is told how a run goes.
type Screen interface {
	Update(s *api.RunStatus, steps int64) // s is nil if nobody knows now
	Note(text string)
}

// ErrStopped says that the workers were asked to stop, and have.
var ErrStopped = errors.New("the run was stopped")

// workers are the worker processes of a run.
type workers struct {
	run      *Run
	cluster  *Cluster
	args     []string
	env      []string
	started  int
	restarts int // left
	live     []*process
	exits    chan *process
	lost     error // how the last one ended that was not replaced
	err      error // why the run cannot go on
}

// Train runs it to its end and returns what rank 0 reported. Once stop is closed, the workers write a checkpoint and stop.
func (t *Run) Train(ctx context.Context, stop <-chan struct{}, c *Cluster, show Screen) (*rundir.Result, error) {
	r := t.Recipe
	spec := api.Spec{Run: t.ID, MinWorkers: r.Workers, Resume: t.Resume}
	if t.Resume {
		if err := t.replace(ctx, c.Client, &spec); err != nil {
			return nil, err
		}
	}
	if err := runspec.CreateRun(ctx, c.Client, r, spec); err != nil {
		return nil, err
	}
	if err := rundir.Make(t.Out); err != nil {
		return nil, err
	}
	if err := rundir.WriteRecipe(t.Out, r); err != nil {
		return nil, err
	}
	if err := t.Stored.Push(ctx); err != nil {
		return nil, err
	}
	w := newWorkers(t, c)
	defer w.killAll()
	for slot := range r.Workers {
		if err := w.start(slot); err != nil {
			return nil, err
		}
	}
	if err := w.wait(ctx, stop, show); err != nil {
		return nil, err
	}
	return rundir.ReadResult(t.Out)
}

func newWorkers(t *Run, c *Cluster) *workers {
	threads := strconv.Itoa(cmp.Or(t.Recipe.Engine.Threads, max(1, runtime.GOMAXPROCS(0)/t.Recipe.Workers)))
	w := &workers{
		run: t, cluster: c, restarts: t.Restarts, exits: make(chan *process),
		args: []string{
			"worker", "--group", c.group, "--run", string(t.ID), "--data", t.Data, "--out", t.Stored.Address(t.Out),
			"--threads", threads, "--engine", t.Recipe.Engine.Name, // or METRIX_ENGINE would count
		},
		env: []string{"OMP_NUM_THREADS=" + threads, "METRIX_NATS=" + c.url}, // everybody can read arguments
	}
	if t.Stored != nil {
		w.args = append(w.args, "--scratch", t.Stored.Scratch())
	}
	if t.Devices != "" {
		w.args = append(w.args, "--devices", t.Devices)
	}
	return w
}

// start starts one more worker. Its slot decides which of the machine's cards it takes; a worker without others
// takes one that is free.
func (w *workers) start(slot int) error {
	name := fmt.Sprintf("worker-%d", w.started)
	env := slices.Clone(w.env)
	if w.run.Recipe.Workers > 1 {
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
func (w *workers) instance(name string) string { return fmt.Sprintf("%s.%s", w.cluster.group, name) }

// wait follows the run until no worker is left.
func (w *workers) wait(ctx context.Context, stop <-chan struct{}, show Screen) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	stopping := false
	for len(w.live) > 0 {
		select {
		case p := <-w.exits:
			w.gone(ctx, p, stopping, show)
		case <-stop:
			stop, stopping = nil, true
			show.Note("writing a checkpoint and stopping; press Ctrl-C again to stop at once")
			for _, p := range w.live {
				p.stop()
			}
		case <-ctx.Done():
			return cli.ErrInterrupted
		case <-tick.C:
			s := w.status(ctx)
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
	case stopping && !rundir.Finished(w.run.Out):
		return ErrStopped
	}
	return nil
}

// gone handles a worker process that ended: it is replaced unless it ended well, the run has failed, the
// user must mend something, or replacements are used up.
func (w *workers) gone(ctx context.Context, p *process, stopping bool, show Screen) {
	w.live = slices.DeleteFunc(w.live, func(q *process) bool { return q == p })
	code := p.code()
	if w.err != nil || code == cli.ExitOK || stopping && code == cli.ExitInterrupted {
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
	s := w.status(ctx)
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
	if !stopping && w.restarts > 0 {
		w.restarts--
		show.Note(how + "; starting a new worker")
		if err := w.start(p.slot); err == nil {
			return
		}
	}
	show.Note(how)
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
	for _, p := range w.live {
		p.stop()
	}
}

// status asks the coordinator about this trial; nil if it cannot say now.
func (w *workers) status(ctx context.Context) *api.RunStatus {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := w.cluster.Client.Status(ctx)
	if err != nil {
		return nil
	}
	for i := range s.Runs {
		if s.Runs[i].Run == w.run.ID {
			return &s.Runs[i]
		}
	}
	return nil
}

// killAll ends what is still alive and waits for it.
func (w *workers) killAll() {
	for _, p := range w.live {
		p.kill()
	}
	for range w.live {
		<-w.exits
	}
}
