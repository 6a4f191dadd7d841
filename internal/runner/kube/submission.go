package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Submission is the course of one metrix job command. Begin, Locate, Plan and Prepare decide on the Jobs, Execute makes them and waits,
// and Release cleans up. Before Execute, at most a read-only temporary pod is created. A dry run ends with Preview, and creates nothing.
type Submission struct {
	Pods
	Order        Order // what the user has asked for: the recipes, the data and the output folder
	Wait         bool  // Execute will be called
	DryRun       bool  // Preview will be called instead of Execute, and no pod may be created
	ControlPlane PlaneChoice
	StorageClass string            // storage class of the command's own claim; empty for the cluster's default
	Live         func(text string) // as in Follower
	PodNotes     event.Sink        // as in Follower

	Runs  []Planned // the runs, with the paths that the user has given
	Jobs  []*Job    // the Jobs that are to run
	Shown []string  // the lines of the notes on the runs so far, which their pods may repeat

	fetches       bool // the output is a folder of this machine
	hasCluster    bool // kubectl knows a cluster
	userNamespace bool // the user has chosen the namespace
	// plane says whether the namespace has the control plane.
	plane        presence
	existingJobs []object // the Jobs of the namespace
	allJobs      []*Job   // Jobs, plus the Jobs of runs that have already finished
	podCount     int      // number of pods of all runs together

	readsVolumes bool // a temporary pod reads the volumes before the Jobs are made
	// plannedInPod says that a temporary pod completes the recipes, since it can read the volumes.
	plannedInPod bool
	lentModels   []hub.Name // the models that the pod could not download
	// inputs are the datasets and models of this machine that must be copied to the cluster.
	inputs         []*input
	runsOnClaim    map[string]Entry // the runs on the command's own claim, after the Jobs have ended
	fetcher        *Temporary       // the pod that has fetched the runs; Release empties the claim with it, after the summary
	claim, output  string           // the command's own claim, if it needs one, and the output that it is named after
	capacity       string           // size of that claim's volume, once it is known
	claimKeptFiles bool             // the claim was not emptied before its deletion

	// These fields say what the command has in the cluster.
	jobsExist, claimExists, inputsExist bool
}

// Fetches reports whether the output is a folder of this machine. It is known after Locate.
func (s *Submission) Fetches() bool { return s.fetches }

// isLocal reports whether a folder is one of this machine.
func (s *Submission) isLocal(folder string) bool { return !bucket.Is(folder) && !s.Mounted(folder) }

// Locate checks the flags, and finds the image and the claims.
func (s *Submission) Locate(ctx context.Context) error {
	if s.Order.Out == "" && s.Wait {
		s.Order.Out = "runs"
		if s.Order.Sweeps() {
			s.Order.Out = "runs/sweep"
		}
	}
	s.fetches = s.isLocal(s.Order.Out)
	if s.fetches && !s.Wait {
		return errors.New("--out must be a URL of object storage, such as s3://BUCKET/runs, or a path on a --volume; with --wait, it can be a folder of this machine")
	}
	if err := errors.Join(s.Validate(), s.checkPaths(), s.Order.ReadFiles()); err != nil {
		return err
	}
	s.Order.Transport = s.transport()
	s.hasCluster = Configured(ctx)
	s.FindImage(ctx)
	s.adviseOnCUDA(ctx)
	if !s.hasCluster {
		if s.Mounted(s.Order.Out) && s.choosesUser() {
			s.Events.Noticef("no cluster is asked, so it is not checked whether user %d may write to %s. An empty volume of root needs a --patch with {spec: {securityContext: {fsGroup: %[1]d}}}.", imageUser, s.Order.Out)
		}
		return nil
	}
	s.plane = controlPlane(ctx, s.Namespace)
	return s.findVolumes(ctx, s.Order.Out)
}

