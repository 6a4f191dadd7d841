package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// leadership is a term of this task. The task's loop calls the methods that accept nil; the others belong to the goroutine of Task.Lead.
type leadership struct {
	task    *Task
	term    int
	cluster *Cluster
	stop    chan struct{}
	cancel  context.CancelFunc
	done    chan error // nil unless Lead runs

	record    rendezvous.Leader
	recipe    []byte // of the job
	assembled bool   // all tasks have come
	claims    *claim.Observer
}

func (l *leadership) working() bool { return l != nil && l.done != nil }

func (l *leadership) outcome() <-chan error {
	if l == nil {
		return nil
	}
	return l.done
}

// interrupt asks Lead to stop, and abort ends it at once.
func (l *leadership) interrupt() {
	if l != nil {
		close(l.stop)
	}
}

func (l *leadership) abort() {
	if l != nil && l.cancel != nil {
		l.cancel()
	}
}

// Assemble returns the number of workers of a run of a recipe: in a job, once all of its tasks have come. It must be called before Run.Train.
func (c *Cluster) Assemble(ctx context.Context, r *recipe.Recipe, note func(string)) (workers int, err error) {
	l := c.lead
	if l == nil {
		return r.Workers, nil
	}
	t, said := l.task, false
	l.recipe = r.Canonical()
	for began := time.Now(); ; {
		tasks, workers := l.tasks(ctx)
		l.assembled = l.assembled || len(tasks) >= t.Job.Size
		switch waited := time.Since(began); {
		case l.assembled:
			return workers, nil
		case t.Timeout > 0 && waited >= t.Timeout:
			return 0, fmt.Errorf("only %d of %d tasks have arrived in %s within %v (--timeout), on %s; start all with the same --out, on a file system that they share",
				len(tasks), t.Job.Size, t.Out, t.Timeout, hosts(tasks))
		case !said && waited >= precedence:
			said = true
			note(fmt.Sprintf("%d of %d tasks have arrived; waiting for the others (--tasks 1 trains without them)", len(tasks), t.Job.Size))
		}
		select {
		case <-ctx.Done():
			return 0, interrupted(ctx)
		case <-time.After(pollInterval):
		}
	}
}

// tasks returns those that have a claim, and how many workers they run.
func (l *leadership) tasks(ctx context.Context) (tasks []claim.Seen, workers int) {
	all, _ := l.claims.All(ctx) // they are read again soon
	for _, s := range all {
		if s.Owner == l.task.Job.ID && (s.Alive || l.assembled) { // others may be left by an earlier job with the same id
			tasks, workers = append(tasks, s), workers+s.Workers
		}
	}
	return tasks, workers
}

func hosts(tasks []claim.Seen) string {
	var names []string
	for _, s := range tasks {
		names = append(names, s.Host)
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > 8 {
		names = append(names[:8], "others")
	}
	return strings.Join(names, ", ")
}

// train has the tasks start workers for a run, and follows it to its end.
func (l *leadership) train(ctx context.Context, stop <-chan struct{}, t *Run, spec api.Spec, show Screen) (*rundir.Result, error) {
	if r, err := result(t.Out); err == nil && r.Finished { // under an earlier leader
		return r, nil
	}
	_, workers := l.tasks(ctx)
	spec.MinWorkers = min(workers, t.Recipe.Batch.Shards)
	if err := t.create(ctx, l.cluster, spec); err != nil {
		return nil, err
	}
	out, err := filepath.Rel(l.task.Out, t.Out)
	if err != nil {
		return nil, err
	}
	l.record.Assignment = &rendezvous.Assignment{Run: t.ID, Out: out, Recipe: string(l.recipe)}
	if err := l.task.folder.Publish(l.term, l.record); err != nil {
		return nil, err
	}
	tick, census := time.NewTicker(pollInterval), time.NewTicker(time.Second)
	defer tick.Stop()
	defer census.Stop()
	var s *api.RunStatus
	for running := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil, interrupted(ctx)
		case <-stop:
			show.Note(stopping)
			return nil, ErrStopped
		case <-census.C:
			if err := l.census(ctx, t, spec, s, time.Since(running)); err != nil {
				return nil, err
			}
			continue
		case <-tick.C:
		}
		if s = l.cluster.status(ctx, t.ID); s == nil {
			continue
		}
		switch show.Update(s, t.Steps); s.Phase {
		case api.Running:
			running = time.Now()
		case api.Failed:
			return nil, fmt.Errorf("run %s failed: %s; the logs of the workers are in %s", s.Run, s.Reason, rundir.Logs(t.Out))
		default: // also while it waits: the workers of an earlier leader may have finished it
			if r, err := result(t.Out); !errors.Is(err, fs.ErrNotExist) {
				return r, err
			}
		}
	}
}

// result reads the result that another node may have written just now.
func result(out string) (*rundir.Result, error) {
	_, _ = os.ReadDir(out) // an NFS client notices new files when it opens their folder
	return rundir.ReadResult(out)
}

// census counts the tasks. A run that waits does so only for the workers that are left, and not for longer than Timeout.
func (l *leadership) census(ctx context.Context, t *Run, spec api.Spec, s *api.RunStatus, waited time.Duration) error {
	tasks, workers := l.tasks(ctx)
	if s == nil || s.Phase == api.Running || len(tasks) == 0 {
		return nil
	}
	fault := ""
	for _, task := range tasks {
		fault = cmp.Or(fault, task.Fault)
	}
	switch {
	case workers == 0:
		return fmt.Errorf("no task has a worker left: %s", fault)
	case t.Timeout > 0 && waited >= t.Timeout && s.Phase == api.Finished:
		return fmt.Errorf("run %s has finished, but its result is not in %s; all tasks must share that folder", t.ID, t.Out)
	case t.Timeout > 0 && waited >= t.Timeout:
		return fmt.Errorf("only %d of %d workers have joined run %s within %v (--timeout); their logs are in %s", len(s.Members), s.MinWorkers, t.ID, t.Timeout, rundir.Logs(t.Out))
	case s.Phase == api.Waiting && workers < s.MinWorkers:
		spec.MinWorkers, spec.Resume = workers, true
		return t.create(ctx, l.cluster, spec)
	}
	return nil
}

// linger keeps the servers for tasks that are ending, too: for a moment if only this task may have been stopped, and else until the claim of
// a lost one has expired.
func (l *leadership) linger(ctx context.Context, jobEnded bool) {
	patience := 2 * time.Second
	if jobEnded {
		patience = 25 * time.Second
	}
	if l.working() {
		return
	}
	l.assembled = true
	for began := time.Now(); time.Since(began) < patience && ctx.Err() == nil; time.Sleep(pollInterval / 4) {
		if tasks, _ := l.tasks(ctx); len(tasks) <= 1 {
			return
		}
	}
}
