package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// An Order is what metrix job is asked to train. This file plans it: it prepares each of its runs, compares the run with its output
// folder, and estimates what its pods need. A job is here a job.Job, the prepared form of a request, and a Job is that of Kubernetes.

// Planned is a run whose recipe has been completed for its data. It has what is needed to make the run's Job, and travels as JSON if a
// pod has planned it.
type Planned struct {
	// ID and Title name the run, and Recipe is the text that the pods get. Data, Pretrained and Out are the addresses of the dataset,
	// the initial model and the output folder.
	ID, Title, Recipe     string
	Data, Pretrained, Out string
	Folder                string           // the path of Out relative to the folder of all runs
	HubCache              string           // the folder in which pods find a copy of Pretrained, if that is a model of huggingface.co
	Twin                  bool             // this is the run without mixup that precedes another run
	Row                   *Row             // nil unless it belongs to a sweep
	Workers               int              // the number of pods
	AnyPrecision          bool             // Recipe leaves engine.precision to the first pod
	AnyDecoder            bool             `json:",omitempty"` // Recipe leaves data.decoder to the first pod
	RawPack               bool             `json:",omitempty"` // the dataset is a raw pack, whose images are already decoded
	OwnKeys               string           // a line that follows Recipe in the pods; see recipe.OwnKeys
	NearDuplicates        string           `json:",omitempty"` // a line that follows OwnKeys, so that the pods decode no thumbnails
	TooMuchDecoding       string           `json:",omitempty"` // why pods with GPUs would refuse the dataset, unless they get it as a pack
	Unreadable            string           // why the data could not be read, so that the recipe is not fitted to it
	Needs                 dryrun.Pod       // the estimated resources of one pod
	Nodes                 *dryrun.Nodes    // set if there are several pods with GPUs; each counts as a node
	Time                  *dryrun.Estimate // set if the pods have GPUs
	Pack                  int64            // bytes of the images, if they are in an object store
	Outline               job.Outline      // what the run's summary needs beside its output folder

	Finished  bool   // the run has finished before, with the same recipe and data
	Unchecked bool   // the finished run's recipe is only in its checkpoints, as workers leave it, so the pods must compare it
	Differs   string // how the recipe differs from the recipe of a finished run in Out
	Failure   string // why its Job has failed
}

// recipe parses the text that the pods get.
func (p Planned) recipe() (*recipe.Recipe, error) { return recipe.Parse(p.ID, []byte(p.Recipe), nil) }

// request returns q with what the order says of its runs and their pods. Its Datasets must be closed.
func (o *Order) request(q job.Request) job.Request {
	q.Purpose, q.Datasets, q.Set, q.Workers, q.Data, q.From = job.Submit, new(split.Opener), o.Set, o.Workers, o.Data, o.From
	q.Planned.Transport = o.Transport
	// The recipe is resolved for the pods' hardware, and not for this machine's. Their GPUs are assumed to have bf16.
	q.Target = func(*recipe.Recipe) (gpus, bf16 bool) { return o.GPUs > 0, true }
	return q
}

// Plan prepares the runs of an order as metrix train and metrix sweep do. q says where notes go, and whether this is a dry run.
func (o *Order) Plan(ctx context.Context, q job.Request) (all []Planned, err error) {
	q = o.request(q)
	defer q.Datasets.Close()
	// Runs that have begun keep their stored recipes. Those that o.Begun lacks are first read from the runs' folders, and added to it.
	withoutRecipe := o.withoutRecipes(o.Folders(ctx))
	o.learn(o.FindRecipes(ctx, withoutRecipe))
	// onOlderGPUs has each run's recipe as it would be on GPUs without bf16. It shows whether the precision can be left to the pods.
	onOlderGPUs, err := o.withoutBF16(ctx, q)
	if err != nil {
		return nil, err
	}
	err = o.eachRun(ctx, q, func(j *job.Job, r job.Run, row *Row) error {
		// The precision is left to the pods if the recipe's text can do without it.
		p, err := o.planRun(ctx, j, r, leavesPrecision(j, r.Recipe, onOlderGPUs[r.Out]))
		if o.GPUs > 0 && err == nil {
			for _, text := range o.gpuAdvice(j, r.Recipe) {
				q.Events.Noticef("%s", text)
			}
		}
		p.Row = row
		all = append(all, p)
		return err
	})
	return all, err
}