// Plan completes the recipes where their inputs can be read: in a temporary pod, or else by calling here.
func (s *Submission) Plan(ctx context.Context, here func() ([]Planned, error)) (err error) {
	// With volumes, a pod plans the runs, unless an input is on this machine. A pod is also needed to check an output folder on a volume.
	needsPlanningPod := len(s.Volumes) > 0 && s.hasCluster && !s.namesLocalInput()
	s.readsVolumes = needsPlanningPod || (s.hasCluster && s.Mounted(s.Order.Out))
	// ReachesBucket lets the process that plans try to read an output folder in an object store.
	copiesInputs := s.Wait && s.namesLocalInput()
	s.Order.ReachesBucket = needsPlanningPod || (copiesInputs && !InSmallStore(s.Order.Out))
	// A dry run creates no pod, so it plans here. Its readsVolumes still says what the real command would do.
	s.plannedInPod = needsPlanningPod && !s.DryRun
	if s.DryRun {
		s.sayUnread()
	}
	if s.readsVolumes && !s.DryRun {
		s.Events.Infof("Reading the volumes in a temporary pod.")
		visit := Visit{Small: s.Order.ReadsSmallStore() || InSmallStore(s.Order.Out), Computes: s.plannedInPod}
		// writeTo gets the permissions of the output folder, and chooses the user as which the pods write there. findBegun looks for the
		// stored recipes of runs that have begun.
		err = s.read(ctx, s.Order.Out, visit, s.writeTo, func(pod *Temporary) error {
			if err := s.findBegun(ctx, pod); err != nil {
				return err
			}
			if !s.plannedInPod {
				return nil
			}
			return s.planIn(ctx, pod)
		})
	} else if s.hasCluster {
		err = s.findBegun(ctx, nil)
	}
	if err != nil || s.plannedInPod {
		return err
	}
	s.Runs, err = here()
	if err != nil && s.namesLocalInput() && slices.ContainsFunc(s.Order.Paths, s.Mounted) {
		return fmt.Errorf("%w. A run with a local dataset or model is planned on this machine, which cannot read a --volume; to plan it in the cluster, put both on the volume", err)
	}
	return err
}

// namesLocalInput reports whether the command line names a dataset or a model of this machine.
func (s *Submission) namesLocalInput() bool {
	return slices.ContainsFunc(s.Order.inputs(), func(name string) bool {
		_, err := os.Stat(name)
		return err == nil && !s.Mounted(name)
	})
}

// planIn asks a pod for the plan. If some runs already have folders on this machine, it asks again with their records, so that the pod
// can compare their data.
func (s *Submission) planIn(ctx context.Context, pod *Temporary) error {
	order := s.Order
	if s.fetches {
		order.Out = order.relative(order.Out)
	}
	a, err := s.askForPlan(ctx, pod, order)
	if err == nil && s.fetches && order.addRecords(a.Runs) {
		a, err = s.askForPlan(ctx, pod, order)
	}
	if text := strings.TrimSpace(a.Text); text != "" {
		s.Events.Infof("%s", text)
		s.Shown = strings.Split(text, "\n")
	}
	s.Runs = a.Runs
	for i, r := range s.Runs {
		s.Runs[i].Out = s.Order.folder(r.Folder)
	}
	return err
}

// mainRuns returns the runs without their twins. A twin is the same run without mixup, which a recipe can ask for as a comparison.
func (s *Submission) mainRuns() []Planned {
	return slices.DeleteFunc(slices.Clone(s.Runs), func(r Planned) bool { return r.Twin })
}

// runOf returns the run of a Job, with the paths that the user has given.
func (s *Submission) runOf(j *Job) *Planned {
	return &s.Runs[slices.IndexFunc(s.Runs, func(r Planned) bool { return r.Folder == j.Folder })]
}

