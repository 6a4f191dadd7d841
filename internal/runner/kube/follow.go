package kube

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
)

// Follower makes Jobs with kubectl, polls their state and reports what becomes of them. One poll is called a look. A look lists the
// Jobs and pods, as values of the type object, derives a jobState for each Job, and writes what is new to Out. A Job's pods are its
// workers. A routine state is one that needs no attention, and a terminal shows it only in a live line, which is overwritten.
type Follower struct {
	Namespace string
	Every     time.Duration // time between two looks
	Timeout   time.Duration // how long to wait while no Job has a running worker; 0 for no limit
	Out       io.Writer
	Shown     []string // notes on the runs that the command has shown already; the same notes from pods are left out
	// Live, if not nil, receives the routine states instead of Out. Each text replaces the previous one; the last is empty.
	Live func(text string)
	// PodNotes, if not nil, receives the pods' notes and warnings instead of Out, so that a terminal can label them.
	PodNotes event.Sink

	lastStates   map[string]string    // the last reported state of each Job, by its name
	lastFigures  map[string]string    // the last written training figures of each Job
	writtenAt    map[string]time.Time // when the last line about each Job was written
	writtenNotes map[string]bool      // the lines that writeOnce has already written
	// For each self-contained Job, logStates has what its logs have shown, and rolls has which of its pods have joined the run.
	logStates map[*Job]logState
	rolls     map[*Job]*roll

	lastLookErr error // why the last look could not list the objects; nil if it could

	// Each look renews these functions, which query the cluster only on their first call. runs asks the coordinators for their runs,
	// and obstacles lists the Kubernetes events that can explain a pending pod.
	runs      func() ([]api.RunStatus, error)
	obstacles func() []object
}

// Follow returns when all Jobs are over. Those that have failed then have a Failure, which is no error of Follow. Its errors are an
// interruption and the end of Timeout, after both of which the Jobs remain.
func (f *Follower) Follow(ctx context.Context, jobs []*Job) error {
	f.reset()
	defer f.showLive(nil) // This clears the live line.
	tick := time.NewTicker(f.Every)
	defer tick.Stop()
	// lastActivity is when a worker was last seen to run, or a Job to end. Timeout counts from then.
	for lastActivity := time.Now(); ; {
		left, running := f.look(ctx, jobs)
		if running || len(left) < len(jobs) {
			lastActivity = time.Now()
		}
		jobs = left
		if len(jobs) == 0 {
			return nil
		}
		if f.Timeout > 0 && time.Since(lastActivity) >= f.Timeout {
			return f.giveUp(jobs[0])
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			fmt.Fprintln(f.Out, "The Jobs continue without this command. Repeat it to attach to them.")
			return cli.ErrInterrupted
		}
	}
}

// giveUp is the error after Timeout, in which no worker was seen to run.
func (f *Follower) giveUp(job *Job) error {
	if f.lastLookErr != nil {
		return fmt.Errorf("the cluster cannot be asked (%w), and no worker was seen for %v (--timeout). The Jobs may still train; "+
			"sign in again or restore the connection, and repeat the command to attach to them", f.lastLookErr, f.Timeout)
	}
	return fmt.Errorf("nothing has trained for %v (--timeout); %s: %s. The Jobs remain, and the same command attaches to them", f.Timeout, job.Name, f.lastStates[job.Name])
}

// reset forgets what was said.
func (f *Follower) reset() {
	f.lastStates = map[string]string{}
	f.lastFigures = map[string]string{}
	f.writtenAt = map[string]time.Time{}
	f.writtenNotes = map[string]bool{}
	f.logStates = map[*Job]logState{}
	f.rolls = map[*Job]*roll{}
}

// look reports the state of the Jobs. It returns the Jobs that are not over, and whether any Job has running workers.
func (f *Follower) look(ctx context.Context, jobs []*Job) (left []*Job, running bool) {
	objects, err := f.listComponent(ctx, "jobs,pods", "worker")
	f.lastLookErr = err
	f.runs = sync.OnceValues(func() ([]api.RunStatus, error) { return f.ask(ctx) })
	f.obstacles = sync.OnceValue(func() []object { return obstacles(ctx, f.Namespace) })
	var live []string // the states for the live line
	for _, job := range jobs {
		current := jobState{text: fmt.Sprint("not known: ", err)}
		if err == nil {
			current = f.stateOfJob(ctx, job, objects)
		}
		if ctx.Err() != nil { // The cancellation has also ended kubectl, so the state is worthless. true keeps Follow from timing out.
			return jobs, true
		}
		if !current.over {
			f.notePods(job, objects, current.running)
			left = append(left, job)
		}
		f.writeState(job.Name, current)
		job.Failure = current.failure
		running = running || current.running
		if current.figures != "" {
			// A Job that trains goes first, since the live line shows only one.
			live = slices.Insert(live, 0, job.Name+": "+current.text+current.figures)
		} else if !current.over {
			live = append(live, job.Name+": "+current.text)
		}
	}
	f.showLive(live)
	return left, running
}