// isResized reports whether a batch follows batch.gpus, or has another size than its base, the size for which the learning rate was
// chosen. Limits such as batch norm then decide its shards, so idle GPUs are no mistake in the command.
func isResized(r *recipe.Recipe) bool {
	base := r.Optimizer.LRBatchSize
	size := r.Batch.Classes*r.Batch.Images + r.Semi.Unlabelled
	return r.Batch.GPUs > 0 || (base > 0 && size != base)
}

// gpuAdvice returns the advice for all GPUs of a run's pods. Any advice about idle GPUs comes last.
func (o *Order) gpuAdvice(j *job.Job, r *recipe.Recipe) []string {
	return j.GPUAdvice(r, func(workers int) int { return max(workers, o.Workers) * o.GPUs })
}

// planRun makes the Planned of own, one of the runs of the job j: it compares the run with its output folder, and estimates what its
// pods need. anyPrecision says that the recipe's text leaves the precision to the pods.
func (o *Order) planRun(ctx context.Context, j *job.Job, own job.Run, anyPrecision bool) (p Planned, err error) {
	r := *own.Recipe // a copy, since its number of workers is changed below
	p = Planned{
		ID: string(own.ID), Title: own.Title, Workers: r.Workers, Outline: j.Outline(),
		AnyPrecision: anyPrecision, AnyDecoder: j.LeavesDecoder && canLeaveDecoder(&r), OwnKeys: j.OwnKeys,
		Data: j.Data, Pretrained: r.Model.Pretrained, Out: o.folder(own.Out), Folder: own.Out, Twin: own.Out == rundir.Twin(j.Out),
	}
	// The estimates need the numbers of images and the training split. Unless the dataset can be read, they are what the recipe expects.
	counts, train, _ := dryrun.Expected(&r)         // empty if the numbers are unknown
	packed := bucket.Is(j.Data) && r.Data.Store > 0 // a guess at whether the dataset is a raw pack, in case it cannot be read
	switch {
	case j.Data == "" && r.Data.Synth.Classes == 0: // The recipe generates no images either.
		return p, fmt.Errorf("recipe %s names no dataset; give its URL with --data", r.Name)
	// A pod would have more GPUs than the batch has shards.
	case o.GPUs > r.Batch.Shards && !isResized(&r):
		gpuNotes := o.gpuAdvice(j, &r)
		return p, fmt.Errorf("%s. As it is, %s runs with --devices %d", gpuNotes[len(gpuNotes)-1], r.Name, r.Batch.Shards)
	case j.Images != nil: // The dataset could be read here.
		counts, train = dryrun.Describe(j.Data, j.Images, j.Split, &r)
		_, packed = j.Images.Packed()
		p.passNearDuplicates(ctx, j, o.GPUs)
		p.Pack, err = packBytes(ctx, j.Data)
	case j.Data != "": // It could not be read, and Fault says why.
		p.Unreadable = j.Fault.Error()
	}
	if err == nil {
		err = p.checkEarlierRun(ctx, j, &r)
	}
	loading := j.Loading() // the cost of the data loader
	loading.Packed = packed
	p.RawPack = packed
	if err == nil {
		p.Needs, err = dryrun.ForPod(r, counts, train, loading, o.GPUs)
	}
	if o.GPUs > 0 && !p.Twin {
		// Each pod counts as a node with one worker. amount converts the Kubernetes quantity of cores.
		layout := dryrun.Layout{Nodes: r.Workers, Workers: 1, GPUs: o.GPUs, Cores: parseQuantity(o.CPU), NCCL: j.Planned.UsesNCCL(), NATS: j.Planned.UsesNATS()}
		p.Nodes = j.Nodes(layout, loading)
		p.Time = j.Estimate(layout, loading)
	}
	r.Workers = 1 // the number of workers can change during training, but the pods' recipe text cannot
	p.Recipe = p.textOf(&r)
	return p, err
}