// Prepare makes the Jobs of the runs.
func (s *Submission) Prepare(ctx context.Context) error {
	// local says that files of this machine are involved: the output, a dataset or a model.
	hasLocalInput := func(r Planned) bool { return s.localData(r) || s.localModel(r) }
	local := s.fetches || len(s.lentModels) > 0 || (s.Wait && slices.ContainsFunc(s.Runs, hasLocalInput))
	if err := s.chooseKind(ctx, local); err != nil {
		return err
	}
	if s.hasCluster {
		s.existingJobs, _ = list(ctx, s.Namespace, "jobs") // applying the Jobs reports any error
	}
	if local && !s.Mounted(s.Order.Out) {
		if err := s.addClaim(ctx); err != nil {
			return err
		}
	} else if s.StorageClass != "" {
		s.Events.Noticef("--storage-class has no effect, because this command makes no claim.")
	}
	for i, r := range s.Runs {
		// The recipe of this finished run could not be compared here, so metrix train may continue the run.
		if s.SelfContained && r.Unchecked {
			s.Runs[i].Finished = false
		}
	}
	if note := decoderNote(s.Runs, dataset.HasTurbo()); note != "" {
		s.Events.Noticef("%s", note)
	}
	runs := s.Runs
	if s.SelfContained { // metrix train trains the twin, too
		runs = s.mainRuns()
	}
	// share limits the pods of each run to what can share its storage.
	if err := s.share(runs); err != nil {
		return err
	}
	for _, r := range runs {
		j, err := s.job(ctx, r, local)
		if err != nil {
			return err
		}
		s.allJobs = append(s.allJobs, j)
		// A finished run gets no self-contained Job with --wait. Its result is only reported.
		isOnlyReported := s.Wait && s.SelfContained && r.Finished
		if !isOnlyReported {
			s.Jobs = append(s.Jobs, j)
		}
	}
	_, err := Manifests(s.allJobs)
	return err
}

// job makes the Job of a run, with the paths that its pods see. local says that files of this machine are involved.
func (s *Submission) job(ctx context.Context, r Planned, local bool) (_ *Job, err error) {
	output := s.outputOf(r.Out)
	if s.fetches {
		if err := r.checkFolder(); err != nil {
			return nil, err
		}
		r.Out = path.Join(ownRuns, r.Folder)
	}
	if local {
		r, err = s.relocate(ctx, r, s.inputFolder())
		if err != nil {
			return nil, err
		}
	}
	if s.DryRun && r.Unreadable == "" { // The dry run's plan already shows these estimates.
		r.Needs.GPU, r.Needs.GPUFit, r.Nodes, r.Time = 0, nil, nil, nil
	}
	// Unreadable says why the dataset could not be read for the plan. If that is only because it is on a volume, the text says so.
	if r.Unreadable != "" && s.isUnread(r.Data) {
		if s.DryRun && s.readsVolumes { // The real command would read the dataset.
			r.Unreadable = ""
		} else {
			r.Unreadable = r.Data + " is on a volume, which only a pod can read"
		}
	}
	j, err := s.Job(ctx, r)
	if err != nil {
		return nil, err
	}
	j.Output = output
	j.Kept = s.fetches
	j.name(s.existingJobs)
	// The template of a Job's pods cannot change, so a Job that exists keeps its line on near-duplicates. Only a new Job is refused for
	// too much decoding.
	if old := s.existingJob(j); old != nil {
		j.NearDuplicates = split.NearDuplicatesIn(old.recipe())
	} else if r.TooMuchDecoding != "" {
		return nil, errors.New(r.TooMuchDecoding)
	}
	return j, nil
}

// outputOf returns Job.Output for the output folder of a run.
func (s *Submission) outputOf(out string) string {
	if s.fetches {
		return usertext.Line(vfs.Abs(out)) // An annotation has only UTF-8.
	}
	if v := s.volumeOf(out); v != nil {
		return v.Claim + ":" + strings.TrimPrefix(path.Clean(out), v.Path)
	}
	return out
}

// checkFolder refuses a folder of this machine that holds anything but the finished run.
func (r Planned) checkFolder() error {
	switch {
	case r.Finished || rundir.Vacant(r.Out):
		return nil
	case r.Differs != "":
		return fmt.Errorf("%s contains a run of another recipe: %s; choose another folder with --out, or another name with --set name=NAME", r.Out, r.Differs)
	}
	return fmt.Errorf("%s is not empty, and holds no finished run; choose another folder with --out, or another name with --set name=NAME", r.Out)
}
