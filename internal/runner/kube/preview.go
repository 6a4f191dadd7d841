package kube

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// A Submission (submission.go) is one metrix job command. With --dry-run it ends in this file, which describes what it would do.
// The claim is the PersistentVolumeClaim that the command makes for files of this machine, and a Row is a row of a sweep.
// s.claim is its name, or empty if none is needed. s.inputs are the local datasets and models to be copied. s.Jobs are the Jobs that
// would run, and s.allJobs also has those of finished runs. A job.Request says what package job, as for metrix train, is to prepare.

// Preview is what a dry run shows.
type Preview struct {
	Runs  []RunPlan   // one for each recipe, or for each row of a sweep
	Steps [][2]string // what the command would do in the cluster, each as a label and a text
}

// RunPlan is the plan of metrix train --dry-run for the pods of a run.
type RunPlan struct {
	Name   string
	Recipe *recipe.Recipe
	Plan   *dryrun.Plan // nil if the size of the dataset is unknown
}

// Request completes the request with which this machine plans the runs. For a dry run, it asks for detailed plans (Previews) on
// the pods' GPUs, and tells which paths cannot be read here. Otherwise it changes nothing.
func (s *Submission) Request(q job.Request) job.Request {
	if s.DryRun {
		q.Previews = true
		q.IsUnread = s.isUnread
		q.Planned.GPUs = s.GPUs
	}
	return q
}

// isUnread reports whether only a pod can read a path: it lies on a volume that the pods mount, and not on this machine.
func (s *Submission) isUnread(path string) bool {
	_, err := os.Stat(path)
	return s.Mounted(path) && err != nil
}

// sayUnread names the inputs that a dry run must plan without.
func (s *Submission) sayUnread() {
	// These are the dataset and the model that the command line names, and its arguments, which name recipes or images.
	for _, path := range slices.Concat(s.Order.inputs(), s.Order.Paths) {
		if s.isUnread(path) {
			s.Events.Noticef("a dry run starts no pod, so it cannot read %s, and plans without it.", path)
		}
	}
}

// Preview plans the runs for their pods, and lists what Execute would do. It follows Prepare, and changes nothing.
func (s *Submission) Preview(ctx context.Context, q job.Request) (p Preview, err error) {
	if s.fetches { // The output is a folder of this machine.
		if err := rundir.CheckWritable(s.Order.Out); err != nil {
			return p, err
		}
	}
	p.Steps, err = s.previewSteps(ctx)
	if err != nil {
		return p, err
	}
	p.Runs, err = s.previewRuns(ctx, s.Request(q))
	return p, err
}

// previewRuns prepares the runs again, now that their pods are known, and returns their plans.
func (s *Submission) previewRuns(ctx context.Context, q job.Request) (all []RunPlan, err error) {
	q = s.Order.request(q) // It adds the user's settings, and Datasets, which holds the datasets open.
	defer q.Datasets.Close()
	err = s.Order.eachRun(ctx, q, func(prepared *job.Job, run job.Run, row *Row) error {
		// row is nil outside a sweep. A run's plan includes its twin (the same run without mixup), and all seeds have the same plan.
		isTwin := run.Out == rundir.Twin(prepared.Out)
		isFurtherSeed := row != nil && row.Seed > 1
		if isTwin || isFurtherSeed {
			return nil
		}
		// prepared is the training as package job sees it, and kubeJob the Kubernetes Job that would run it. Here run.Out is relative to
		// the output folder, as Folder is, so every run finds the Job that Prepare has built for it.
		kubeJob := s.allJobs[slices.IndexFunc(s.allJobs, func(own *Job) bool { return own.Folder == run.Out })]
		timeHere := row == nil // A pod without GPUs is timed on this machine, unless it is for a row of a sweep.
		// Each worker is a pod, and amount converts a quantity such as 500m to cores.
		plan, err := prepared.PlanForPods(ctx, kubeJob.Workers, parseQuantity(kubeJob.CPU), timeHere)
		name := run.Recipe.Name
		if row != nil {
			name = row.Name
		}
		all = append(all, RunPlan{name, run.Recipe, plan})
		return err
	})
	return all, err
}

// previewSteps lists what the command would create, copy and delete.
func (s *Submission) previewSteps(ctx context.Context) (steps [][2]string, err error) {
	add := func(label, format string, args ...any) {
		steps = append(steps, [2]string{label, fmt.Sprintf(format, args...)})
	}
	// allExist says that all Jobs exist already. stale names those that have ended, and would be replaced.
	allExist, stale, err := s.compareJobs(ctx)
	if err != nil {
		return nil, err
	}
	if s.readsVolumes {
		add("creates", "a temporary pod that reads the volumes")
	}
	// Nothing is copied if the command would only follow Jobs that exist.
	if !allExist || len(stale) > 0 {
		copies, err := s.copySteps(ctx)
		if err != nil {
			return nil, err
		}
		steps = append(steps, copies...)
	}
	for _, j := range s.Jobs {
		what := fmt.Sprintf("the Job %s, with %d pod(s) of %s core(s), %s of memory and %d GPU(s), which writes %s", j.Name, j.Workers, j.CPU, j.Memory, j.GPUs, j.Out)
		switch {
		case !s.Wait: // The command only prints the Jobs.
			add("prints", "%s", what)
		case slices.Contains(stale, j.Name):
			add("replaces", "%s", what)
		case s.existingJob(j) != nil:
			add("follows", "%s", what)
		default:
			add("creates", "%s", what)
		}
	}
	if len(s.Jobs) == 0 {
		add("creates", "nothing, since no run is left")
		return steps, nil
	}
	if s.fetches {
		add("fetches", "%d run(s) to %s", len(s.Jobs), s.Order.Out)
	}
	if s.claim != "" {
		add("deletes", "the Job(s) and the claim, once all runs have finished")
	}
	return steps, nil
}

// copySteps describes what copyIn would do: make the claim or reuse it, and copy the inputs.
func (s *Submission) copySteps(ctx context.Context) (steps [][2]string, err error) {
	var total int64
	for _, in := range s.inputs {
		bytes, err := in.expectedBytes(ctx)
		if err != nil {
			return nil, err
		}
		total += bytes
		steps = append(steps, [2]string{"copies", fmt.Sprintf("%s, about %s, to %s through a temporary pod, unless it is there", in.source, usertext.Bytes(bytes), s.inputFolder())})
	}
	// The claim is listed first, but its size needs the inputs' total. sizeFor adds room for what the runs write.
	switch {
	case s.claimExists:
		steps = slices.Insert(steps, 0, [2]string{"uses", fmt.Sprintf("the claim %s of an earlier command; its runs continue with their own recipes", s.claim)})
	case s.claim != "":
		class := cmp.Or(s.StorageClass, "default")
		steps = slices.Insert(steps, 0, [2]string{"creates", fmt.Sprintf("the claim %s, about %s, %s, of the %s storage class", s.claim, s.sizeFor(total), s.accessMode(), class)})
	}
	return steps, nil
}

// expectedBytes is the size of an input's copy. It packs no dataset.
func (in *input) expectedBytes(ctx context.Context) (int64, error) {
	if in.files.root != "" { // These files are copied as they are. Any other input is a dataset that would be packed.
		return in.files.totalBytes()
	}
	set, err := in.reading.OpenContext(ctx, in.source)
	if err != nil {
		return 0, err
	}
	defer set.Close()
	return set.StoredBytes(), nil
}
