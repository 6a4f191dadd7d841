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
// arrive. It must be called before Run.Train.
func (c *Cluster) Assemble(ctx context.Context, r *recipe.Recipe, stage Stage, note func(string)) (workers int, err error) {
	l, several := c.job.(*leadership)
	if !several {
		return r.Workers, nil
	}
	// The recipe is kept for the assignment, which tells the other tasks what to train.
	l.recipe = r.Canonical()
	t := l.task
	said := false
	for began := time.Now(); !l.assembled; {
		tasks := l.count(ctx)
		switch step, text := t.assembly(stage, len(l.arrived), hosts(tasks), time.Since(began)); {
		case step == giveUp:
			return 0, errors.New(text)
		case step == begin:
			if text != "" {
				note(text)
			}
			l.assembled = true
			continue
		case !said && text != "":
			said = true
			note(text)
		}
		if clock.Sleep(ctx, pollInterval) != nil {
			return 0, interrupted(ctx)
		}
	}
	// Now that it is known which tasks there are, the GPUs that several of them see are divided. That may change their numbers of workers.
	l.divide(ctx, r)
	return workersOf(l.tasks(ctx, nil)), nil
}

// assemblyStep is what a leader does about the tasks that are missing.
type assemblyStep int

const (
	keepWaiting assemblyStep = iota
	begin
	giveUp
)

// assembly decides what a leader does about missing tasks, and what it tells the user. arrived is the number of tasks so far, hosts
// lists their hosts, and waited is how long the leader has waited.
//
// A launcher starts all tasks at once, so one that is missing after Timeout is an error. Pods may stay pending, and the others begin
// without them. A pod that sees no other may also have a folder of its own, so only the first pod begins a new run alone. An elastic job
// waits just for pods that start together. A run that is finished needs no other task: they may have ended long ago.
func (t *Task) assembly(stage Stage, arrived int, hosts string, waited time.Duration) (assemblyStep, string) {
	const sharing = "the same --out, on a volume that they share"
	job := t.Job
	// Size is the number of tasks that the launcher starts. It is 1 for an elastic job, which asks for Least pods instead.
	wanted := max(job.Size, job.Least)
	count := fmt.Sprintf("%d of %d tasks have arrived", arrived, wanted)
	// patience is how long to wait for pending pods. moment is the short wait in which tasks that start together arrive.
	patience := min(pendingTimeout, cmp.Or(t.Timeout, pendingTimeout))
	moment := min(patience, rendezvous.Precedence)
	// AwaitsPods says that late pods would refuse a run that has begun. They get the whole Timeout, and 0 then means no limit.
	if t.AwaitsPods {
		patience = t.Timeout
	}
	// Follows marks a pod whose rank or index is above 0, Queued a job of pods that may stay pending, and Elastic a job whose
	// pods come and go. A stranded pod is such a follower that is alone and would have to begin a new run.
	stranded := job.Follows && stage == New && arrived == 1
	overdue := t.Timeout > 0 && waited >= t.Timeout
	switch {
	// All tasks are there, or the run is finished and needs none of them.
	case arrived >= wanted, stage == Finished && (job.Elastic || waited >= moment):
		return begin, ""
	// Tasks that start together need a moment, which is not worth a message.
	case waited < moment:
		return keepWaiting, ""
	// The two cases of a stranded pod precede those that begin without the others: if its folder is not shared, it would begin a second run.
	case stranded && overdue:
		return giveUp, fmt.Sprintf("only %s in %s within %v (--timeout), and only the pod of rank or index 0 begins a run alone; "+
			"give all pods %s, or raise --timeout if that pod is pending", count, t.Out, t.Timeout, sharing)
	case stranded:
		return keepWaiting, count + "; waiting for another, since only the pod of rank or index 0 begins a run alone. All must have " + sharing
	// An elastic job begins with the pods that it has.
	case job.Elastic:
		return begin, fmt.Sprintf("the job asks for at least %d pods and has %d so far; training begins. If the others run but do not join, "+
			"check that all have %s", wanted, arrived, sharing)
	// Pods that are still pending after patience may join later.
	case job.Queued && patience > 0 && waited >= patience:
		return begin, count + "; training begins without the others, which can join later. All must have " + sharing
	// Any other job fails at Timeout. Until then it waits, and the remaining cases differ only in their message.
	case overdue:
		return giveUp, fmt.Sprintf("only %s in %s within %v (--timeout), on %s; start all with the same --out, on a file system that they share",
			count, t.Out, t.Timeout, hosts)
	case job.Queued && patience > 0:
		return keepWaiting, fmt.Sprintf("%s; waiting up to %v for the others", count, patience)
	}
	return keepWaiting, fmt.Sprintf("%s; waiting for the others (--tasks %d trains without them)", count, arrived)
}

// count records newly arrived tasks in l.arrived, and returns the tasks that have a claim.
func (l *leadership) count(ctx context.Context) []claim.Holder {
	t := l.task
	tasks := l.tasks(ctx, nil)
	s, _ := t.folder.Read() // after an error, the next poll reads the folder again
	// The rendezvous lists every task that has ever arrived, also one that has died since. t.before is what it listed when this task came.
	for _, name := range s.Tasks {
		if t.Job.Unique || !slices.Contains(t.before.Tasks, name) { // otherwise the task may belong to an earlier job with the same id
			l.arrived[name] = true
		}
	}
	for _, task := range tasks {
		l.arrived[task.Name] = true
	}
	return tasks
}
