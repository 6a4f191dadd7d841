package kube

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/job/sweep"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// Planned is a run whose recipe has been completed for its data.
type Planned struct {
	ID, Title, Recipe     string
	Data, Pretrained, Out string
	Workers               int
	Unreadable            string // why the data could not be read, so that the recipe is not fitted to it
	Needs                 dryrun.Pod
	Pack                  int64 // bytes of the images, if they are in an object store
	Outline               job.Outline
	Finished              bool // the run has finished before, on the same data
}

// Plan prepares the runs of an order as metrix train and metrix sweep do. Of q, only Fetching and Say are used.
func (o *Order) Plan(ctx context.Context, q job.Request) (all []Planned, err error) {
	q.Purpose, q.Datasets, q.Set, q.Workers, q.Data, q.From = job.Submit, new(split.Opener), o.Set, o.Workers, o.Data, o.From
	defer q.Datasets.Close()
	q.Target = func(*recipe.Recipe) (gpus, bf16 bool) { return o.GPUs > 0, true }
	err = eachRun(ctx, sweep.Grid{Request: q, Seeds: o.Seeds, Values: o.Grid}, o.Paths, func(j *job.Job, r job.Run) error {
		p, err := o.plan(ctx, j, r)
		for _, text := range r.Recipe.GPUAdvice(max(1, o.GPUs*p.Workers)) {
			if o.GPUs > 0 {
				q.Say("Note: %s", text)
			}
		}
		all = append(all, p)
		return err
	})
	return all, err
}

func (o *Order) plan(ctx context.Context, j *job.Job, own job.Run) (p Planned, err error) {
	r := *own.Recipe
	p = Planned{
		ID: string(own.ID), Title: own.Title, Workers: r.Workers, Outline: j.Outline(),
		Data: j.Data, Pretrained: r.Model.Pretrained, Out: strings.TrimSuffix(o.Out, "/") + "/" + own.Out,
	}
	data, train, _ := dryrun.Expected(&r) // or none
	packed := bucket.Is(j.Data)
	switch {
	case j.Data == "" && r.Data.Synth.Classes == 0:
		return p, fmt.Errorf("recipe %s names no dataset; give its URL with --data", r.Name)
	case o.GPUs > r.Batch.Shards:
		return p, fmt.Errorf("each GPU needs a shard of the batch, and %s has %d: give --devices %[2]d, or --set batch.shards=%d", r.Name, r.Batch.Shards, o.GPUs)
	case j.Images != nil:
		data, train = dryrun.Describe(j.Data, j.Images, j.Split, &r)
		_, packed = j.Images.Packed()
		p.Pack, err = packBytes(ctx, j.Data)
	case j.Data != "":
		p.Unreadable = j.Fault.Error()
	}
	if err == nil {
		err = p.recall(ctx, j, &r)
	}
	if err == nil {
		p.Needs, err = dryrun.ForPod(r, data, train, packed, o.GPUs)
	}
	r.Workers = 1 // their number can change during training, the text in the pods cannot
	p.Recipe = string(r.Canonical())
	return p, err
}

// recallTimeout limits the wait for an output folder, which perhaps only the workers can reach.
const recallTimeout = 10 * time.Second

// recall refuses other data than that of the run in the output folder, whose Job would train nothing or fail. An unfinished run goes on
// without the images that were added. The workers check the same, so a folder that cannot be read from here is left to them.
func (p *Planned) recall(ctx context.Context, j *job.Job, r *recipe.Recipe) error {
	if j.Images == nil || bucket.Is(p.Out) && !bucket.Is(j.Data) { // nothing shows that this machine reaches the object store
		return nil
	}
	reaching, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	if _, err := rundir.FetchResult(reaching, p.Out); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	q := j.Request
	q.Recipe = r
	earlier, err := q.Recall(ctx, p.Out)
	switch {
	case err != nil:
		return err
	case earlier.Changes.None():
	case earlier.Result == nil && earlier.Changes.OnlyAdded():
		j.Say("Note: since the run in %s began, %v; it cannot train on them.", p.Out, earlier.Changes)
		p.Outline.All = "all"
	default:
		return earlier.Changes.Refusal(j.Data, p.Out, job.AnotherName)
	}
	p.Finished = earlier.Result != nil
	if p.Finished {
		j.Say("Note: the run in %s has already finished, so its Job will train nothing.", p.Out)
	}
	if earlier.Note != "" {
		j.Say("Note: %s.", earlier.Note)
	}
	return nil
}

func packBytes(ctx context.Context, data string) (int64, error) {
	if !bucket.Is(data) {
		return 0, nil
	}
	f, err := bucket.Open(ctx, data)
	if err != nil {
		return 0, err
	}
	o, err := f.Look(ctx, "images.pack")
	return o.Size, errors.Join(err, f.Close())
}

// eachRun prepares what is to be trained, with the folders that metrix train and metrix sweep would write.
func eachRun(ctx context.Context, o sweep.Grid, paths []string, use func(*job.Job, job.Run) error) error {
	if o.Seeds > 0 || len(o.Values) > 0 {
		if o.From != "" {
			return errors.New("--from does not go with --seeds or --grid; use --set model.pretrained=URL")
		}
		o.Seeds = max(1, o.Seeds)
		rows, err := o.Rows(ctx, paths, nil)
		for _, row := range rows {
			for _, r := range row.Runs {
				j, err := o.Prepare(ctx, row, r)
				if err == nil {
					err = use(j, job.Run{ID: run.ID(r.Out), Recipe: r.Recipe, Out: r.Out, Title: fmt.Sprintf("%s, seed %d", row.Name, r.Seed)})
				}
				if err != nil {
					return err
				}
			}
		}
		return err
	}
	for _, o.File = range paths {
		j, err := job.Prepare(ctx, o.Request)
		if err != nil {
			return err
		}
		runs, err := j.Runs()
		for i := 0; i < len(runs) && err == nil; i++ {
			err = use(j, runs[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
