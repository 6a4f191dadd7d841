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

// leadership is one term in which this task leads. During the term, Task.Lead runs on a goroutine of its own.
//
// That goroutine calls tasks, assign, complete and dismiss, which implement the interface job for a Cluster with several tasks. The
// task's loop calls working, outcome, interrupt and abort, which accept a nil receiver, for a task that does not lead.
type leadership struct {
	task    *Task
	term    int
	cluster *Cluster
	stop    chan struct{}      // closed to ask Lead to stop
	cancel  context.CancelFunc // ends the context of Lead
	done    chan error         // nil unless Lead runs
	undo    *rundir.Undo       // restores the output folder after a refused resume

	record       rendezvous.Leader // what the leader publishes to the other tasks
	recipe       []byte            // the job's recipe in canonical form
	arrived      map[string]bool   // names of the tasks that have arrived, including lost ones
	assembled    bool              // the wait for the tasks to arrive is over
	inheritedRun run.ID            // the run for which this task had workers when its term began
	claims       *claim.Observer   // reads the claims of all tasks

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

// interrupt asks Lead to stop.
func (l *leadership) interrupt() {
	if l != nil {
		close(l.stop)
	}
}

// abort ends Lead at once.
func (l *leadership) abort() {
	if l != nil && l.cancel != nil {
		l.cancel()
	}
}

// Inherits reports whether workers of a run have outlived an earlier leader, and so need no checkpoint.
func (c *Cluster) Inherits(id run.ID) bool {
	l, elected := c.job.(*leadership) // A run on one machine has no election, and so no earlier leader.
	return elected && l.inheritedRun == id
}

// tasks returns the claims of this job's tasks, with the workers that they have or will start for the run r. r may be nil.
func (l *leadership) tasks(ctx context.Context, r *Run) (tasks []claim.Holder) {
	all, _ := l.claims.All(ctx) // after an error, the next poll reads the claims again
	for _, seen := range all {
		if seen.Owner != l.task.Job.ID {
			continue
		}
		// A claim counts if it is certainly alive. Once the tasks have assembled, it also counts unless it is probably dead (Outdated).
		// Other claims may be left by an earlier job with the same id.
		if seen.Alive || (l.assembled && !seen.Outdated()) {
			// The copy of the claim is changed to what the task will do at its assignment.
			if gpus, divided := l.division[seen.Name]; divided { // The task takes its part of the GPUs.
				gpushare.Settle(&seen.Holder, gpus)
			}
			if l.onCPU { // The task takes no GPU.
				seen.Cards = nil
			}
			if r != nil && r.SplitsGPUs { // The task starts one worker for each GPU.
				splitGPUs(&seen.Holder)
			}
			tasks = append(tasks, seen.Holder)
		}
	}
	return tasks
}

// hosts lists the hosts of tasks for a message.
func hosts(tasks []claim.Holder) string {
	const maxNamed = 8
	var names []string
	for _, task := range tasks {
		names = append(names, task.Host)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > maxNamed {
		names = append(names[:maxNamed], "others")
	}
	return strings.Join(names, ", ")
}

// assign publishes the run as the assignment of all tasks. The channel that would tell of the workers' end is nil, since the workers
// belong to the tasks.
func (l *leadership) assign(ctx context.Context, r *Run, _ Screen) (<-chan struct{}, error) {
	out, err := filepath.Rel(l.task.Out, r.Out)
	if err != nil {
		return nil, err
	}
	l.record.Training = true
	l.record.Assignment = &rendezvous.Assignment{
		Run: r.ID, Out: out, Recipe: string(l.recipe), WorkerPerGPU: r.SplitsGPUs, GPUs: l.division,
	}
	defer l.cluster.announce()
	return nil, persist(ctx, func() error { return l.task.folder.Publish(l.term, l.record) })
}

// complete reports whether the run's folder has the result, which another node may have written just now.
func (*leadership) complete(r *Run) bool {
	return rundir.Finished(r.Out)
}

// dismiss stops no worker, and only returns why. The tasks stop their workers at the next assignment, or when the job ends.
func (*leadership) dismiss(_ context.Context, _ *Run, why error, _ Screen) error { return why }

// writeRetryTime is how long persist retries a write that other tasks wait for, while the output folder is full or unavailable.
const writeRetryTime = 30 * time.Second

// persist calls write until it succeeds, ctx ends or writeRetryTime has passed, and returns its last error.
func persist(ctx context.Context, write func() error) error {
	for began := time.Now(); ; time.Sleep(pollInterval) {
		if err := write(); err == nil || ctx.Err() != nil || time.Since(began) >= writeRetryTime {
			return err
		}
	}
}

// linger keeps the servers running until the other tasks have ended too. It waits only a moment if this task alone may have been
// stopped. If the job has ended, it waits long enough for the claim of a lost task to expire. It does nothing while Lead still runs.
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
		if len(l.tasks(ctx, nil)) <= 1 { // Only this task is left.
			return
		}
	}
}
