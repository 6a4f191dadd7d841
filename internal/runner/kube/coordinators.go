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

// ask returns the runs that the coordinators know. Kubernetes chooses a coordinator that is ready.
func (f *Follower) ask(ctx context.Context) ([]api.RunStatus, error) {
	text, err := query(ctx, f.Namespace, "exec", "statefulset/coordinator", "--pod-running-timeout=5s", "--", "metrix", "status", "--json")
	var s api.Status
	if err == nil {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s.Runs, err
}

// unready names a pod of the control plane that is not ready. Coordinators wait for NATS, so its servers come first.
func (f *Follower) unready(ctx context.Context) string {
	for _, component := range []string{"nats", "coordinator"} {
		pods, _ := f.list(ctx, "pods", component) // on an error, no pod is named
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

// stateOfRun finds the state of a run, or of its refit, in the coordinators' list. name is the name of the run's Job.
func stateOfRun(runs []api.RunStatus, name, run string, started time.Time) jobState {
	// A refit is the second run that trains the model again with the held-out images. Its name begins with at most 48 characters of its
	// run's name. Once the run has finished, the state is that of the refit.
	stage, refit, of := "training", fmt.Sprintf("%.48s-refit-", run), run
	ours := func(m api.MemberStatus) bool { return strings.HasPrefix(m.Worker, name+"-") }
	ended := slices.ContainsFunc(runs, func(r api.RunStatus) bool { return string(r.Run) == of && r.Phase == api.Finished })
	for _, r := range runs { // a refit has only the beginning of a long name, so its workers identify it
		// Under a short name, the first refit with the prefix is this run's. ours recognises a worker by the name of its Job.
		if ended && strings.HasPrefix(string(r.Run), refit) && (len(of) < 48 && run == of || slices.ContainsFunc(r.Members, ours)) {
			run, stage = string(r.Run), "refitting"
		}
	}
	for _, r := range runs {
		if string(r.Run) != run {
			continue
		}
		if r.Phase == api.Finished && r.Since.After(started) { // these workers have finished the run
			return jobState{text: trainingOver}
		}
		for _, m := range r.Members {
			if m.Progress.Fault != "" {
				return jobState{faulty: true, text: "FAULT: " + m.Worker + ": " + m.Progress.Fault}
			}
		}
		// The run does counted work other than training steps, such as an evaluation.
		if now := runstage.Of(&r); now.Stage != progress.Starting && now.Total > 0 && now.What != progress.Steps {
			return jobState{text: fmt.Sprintf("%s on %d worker(s)", stage, len(r.Members)), figures: fmt.Sprintf(", %s: %v", now.Stage, now)}
		}
		if r.Phase != api.Running || r.Step == 0 { // there are no figures yet
			break
		}
		return jobState{text: fmt.Sprintf("%s on %d worker(s)", stage, len(r.Members)), figures: fmt.Sprintf(", step %d, loss %.4f, %.0f images/s", r.Step, float64(r.Loss), r.ImagesPerSecond)}
	}
	return jobState{text: "workers are getting ready"}
}