// showLive writes the live line, given the states of the Jobs that are not over. It shows the first state, and the number of Jobs.
func (f *Follower) showLive(states []string) {
	if f.Live == nil {
		return
	}
	switch len(states) {
	case 0:
		f.Live("")
	case 1:
		f.Live(states[0])
	default:
		f.Live(fmt.Sprintf("%d Jobs left; %s", len(states), states[0]))
	}
}

// jobState is the state of a Job. While a Job trains, only figures (its step, loss and speed) changes.
type jobState struct {
	text, figures string // A line shows figures directly after text.
	running, over bool   // A worker is running; the Job has ended, with or without success.
	faulty        bool   // A worker reports a fault.
	failure       string // why the Job has failed; empty if it has not
}

// isRoutine reports whether a Job is on its way, with nothing to attend to.
func (s jobState) isRoutine() bool {
	runsWell := s.running && !s.faulty
	succeeded := s.over && s.failure == ""
	return s.text == starting || runsWell || s.text == trainingOver || succeeded
}

// writeState writes a line when the state is new, and new figures now and then. It leaves routine states to Live, if that is set.
func (f *Follower) writeState(name string, s jobState) {
	if f.Live != nil && s.isRoutine() {
		f.lastStates[name] = s.text
		return
	}
	newFigures := s.figures != "" && s.figures != f.lastFigures[name]
	// New figures are written at most at every second look. A limit of one and a half intervals tolerates uneven looks.
	figuresAreDue := newFigures && time.Since(f.writtenAt[name]) >= 3*f.Every/2
	if s.text == f.lastStates[name] && !figuresAreDue {
		return
	}
	f.lastStates[name] = s.text
	f.lastFigures[name] = s.figures
	f.writtenAt[name] = time.Now()
	fmt.Fprintf(f.Out, "%s: %s%s\n", name, s.text, s.figures)
}

// writeOnce writes a line, unless it has already been written.
func (f *Follower) writeOnce(prefix, text string) {
	if !f.writtenNotes[prefix+text] {
		f.writtenNotes[prefix+text] = true
		fmt.Fprintln(f.Out, prefix+text)
	}
}

// notePods says what the state of a Job would hide: that a worker has died, that one is pending while others run, or that Kueue, which
// admits queued Jobs, will not wait for it. running says that some worker of the Job runs.
func (f *Follower) notePods(job *Job, objects []object, running bool) {
	prefix := job.Name + ": "
	for _, pod := range objects {
		if !pod.podOf(job.Name) {
			continue
		}
		if _, unscheduled := pod.condition("PodScheduled", "False"); unscheduled && job.Queue != "" {
			f.writeOnce(prefix, "Kueue suspends the whole Job if a worker finds no node for long (waitForPodsReady); repeat the command with fewer --workers")
		}
		if why, _ := whyPending(&pod, job.Volumes, f.obstacles); why != "" && running {
			f.writeOnce(prefix, "a worker is pending: "+why)
		}
		if pod.wasStopped() { // It has ended on a signal, as after a preemption, which is no failure.
			f.writeOnce(prefix, "the worker "+pod.Metadata.Name+" was stopped")
			continue
		}
		for _, container := range pod.Status.ContainerStatuses {
			if end := container.State.Terminated; pod.Status.Phase == "Failed" && end.ExitCode != 0 {
				text := fmt.Sprintf("the worker %s has ended with exit code %d (%s)",
					pod.Metadata.Name, end.ExitCode, cmp.Or(pod.Status.Reason, end.Reason))
				f.writeOnce(prefix, strings.TrimSuffix(text+": "+errorLine(end.Message), ": "))
			}
		}
	}
}

// listComponent returns the objects of some kinds, such as "jobs,pods", that have the label of a component, such as "worker".
func (f *Follower) listComponent(ctx context.Context, kinds, component string) ([]object, error) {
	return list(ctx, f.Namespace, kinds, "-l", "app.kubernetes.io/component="+component)
}

