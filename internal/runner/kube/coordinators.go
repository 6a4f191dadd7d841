package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/message/progress"
	runstage "github.com/metrixml/metrix/internal/results/stage"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// A Follower polls the state of Jobs (follow.go). For Jobs on the control plane, it learns how their runs go from the coordinators.

// ask returns the runs that the coordinators know. Kubernetes chooses a coordinator that is ready. f.runs calls ask once for each poll.
func (f *Follower) ask(ctx context.Context) ([]api.RunStatus, error) {
	text, err := query(ctx, f.Namespace, "exec", "statefulset/coordinator", "--pod-running-timeout=5s", "--", "metrix", "status", "--json")
	var s api.Status
	if err == nil {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s.Runs, err
}

// unready returns a clause that names a pod of the control plane that is not ready, or "" if it finds none. Coordinators wait for NATS,
// so its servers come first.
func (f *Follower) unready(ctx context.Context) string {
	for _, component := range []string{"nats", "coordinator"} {
		pods, _ := f.listComponent(ctx, "pods", component) // on an error, no pod is named
		for _, o := range pods {
			if _, ready := o.condition("Ready", "True"); !ready {
				return fmt.Sprintf(": %s is not ready; '%s' says why", o.Metadata.Name, kubectlHint(ctx, f.Namespace, "describe", "pod", o.Metadata.Name))
			}
		}
	}
	return ""
}

// progress asks the coordinators for the state of a Job's run. started is when its workers were started.
func (f *Follower) progress(ctx context.Context, job *Job, started time.Time) jobState {
	runs, err := f.runs()
	if err != nil {
		return jobState{text: "workers run, but no coordinator answers" + f.unready(ctx)}
	}
	run := job.Run
	// If a run with another output folder had the name, the workers have added a hash of their own folder to it.
	other := runspec.OtherName(run, vfs.Abs(job.Out))
	if slices.ContainsFunc(runs, func(r api.RunStatus) bool { return string(r.Run) == other }) {
		run = other
	}
	s := stateOfRun(runs, job.Name, run, started)
	s.running = true
	return s
}

// refitPrefixLength is how many characters of a run's name begin the name of its refit, which package job makes as
// NAME-refit-HASH.
const refitPrefixLength = 48

// findRefit returns the name of a finished run's refit, or "". The refit trains the model again, with the held-out images.
func findRefit(runs []api.RunStatus, jobName, run string) (refit string) {
	if !slices.ContainsFunc(runs, func(r api.RunStatus) bool { return string(r.Run) == run && r.Phase == api.Finished }) {
		return ""
	}
	prefix := fmt.Sprintf("%.*s-refit-", refitPrefixLength, run)
	nameIsWhole := len(run) < refitPrefixLength // otherwise another run's refit may have the same prefix
	ofThisJob := func(m api.MemberStatus) bool { return strings.HasPrefix(m.Worker, jobName+"-") }
	for _, r := range runs {
		if !strings.HasPrefix(string(r.Run), prefix) {
			continue
		}
		// A refit with this Job's workers is the run's. Failing that, the first one is, if the prefix has the run's whole name.
		isFallback := refit == "" && nameIsWhole
		if slices.ContainsFunc(r.Members, ofThisJob) || isFallback {
			refit = string(r.Run)
		}
	}
	return refit
}

// stateOfRun finds the state of a run, or of its refit, in the coordinators' list. started is when the Job's workers were started.
func stateOfRun(runs []api.RunStatus, jobName, run string, started time.Time) jobState {
	stage := "training"
	if refit := findRefit(runs, jobName, run); refit != "" {
		run, stage = refit, "refitting"
	}
	gettingReady := jobState{text: "workers are getting ready"}
	at := slices.IndexFunc(runs, func(r api.RunStatus) bool { return string(r.Run) == run })
	if at < 0 {
		return gettingReady
	}
	r := &runs[at]
	if r.Phase == api.Finished && r.Since.After(started) { // these workers have finished the run
		return jobState{text: trainingOver}
	}
	for _, m := range r.Members {
		if m.Progress.Fault != "" {
			return jobState{faulty: true, text: "FAULT: " + m.Worker + ": " + m.Progress.Fault}
		}
	}
	text := fmt.Sprintf("%s on %d worker(s)", stage, len(r.Members))
	// The run does counted work other than training steps, such as an evaluation.
	work := runstage.Of(r)
	isCounted := work.Stage != progress.Starting && work.Total > 0
	if isCounted && work.What != progress.Steps {
		return jobState{text: text, figures: fmt.Sprintf(", %s: %v", work.Stage, work)}
	}
	if r.Phase != api.Running || r.Step == 0 { // there are no figures yet
		return gettingReady
	}
	return jobState{text: text, figures: fmt.Sprintf(", step %d, loss %.4f, %.0f images/s", r.Step, float64(r.Loss), r.ImagesPerSecond)}
}
