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
//
// A run is a Planned, which is a recipe completed for its data, and then becomes a Job. To plan is to complete the recipes.
type Submission struct {
	// Pods has the settings of all pods. It provides Namespace, Volumes, Mounted, SelfContained, and Events, which takes notes for the user.
	Pods
	Order  Order // what the user has asked for: the recipes, the data and the output folder
	Wait   bool  // --wait: Execute will be called; otherwise the Jobs are not applied
	DryRun bool  // Preview will be called instead of Execute, and no pod may be created
	// ControlPlane is the value of --control-plane. If it is empty, the cluster and the runs decide whether Jobs are self-contained.
	ControlPlane PlaneChoice
	StorageClass string            // storage class of the command's own claim; empty for the cluster's default
	Live         func(text string) // shows the state of the Jobs, each text in place of the last; may be nil
	PodNotes     event.Sink        // receives the pods' notes and warnings; may be nil

	Runs  []Planned // the runs, with the paths that the user has given
	Jobs  []*Job    // the Jobs that are to run
	Shown []string  // the lines of the notes on the runs so far, which their pods may repeat

	fetches       bool // the output is a folder of this machine, so the runs are fetched from the cluster at the end
	hasCluster    bool // kubectl knows a cluster
	userNamespace bool // the user has chosen the namespace
	// planePresence says whether the namespace has the control plane: installed, absent, or unknown if kubectl cannot tell.
	planePresence presence
	existingJobs  []object // the Jobs of the namespace
	allJobs       []*Job   // Jobs, plus the Jobs of runs that have already finished
	podCount      int      // number of pods of all runs together

	readsVolumes bool // a temporary pod reads the volumes before the Jobs are made
	// plannedInPod says that a temporary pod completes the recipes, since it can read the volumes.
	plannedInPod bool
	lentModels   []hub.Name // the models that the pod could not download, and got from this machine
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
	// checkPaths wants the paths on volumes to be Unicode. ReadFiles puts the recipe files into the Order, so that a pod can plan it.
	if err := errors.Join(s.Validate(), s.checkPaths(), s.Order.ReadFiles()); err != nil {
		return err
	}
	s.Order.Transport = s.transport() // The estimates depend on how the workers exchange gradients.
	s.hasCluster = Configured(ctx)
	s.FindImage(ctx)
	s.adviseOnCUDA(ctx)
	if !s.hasCluster {
		// choosesUser holds unless a flag or a patch sets the pods' user. Without a cluster, they run as the image's default user.
		if s.Mounted(s.Order.Out) && s.choosesUser() {
			s.Events.Noticef("no cluster is asked, so it is not checked whether user %d may write to %s. An empty volume of root needs a --patch with {spec: {securityContext: {fsGroup: %[1]d}}}.", imageUser, s.Order.Out)
		}
		return nil
	}
	s.planePresence = controlPlane(ctx, s.Namespace)
	// findVolumes reads the claims' access modes, which limit how many nodes and pods can mount each volume.
	return s.findVolumes(ctx, s.Order.Out)
}

