package launch

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/cluster/gpushare"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/run"
)

// leadership is one term in which this task leads. The task's loop calls the methods that accept a nil receiver; the other methods
// belong to the goroutine of Task.Lead.
type leadership struct {
	task    *Task
	term    int
	cluster *Cluster
	stop    chan struct{}
	cancel  context.CancelFunc
	done    chan error // nil unless Lead runs
	undo    *rundir.Undo

	record       rendezvous.Leader
	recipe       []byte          // the job's recipe in canonical form
	arrived      map[string]bool // names of the tasks that have arrived, including lost ones
	assembled    bool            // the wait for the tasks to arrive is over
	inheritedRun run.ID          // the run for which this task had workers when its term began
	claims       *claim.Observer

	onCPU    bool             // the job's recipe takes no GPUs
	division map[string][]int // GPUs of each task that had arrived; see gpushare.Divide
}

// working reports whether Task.Lead is running.
func (l *leadership) working() bool { return l != nil && l.done != nil }

// outcome returns the channel with the error of Task.Lead. It is nil, and so never ready, unless Lead runs.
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

// Inherits reports whether workers of a run have outlived an earlier leader, and so need no checkpoint.
func (c *Cluster) Inherits(id run.ID) bool {
	l, several := c.job.(*leadership)
	return several && l.inheritedRun == id
}

// tasks returns the claims of this job's tasks, with the workers that they have or will start for the run t. t may be nil.
func (l *leadership) tasks(ctx context.Context, t *Run) (tasks []claim.Holder) {
	all, _ := l.claims.All(ctx) // after an error, the next poll reads the claims again
	for _, s := range all {
		// A claim counts if it is certainly alive. Once the tasks have assembled, it also counts unless it is probably dead (Outdated).
		// Other claims may be left by an earlier job with the same id.
		if s.Owner == l.task.Job.ID && (s.Alive || l.assembled && !s.Outdated()) {
			// The copy of the claim is changed to what the task will do at its assignment: take its part of the GPUs, or none, or give each a worker.
			if takes, divided := l.division[s.Name]; divided {
				gpushare.Settle(&s.Holder, takes)
			}
			if l.onCPU {
				s.Cards = nil
			}
			if t != nil && t.SplitsGPUs {
				splitGPUs(&s.Holder)
			}
			tasks = append(tasks, s.Holder)
		}
	}
	return tasks
}

// hosts lists the hosts of tasks for a message.
func hosts(tasks []claim.Holder) string {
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

// assign publishes the run as the assignment of all tasks. It returns no channel, since the workers belong to the tasks.
func (l *leadership) assign(ctx context.Context, t *Run, _ Screen) (<-chan struct{}, error) {
	out, err := filepath.Rel(l.task.Out, t.Out)
	if err != nil {
		return nil, err
	}
	l.record.Training, l.record.Assignment = true, &rendezvous.Assignment{Run: t.ID, Out: out, Recipe: string(l.recipe), WorkerPerGPU: t.SplitsGPUs}
	l.record.Assignment.GPUs = l.division
	defer l.cluster.announce()
	return nil, persist(ctx, func() error { return l.task.folder.Publish(l.term, l.record) })
}

// complete looks for the result, which another node may have written just now.
func (*leadership) complete(t *Run) bool {
	return rundir.Finished(t.Out)
}

// dismiss leaves the workers to their tasks, which stop them at the next assignment or at the outcome.
func (*leadership) dismiss(_ context.Context, _ *Run, why error, _ Screen) error { return why }

// writeRetryTime is how long persist retries a write that other tasks wait for, while the output folder is full or unavailable.
const writeRetryTime = 30 * time.Second

func persist(ctx context.Context, write func() error) error {
	for began := time.Now(); ; time.Sleep(pollInterval) {
		if err := write(); err == nil || ctx.Err() != nil || time.Since(began) >= writeRetryTime {
			return err
		}
	}
}

// linger keeps the servers running until the other tasks have ended too. It waits only a moment if this task alone may have been
// stopped. If the job has ended, it waits long enough for the claim of a lost task to expire.
func (l *leadership) linger(ctx context.Context, jobEnded bool) {
	patience := 2 * time.Second
	if jobEnded {
		patience = 25 * time.Second
	}
	if l.working() {
		return
	}
	// With assembled set, tasks also counts the claims that are not certainly alive, so the wait covers them.
	l.assembled = true
	for startTime := time.Now(); time.Since(startTime) < patience && ctx.Err() == nil; time.Sleep(pollInterval / 4) {
		if len(l.tasks(ctx, nil)) <= 1 {
			return
		}
	}
}