// passNearDuplicates hands the near-duplicates that the split has found here on to the pods, which would otherwise decode the images
// to find them. It sets NearDuplicates, unless that line is too long for an annotation. It sets TooMuchDecoding if the pods would
// refuse the images that are left for them to decode. gpus is the number of GPUs of a pod.
func (p *Planned) passNearDuplicates(ctx context.Context, j *job.Job, gpus int) {
	const mostBytes = 128 << 10 // All annotations of an object may have 256 KiB.
	if line := j.Split.NearDuplicates(); len(line) <= mostBytes {
		p.NearDuplicates = line
	}
	// A dry run has not searched for near-duplicates, so it cannot know the length of the line.
	if gpus == 0 || j.Split.BeforeGrouping {
		return
	}
	// Pods that get the line need to decode images only for the test.
	check := j.Split.CheckDecoding
	if p.NearDuplicates != "" {
		check = j.Split.CheckDecodingOfTest
	}
	if err := check(ctx, job.MostDecoded); err != nil {
		p.TooMuchDecoding = err.Error()
	}
}

// recallTimeout limits the wait for an output folder, which perhaps only the workers can reach.
const recallTimeout = 10 * time.Second

// checkEarlierRun compares the job with the run that its output folder has already, if any. It refuses another dataset, since the Job
// would train nothing or fail, except that an unfinished run continues without any added images. It also has the recipe of a finished
// run compared. The workers check the same, so a folder that is unreadable here is left to them.
func (p *Planned) checkEarlierRun(ctx context.Context, j *job.Job, r *recipe.Recipe) error {
	// Only a dataset that was read from an object store shows that this machine reaches one.
	reachesStore := j.Images != nil && bucket.Is(j.Data)
	if bucket.Is(p.Out) && !reachesStore {
		return nil
	}
	// Generated images follow from the recipe, so only the recipe is compared.
	if j.Data == "" {
		p.compareFinishedRun(ctx, j, r, finishedHash(p.Out) != "") // Only a finished run has a hash of its weights.
	}
	if j.Images == nil {
		return nil
	}
	boundedCtx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	// This first request only tests, within the timeout, whether the output folder can be reached.
	if _, err := rundir.FetchResult(boundedCtx, p.Out); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	q := j.Request
	q.Recipe = r
	earlier, err := q.Recall(ctx, p.Out) // the stored run's result, and how its data differs
	if err != nil {
		return err
	}
	finished := earlier.Result != nil
	if !earlier.Changes.None() {
		canContinue := !finished && earlier.Changes.OnlyAdded()
		if !canContinue {
			return earlier.Changes.Refusal(j.Data, p.Out, job.AnotherName)
		}
		j.Events.Noticef("since the run in %s began, %v; it cannot train on them.", p.Out, earlier.Changes)
		// The run leaves out the added images, so its summary cannot name the number of its images.
		p.Outline.All = "all"
	}
	p.compareFinishedRun(ctx, j, r, finished)
	if earlier.Note != "" {
		j.Events.Noticef("%s.", earlier.Note)
	}
	return nil
}

// compareFinishedRun checks whether the finished run in the output folder has the recipe r, and sets Finished, Unchecked and Differs.
// It does nothing unless finished is set.
func (p *Planned) compareFinishedRun(ctx context.Context, j *job.Job, r *recipe.Recipe, finished bool) {
	if !finished {
		return
	}
	local := p.Out // the output folder, or its copy on this machine
	if bucket.Is(p.Out) {
		local, _ = rundir.Fetch(ctx, p.Out) // on an error, no recipe is found
	}
	old, _ := rundir.Begun(local)
	p.Finished = true
	p.Unchecked = local == "" || old == nil
	if !p.Unchecked {
		p.Differs = p.changes(j, r, old)
		p.Finished = p.Differs == ""
	}
	if p.Finished {
		j.Events.Noticef("the run in %s has already finished, so nothing will be trained.", p.Out)
	}
}