// Plan completes the recipes where their inputs can be read: in a temporary pod, or else on this machine, by calling
// planLocally. It sets s.Runs.
func (s *Submission) Plan(ctx context.Context, planLocally func() ([]Planned, error)) (err error) {
	// With volumes, a pod plans the runs, unless an input is on this machine. A pod is also needed to check an output folder on a volume.
	needsPlanningPod := len(s.Volumes) > 0 && s.hasCluster && !s.namesLocalInput()
	s.readsVolumes = needsPlanningPod || (s.hasCluster && s.Mounted(s.Order.Out))
	// ReachesBucket lets the process that plans try to read an output folder in an object store.
	copiesInputs := s.Wait && s.namesLocalInput()
	s.Order.ReachesBucket = needsPlanningPod || (copiesInputs && !InSmallStore(s.Order.Out))
	// A dry run creates no pod, so it plans here. Its readsVolumes still says what the real command would do.
	s.plannedInPod = needsPlanningPod && !s.DryRun
	if s.DryRun {
		s.sayUnread() // It names the inputs on volumes, which the plan must do without.
	}
	if s.readsVolumes && !s.DryRun {
		s.Events.Infof("Reading the volumes in a temporary pod.")
		// Small gives the pod access to the small store, and Computes says that it does more than handle files.
		visit := Visit{Small: s.Order.ReadsSmallStore() || InSmallStore(s.Order.Out), Computes: s.plannedInPod}
		// visitAsOwner starts a read-only pod and passes it to the closure. If the output folder is on a volume, writeTo first gets its
		// permissions, and chooses the user as whom the pods write there. findBegun looks for the stored recipes of runs that have begun.
		err = s.visitAsOwner(ctx, s.Order.Out, visit, s.writeTo, func(pod *Temporary) error {
			if err := s.findBegun(ctx, pod); err != nil {
				return err
			}
			if !s.plannedInPod {
				return nil
			}
			return s.planIn(ctx, pod)
		})
	} else if s.hasCluster {
		err = s.findBegun(ctx, nil) // There is no pod, since no volume has to be read.
	}
	if err != nil || s.plannedInPod {
		return err
	}
	s.Runs, err = planLocally()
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

// planIn asks a pod for the plan. If some runs already have folders on this machine, it asks again with their records (the stored
// recipe, split and result), so that the pod can compare their data.
func (s *Submission) planIn(ctx context.Context, pod *Temporary) error {
	order := s.Order
	if s.fetches {
		order.Out = order.relative(order.Out) // The pod lays out the files of this machine below another root.
	}
	answer, err := s.askForPlan(ctx, pod, order)
	if err == nil && s.fetches && order.addRecords(answer.Runs) {
		answer, err = s.askForPlan(ctx, pod, order)
	}
	// The pod's notes are shown even if the planning has failed.
	if text := strings.TrimSpace(answer.Text); text != "" {
		s.Events.Infof("%s", text)
		s.Shown = strings.Split(text, "\n")
	}
	// The output folders are set back from the pod's paths to the user's.
	s.Runs = answer.Runs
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

// Prepare builds s.Jobs from s.Runs. It creates nothing in the cluster.
func (s *Submission) Prepare(ctx context.Context) error {
	// hasLocalFiles says that files of this machine are involved: the output, a dataset or a model.
	hasLocalInput := func(r Planned) bool { return s.localData(r) || s.localModel(r) }
	hasLocalFiles := s.fetches || len(s.lentModels) > 0 || (s.Wait && slices.ContainsFunc(s.Runs, hasLocalInput))
	// chooseKind sets s.SelfContained.
	if err := s.chooseKind(ctx, hasLocalFiles); err != nil {
		return err
	}
	if s.hasCluster {
		s.existingJobs, _ = list(ctx, s.Namespace, "jobs") // applying the Jobs reports any error
	}
	// The command needs its own claim for the local files, unless the output is on a volume of the user.
	if hasLocalFiles && !s.Mounted(s.Order.Out) {
		if err := s.addClaim(ctx); err != nil {
			return err
		}
	} else if s.StorageClass != "" {
		s.Events.Noticef("--storage-class has no effect, because this command makes no claim.")
	}
	for i, r := range s.Runs {
		// An Unchecked run has finished, but its recipe is only in its checkpoints. It needs a Job, in which metrix train compares the
		// recipes and may continue the run.
		if s.SelfContained && r.Unchecked {
			s.Runs[i].Finished = false
		}
	}
	// The note warns if this machine lacks libjpeg-turbo, which the trained models may need.
	if note := decoderNote(s.Runs, dataset.HasTurbo()); note != "" {
		s.Events.Noticef("%s", note)
	}
	runs := s.Runs
	if s.SelfContained { // metrix train trains the twin, too
		runs = s.mainRuns()
	}
	// share may lower the Workers of each run, in place, to the number of pods that can share its storage.
	if err := s.share(runs); err != nil {
		return err
	}
	for _, r := range runs {
		j, err := s.jobForPods(ctx, r, hasLocalFiles)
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
	// The manifests are rendered only to find errors early, such as two Jobs of the same name.
	_, err := Manifests(s.allJobs)
	return err
}

// jobForPods builds the Job of a run, with the paths that its pods see. hasLocalFiles says that files of this machine are involved.
func (s *Submission) jobForPods(ctx context.Context, r Planned, hasLocalFiles bool) (_ *Job, err error) {
	output := s.outputOf(r.Out) // It is taken from the user's path, before r.Out changes.
	if s.fetches {
		if err := r.checkFolder(); err != nil {
			return nil, err
		}
		r.Out = path.Join(ownRuns, r.Folder) // The pods write to the command's own claim.
	}
	if hasLocalFiles {
		// relocate replaces the paths of local inputs by those of their future copies, and adds the inputs to s.inputs.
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
	j.Kept = s.fetches // The ended Job must stay in the cluster until its run has been fetched.
	// Pods.Job has named the Job as for an empty namespace. It is named again, given the Jobs that exist.
	j.name(s.existingJobs)
	// NearDuplicates is a line of the pods' recipe that spares them the search for near-duplicate images. The pod template of a Job cannot
	// change, so an existing Job keeps its line. TooMuchDecoding says why pods with GPUs need the dataset as a pack. It stops only a new Job.
	if old := s.existingJob(j); old != nil {
		j.NearDuplicates = split.NearDuplicatesIn(old.recipe())
	} else if r.TooMuchDecoding != "" {
		return nil, errors.New(r.TooMuchDecoding)
	}
	return j, nil
}

// outputOf returns Job.Output, the text that identifies a run by its output folder: an absolute path on this machine, CLAIM:PATH on
// a volume, or a URL.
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