// stateOfJob finds out the state of a Job from the listed objects.
func (f *Follower) stateOfJob(ctx context.Context, job *Job, objects []object) jobState {
	i := slices.IndexFunc(objects, func(o object) bool { return o.Kind == "Job" && o.Metadata.Name == job.Name })
	if i < 0 {
		return jobState{text: "the Job was deleted", over: true, failure: "the Job was deleted"}
	}
	ended, failure := objects[i].outcome()
	_, suspended := objects[i].condition("Suspended", "True")
	switch {
	case failure != "":
		failure = f.failureMessage(ctx, job.Name, objects, failure)
		return jobState{text: "failed: " + event.Parse(failure).Text, over: true, failure: failure} // Parse removes the line's error code.
	case ended:
		return jobState{text: "complete", over: true}
	case suspended: // Kueue has not admitted the Job, and queued describes its wait.
		return jobState{text: f.queued(ctx, &objects[i])}
	}
	return f.stateOfPods(ctx, job, slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return !o.podOf(job.Name) }))
}

// stateOfPods returns the state of an active Job, with the reason if it does not train.
func (f *Follower) stateOfPods(ctx context.Context, job *Job, pods []object) jobState {
	// phases counts the pods in each phase. Stopped pods are left out, although Kubernetes calls them Failed.
	pendingReason, phases := "", map[string]int{}
	var started time.Time // start time of the earliest running worker
	for _, pod := range pods {
		if !pod.wasStopped() {
			phases[pod.Status.Phase]++
		}
		if pod.Status.Phase == "Running" && (started.IsZero() || pod.Status.StartTime.Before(started)) {
			started = pod.Status.StartTime
		}
		// The first reason is kept, but that of a pod which already has a node replaces it, since it is more informative.
		why, hasNode := whyPending(&pod, job.Volumes, f.obstacles)
		if why != "" && (hasNode || pendingReason == "") {
			pendingReason = why
		}
	}
	// The best news comes first, since a Job goes on despite pending or failed pods. The progress of a self-contained Job is read from
	// its logs, and that of any other Job from the coordinators.
	switch {
	case phases["Running"] > 0 && job.SelfContained:
		return f.stateFromLogs(ctx, job, slices.DeleteFunc(pods, func(pod object) bool { return pod.Status.Phase != "Running" }))
	case phases["Running"] > 0:
		return f.progress(ctx, job, started)
	case phases["Succeeded"] > 0:
		return jobState{text: trainingOver}
	case pendingReason != "":
		return jobState{text: pendingReason}
	case phases["Failed"] > 0:
		return jobState{text: "a worker has failed: " + event.Parse(f.failureMessage(ctx, job.Name, pods, "it left no message")).Text}
	case len(pods) > 0:
		return jobState{text: starting}
	}
	// The Job has no pod at all. If Kubernetes has refused to create one, an event says why.
	why, err := query(ctx, f.Namespace, "get", "events", "--field-selector", "reason=FailedCreate,involvedObject.name="+job.Name, "-o", "jsonpath={.items[-1:].message}")
	if err != nil || why == "" {
		why = starting
	}
	return jobState{text: withoutPodName(why)} // The pod's name changes with each attempt, and would make the state look new.
}

// starting is the state of a Job that has no running worker yet, and no known obstacle.
const starting = "workers are being started"

// failureMessage returns the last log line of the newest failed worker of the Job name whose log ends in an error. If there is none,
// it returns fallback.
func (f *Follower) failureMessage(ctx context.Context, name string, objects []object, fallback string) string {
	var failed []object
	for _, pod := range objects {
		if pod.podOf(name) && pod.Status.Phase == "Failed" && !pod.wasStopped() {
			failed = append(failed, pod)
		}
	}
	slices.SortStableFunc(failed, func(a, b object) int { return b.Status.StartTime.Compare(a.Status.StartTime) })
	for _, pod := range failed {
		line, err := query(ctx, f.Namespace, "logs", pod.Metadata.Name, "--tail=1")
		if err == nil && errorLine(line) != "" && !isMissingLog(line) {
			return strings.TrimSpace(line)
		}
	}
	return fallback
}

// errorLine returns the text of the last line of a worker's log, or "" if that line only reports progress or information.
func errorLine(log string) string {
	log = strings.TrimSpace(log)
	last := event.Parse(log[strings.LastIndexByte(log, '\n')+1:])
	if last.Code == event.Progress || cli.IsInfoRecord(last.Text) {
		return ""
	}
	return last.Text
}

// trainingOver is the state of a Job from the end of its training until Kubernetes marks it complete.
const trainingOver = "training is over"

// kubectl runs kubectl in the follower's namespace, with in as its standard input.
func (f *Follower) kubectl(ctx context.Context, in string, args ...string) (string, error) {
	return kubectl(ctx, f.Namespace, in, args...)
}