// changes names the first three keys in which the recipe r differs from old, or returns "". It ignores the keys that the pods decide,
// and the location of the initial model if model.parent identifies it. For that it copies r's values into old.
func (p *Planned) changes(j *job.Job, r, old *recipe.Recipe) string {
	if old.Model.Parent != "" {
		old.Model.Pretrained = r.Model.Pretrained
	}
	if gpus, _ := j.Target(r); gpus {
		// Workers on GPUs replace the recipe's engine, and the stored recipe has their choice.
		old.Engine.Name = devices.UndoGPUChoice(old.Engine.Name, r.Engine.Name)
	}
	if p.AnyPrecision {
		old.Engine.Precision = r.Engine.Precision
	}
	if p.AnyDecoder {
		old.Data.Decoder = r.Data.Decoder
	}
	changes := r.Changes(old)
	if t := r.Eval.Threshold; t != 0 && t != old.Eval.Threshold { // the recipe's hash omits the threshold, and no pod would store it
		changes = append(changes, fmt.Sprintf("eval.threshold is %g instead of %g (metrix train with --resume stores it)", t, old.Eval.Threshold))
	}
	return strings.Join(changes[:min(3, len(changes))], ", ")
}

// packBytes returns the size of the images of a pack in an object store, or 0 if the dataset is not in an object store.
func packBytes(ctx context.Context, data string) (int64, error) {
	if !bucket.Is(data) {
		return 0, nil
	}
	f, err := bucket.Open(ctx, data)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	whole, wholeErr := f.Look(ctx, "images.pack")
	if !errors.Is(wholeErr, fs.ErrNotExist) { // The file was found, or the request has failed.
		return whole.Size, wholeErr
	}
	// A pack that was written in parts has no images.pack, and lists the parts' sizes in pack.json.
	var inParts struct{ Parts []int64 }
	about, err := f.ReadSmall(ctx, "pack.json")
	if err != nil || json.Unmarshal(about, &inParts) != nil || inParts.Parts == nil {
		return 0, wholeErr
	}
	size := int64(0)
	for _, bytes := range inParts.Parts {
		size += bytes
	}
	return size, nil
}

// visit is a callback that takes a run with its job, and its row if it belongs to a sweep.
type visit func(*job.Job, job.Run, *Row) error

// eachRun prepares what is to be trained, with the folders that metrix train and metrix sweep would write. It calls use for each run,
// which includes the twin of a recipe that has one.
func (o *Order) eachRun(ctx context.Context, q job.Request, use visit) error {
	if o.Sweeps() {
		return o.eachOfSweep(ctx, q, use)
	}
	for _, path := range o.Paths {
		q.File = path
		own, err := o.asBegun(ctx, q) // q, with the stored recipe of a run that has begun
		if err != nil {
			return err
		}
		j, err := job.Prepare(ctx, own)
		if err != nil {
			return err
		}
		runs, err := j.Runs()
		for i := 0; i < len(runs) && err == nil; i++ {
			err = use(j, runs[i], nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachOfSweep is eachRun for a sweep, which has a run for each row and seed.
func (o *Order) eachOfSweep(ctx context.Context, q job.Request, use visit) error {
	if o.From != "" {
		return errors.New("--from does not go with --seeds, --grid or a table such as paper/sop; use --set model.pretrained=URL")
	}
	grid := o.grid(q)
	rows, err := grid.Rows(ctx, o.Paths, nil)
	if err != nil {
		return err
	}
	// These are warnings that rows differ in more than the user has varied.
	for _, text := range report.Confounds(rows) {
		q.Events.Noticef("%s.", text)
	}
	for _, row := range rows {
		for _, r := range row.Runs {
			j, err := grid.Prepare(ctx, row, r)
			if err != nil {
				return err
			}
			own := job.Run{ID: run.ID(r.Out), Recipe: r.Recipe, Out: r.Out, Title: fmt.Sprintf("%s, seed %d", row.Name, r.Seed)}
			if err := use(j, own, rowOf(j, row, r.Seed)); err != nil {
				return err
			}
		}
	}
	return nil
}
