package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/clock"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/recipe"
)

// pendingTimeout is the longest that a job waits for pods which have not started. They can join later.
const pendingTimeout = time.Minute

// Stage is how far a run had come before its job began: not trained at all, trained in part, or trained to the end.
type Stage int

// The stages.
const (
	New Stage = iota
	Begun
	Finished
)

// Assemble returns the number of workers that will train the recipe. In a job of several tasks, it first waits for the tasks to
// arrive. It must be called before Run.Train. stage is how far the run has come, and note receives messages for the user.
func (c *Cluster) Assemble(ctx context.Context, r *recipe.Recipe, stage Stage, note func(string)) (workers int, err error) {
	// c.job is a leadership, the leading task's state, if the job has several tasks. Otherwise this process is the only task.
	l, hasSeveralTasks := c.job.(*leadership)
	if !hasSeveralTasks {
		return r.Workers, nil
	}
	// The recipe is kept for the assignment, which tells the other tasks what to train.
	l.recipe = r.Canonical()
	if err := l.awaitTasks(ctx, stage, note); err != nil {
		return 0, err
	}
	// Now that it is known which tasks there are, the GPUs that several of them see are divided. That may change their numbers of workers.
	l.divide(ctx, r)
	// l.tasks reads the tasks' claims, in which each reports its number of workers. Its Run is nil, since none has started yet.
	return workersOf(l.tasks(ctx, nil)), nil
}

// awaitTasks polls the tasks' claims until the job may begin. It tells the user once that it is waiting. After it has
// succeeded, later calls in the same term of the leader return at once (l.assembled).
func (l *leadership) awaitTasks(ctx context.Context, stage Stage, note func(string)) error {
	startTime := time.Now()
	hasNotedWait := false
	for !l.assembled {
		tasks := l.recordArrivals(ctx)
		decision, message := l.task.decideAssembly(stage, len(l.arrived), hosts(tasks), time.Since(startTime))
		switch decision {
		case giveUp:
			return errors.New(message)
		case begin:
			if message != "" {
				note(message)
			}
			l.assembled = true
		case keepWaiting:
			if message != "" && !hasNotedWait {
				note(message)
				hasNotedWait = true
			}
			if clock.Sleep(ctx, pollInterval) != nil {
				return interrupted(ctx) // the reason why ctx has ended
			}
		}
	}
	return nil
}

// assemblyStep is what a leader does about the tasks that are missing.
type assemblyStep int

const (
	keepWaiting assemblyStep = iota
	begin                    // train with the tasks that have arrived
	giveUp                   // fail the job
)

// sharedFolder is what all tasks of a job need, in the words of the messages.
const sharedFolder = "the same --out, on a volume that they share"

// decideAssembly decides what a leader does about missing tasks, and what it tells the user. It has no side effects. arrived is the
// number of tasks so far, including the leader, hostList names their hosts, and waited is how long the leader has waited. The text is
// empty if there is nothing to tell. t.Timeout is --timeout, or 0 for no limit. There are three kinds of job:
//
//   - A launcher such as srun starts all tasks at once, so a task that is missing after Timeout is an error.
//   - The pods of a Kubernetes job may stay pending (Job.Queued). After a while, the others begin without them.
//   - The pods of an elastic job come and go (Job.Elastic). It waits only for the pods that start together.
func (t *Task) decideAssembly(stage Stage, arrived int, hostList string, waited time.Duration) (assemblyStep, string) {
	job := t.Job
	// Size is the launcher's number of tasks. An elastic job has the Size 1, and asks for Least pods instead.
	wanted := max(job.Size, job.Least)
	if arrived >= wanted {
		return begin, ""
	}
	// Tasks that start together still need a few seconds to arrive, which is not worth a message. The bound is borrowed from the
	// election, in which the other tasks wait that long for task 0 (Precedence).
	isStarting := waited < min(t.usualPendingWait(), rendezvous.Precedence)
	// A finished run needs no other task, since the others may have ended long ago. A job that is not elastic still gives them
	// those few seconds.
	if stage == Finished && (job.Elastic || !isStarting) {
		return begin, ""
	}
	if isStarting {
		return keepWaiting, ""
	}

	arrivalText := fmt.Sprintf("%d of %d tasks have arrived", arrived, wanted)
	timedOut := t.Timeout > 0 && waited >= t.Timeout
	// A pod that sees no other may have an output folder of its own, in which it would begin a second run. So only the first pod may
	// begin a new run alone. Job.Follows marks the other pods.
	if job.Follows && stage == New && arrived == 1 {
		if timedOut {
			return giveUp, fmt.Sprintf("only %s in %s within %v (--timeout), and only the pod of rank or index 0 begins a run alone; "+
				"give all pods %s, or raise --timeout if that pod is pending", arrivalText, t.Out, t.Timeout, sharedFolder)
		}
		return keepWaiting, arrivalText + "; waiting for another, since only the pod of rank or index 0 begins a run alone. All must have " + sharedFolder
	}
	if job.Elastic {
		return begin, fmt.Sprintf("the job asks for at least %d pods and has %d so far; training begins. If the others run but do not join, "+
			"check that all have %s", wanted, arrived, sharedFolder)
	}
	// What remains is a job of a fixed size.
	pendingWait := t.pendingWait()
	mayBeginIncomplete := job.Queued && pendingWait > 0
	if mayBeginIncomplete && waited >= pendingWait {
		return begin, arrivalText + "; training begins without the others, which can join later. All must have " + sharedFolder
	}
	if timedOut {
		return giveUp, fmt.Sprintf("only %s in %s within %v (--timeout), on %s; start all with the same --out, on a file system that they share",
			arrivalText, t.Out, t.Timeout, hostList)
	}
	if mayBeginIncomplete {
		return keepWaiting, fmt.Sprintf("%s; waiting up to %v for the others", arrivalText, pendingWait)
	}
	return keepWaiting, fmt.Sprintf("%s; waiting for the others (--tasks %d trains without them)", arrivalText, arrived)
}

// pendingWait returns how long the job waits for pending pods before it begins without them. 0 means no limit.
func (t *Task) pendingWait() time.Duration {
	// AwaitsPods is for --resume=false, with which late pods would refuse a run that has begun. So they get the whole Timeout.
	if t.AwaitsPods {
		return t.Timeout
	}
	return t.usualPendingWait()
}

// usualPendingWait returns pendingTimeout, or the user's Timeout if that is shorter.
func (t *Task) usualPendingWait() time.Duration {
	return min(pendingTimeout, cmp.Or(t.Timeout, pendingTimeout))
}

// recordArrivals adds the newly arrived tasks to l.arrived, and returns the tasks that have a claim.
func (l *leadership) recordArrivals(ctx context.Context) []claim.Holder {
	leader := l.task
	tasks := l.tasks(ctx, nil)
	// The rendezvous lists every task that has ever arrived, also one that has died since.
	state, _ := leader.folder.Read() // After an error, the next poll reads the folder again.
	for _, name := range state.Tasks {
		// A task that was already listed when the leader arrived may belong to an earlier job with the same id, unless no job can have
		// had that id (Unique). Such a task counts only if it has a claim.
		if leader.Job.Unique || !slices.Contains(leader.stateOnArrival.Tasks, name) {
			l.arrived[name] = true
		}
	}
	for _, task := range tasks {
		l.arrived[task.Name] = true
	}
	return tasks
}
