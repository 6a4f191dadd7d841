package kube

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/recipe"
)

// A run is identified by its output folder. Its Job has the run's name, unless a Job with another output already has that name.
// Here an object is a Job that exists in the cluster, and a *Job one that this command wants to apply.

// writes reports whether an existing Job has the output of j. A Job without the annotation is recognised by METRIX_OUT, so that no
// second Job trains its run.
func (o *object) writes(j *Job) bool {
	if output, ok := o.Metadata.Annotations["metrix.dev/output"]; ok {
		return output == j.Output
	}
	return o.variable("METRIX_OUT") == j.Out && o.run() != ""
}

// run is the name by which the coordinators know the run of a Job.
func (o *object) run() string { return o.Spec.Template.Metadata.Labels["metrix.dev/run"] }

// recipe is the text that the pods of a Job get.
func (o *object) recipe() string { return o.Spec.Template.Metadata.Annotations["metrix.dev/recipe"] }

// name chooses the names of the Job and of its run, given the Jobs of the namespace.
func (j *Job) name(existing []object) {
	j.Run = jobName(j.ID)
	sameOutput := slices.IndexFunc(existing, func(o object) bool { return o.writes(j) })
	if sameOutput >= 0 {
		j.Run = existing[sameOutput].run()
	} else if slices.ContainsFunc(existing, func(o object) bool { return o.Metadata.Name == j.Run || o.run() == j.Run }) {
		j.Run = runspec.OtherName(j.Run, j.Output)
	}
	j.Name = j.Run
	if j.More == "" {
		return
	}
	// Additional Jobs (--more) join the same run, so they need names of their own, with the suffix More.
	if hasUsualName := j.Run == jobName(j.ID); hasUsualName {
		j.Name = jobName(j.ID + "-" + j.More)
	} else {
		j.Name = jobName(j.Run + "-" + j.More)
	}
}

// renew deletes the Jobs that have failed, or have completed with other settings, so that their runs resume. It reports whether all Jobs
// exist already, and the command only has to follow them.
func (s *Submission) renew(ctx context.Context) (attached bool, err error) {
	attached, stale, err := s.compareJobs(ctx)
	if err != nil || len(stale) == 0 {
		return attached, err
	}
	s.Events.Infof("Replacing the Job(s) that have ended: %s.", strings.Join(stale, ", "))
	return false, remove(ctx, s.Namespace, "job", stale...)
}

// existingJob returns the Job of the namespace that j would be applied to, or nil.
func (s *Submission) existingJob(j *Job) *object {
	i := slices.IndexFunc(s.existingJobs, func(o object) bool { return o.Metadata.Name == j.Name && o.writes(j) })
	if i < 0 {
		return nil
	}
	return &s.existingJobs[i]
}

// compareJobs reports whether all Jobs exist already, and names the Jobs that renew must delete. It refuses running Jobs with
// other settings, and gives a Job that is complete the number of workers that it had.
func (s *Submission) compareJobs(ctx context.Context) (attached bool, stale []string, err error) {
	var conflicting []string
	attached = true
	for _, j := range s.Jobs {
		old := s.existingJob(j)
		if old == nil {
			attached = false
			continue
		}
		ended, failure := old.outcome()
		sameSettings := old.Metadata.Annotations["metrix.dev/settings"] == j.Settings()
		// A Job's pods cannot change. So an ended Job is replaced if it has failed or has other settings, and a running one with other
		// settings is refused.
		switch {
		case ended && (failure != "" || !sameSettings):
			stale = append(stale, j.Name)
		case ended:
			// A complete Job keeps its number of workers, so that applying it again changes nothing.
			j.Workers = old.Spec.Completions
		case !sameSettings:
			if why := s.hindrance(old, j); why != "" {
				return false, nil, cli.Usage(fmt.Errorf("the Job %s trains a run that this command cannot continue: %s; %s", j.Name, why, s.anotherRun(ctx)))
			}
			conflicting = append(conflicting, j.Name)
		}
	}
	if len(conflicting) > 0 {
		return false, nil, otherSettings(ctx, s.Namespace, conflicting)
	}
	return attached, stale, nil
}

// hindrance says why j could not resume the run of an existing Job, or is empty. Deleting that Job would then not be enough.
func (s *Submission) hindrance(old *object, j *Job) string {
	// The folder of a copied dataset is named after its contents, so another path means other images.
	if strings.HasPrefix(j.Data, s.inputFolder()) && old.variable("METRIX_DATA") != literal(j.Data) {
		return "the images have changed"
	}
	oldRecipe, err := recipe.Parse(j.ID, []byte(old.recipe()), nil)
	if err != nil {
		return ""
	}
	r, err := j.recipe()
	if err != nil {
		return ""
	}
	// Hindrances are the changes of a recipe with which its run cannot resume.
	changes := r.Hindrances(oldRecipe)
	return strings.Join(changes[:min(3, len(changes))], ", ")
}

// anotherRun is the remedy for an output folder in the cluster that holds another run.
func (s *Submission) anotherRun(ctx context.Context) string {
	const remedy = "choose another folder with --out, or another name with --set name=NAME"
	if !s.fetches {
		return remedy
	}
	return remedy + ", or discard the claim with the runs that have not been fetched: " + deletion(ctx, s.Namespace, s.objects(madeSoFar))
}

// otherSettings is the error for running Jobs whose settings differ from this command's.
func otherSettings(ctx context.Context, namespace string, jobs []string) error {
	return cli.Usage(fmt.Errorf("there is a Job with other settings, which cannot be changed: '%s' stops it, and this command then makes it again",
		kubectlHint(ctx, namespace, append([]string{"delete", "job"}, jobs...)...)))
}

// remove deletes objects, and waits until they and their pods are gone.
func remove(ctx context.Context, namespace, kind string, names ...string) error {
	_, err := kubectl(ctx, namespace, "", append([]string{"delete", kind, "--ignore-not-found", "--cascade=foreground", "--timeout=3m"}, names...)...)
	return err
}
