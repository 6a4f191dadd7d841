package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/recipe"
)

// launched trains alone, or as one task of the job that the environment or --tasks describes.
func (o *trainOptions) launched(cmd *cobra.Command, arg string) error {
	job, err := rendezvous.Detect(os.Getenv, o.tasks)
	if job.Terminal && o.tasks == 0 && (o.out == "" || rendezvous.InShell()) {
		job, err = rendezvous.Detect(os.Getenv, 1)
	}
	if err != nil {
		return cli.Usage(err)
	}
	if o.InJob = job.Launcher != "" || job.Requeues; o.InJob && !o.dryRun {
		o.GPUs, o.GPUsPerWorker = job.Found(engines.Visible()), o.devices.GPUs()
	}
	o.Cores = job.Cores(runtime.GOMAXPROCS(0))
	o.requeues = job.Requeues && o.out != ""
	switch {
	case job.Idle > 0:
		warn(cmd, fmt.Sprintf("Note: the job has %d nodes, but only this one trains; start the command with srun to use all.", job.Idle+1))
	case o.dryRun && job.Rank > 0:
		return nil
	case o.dryRun:
	case job.Size > 1, job.Launcher != "" && o.out != "" && !bucket.Is(o.out) && o.nats == "" && o.workersOf(job) > max(1, o.workers):
		return o.asTask(cmd, arg, job)
	}
	return o.train(cmd.Context(), nil, cmd, arg)
}

// asTask takes part in a job of several tasks.
func (o *trainOptions) asTask(cmd *cobra.Command, arg string, job rendezvous.Job) error {
	switch {
	case o.out == "" || bucket.Is(o.out):
		return cli.Usage(fmt.Errorf("the %d tasks of this job find each other in their output folder: give --out a folder on a file system that they share, or train alone with --tasks 1", job.Size))
	case o.nats != "":
		return cli.Usage(errors.New("the tasks of a job start their own NATS server: leave out --nats, or use metrix worker with yours"))
	}
	task := &launch.Task{Settings: o.Settings, Job: job, Out: o.out, Address: o.address, Workers: o.workersOf(job), Note: func(text string) { warn(cmd, text) }}
	if o.devices != 0 {
		task.Devices = o.devices.String()
	}
	o.workers = 0 // they are not the recipe's
	task.Lead = func(ctx context.Context, stop <-chan struct{}, c *launch.Cluster) error {
		own := o.clone()
		own.cluster = c
		return own.train(ctx, stop, cmd, arg)
	}
	task.Prepare = func(ctx context.Context, r *recipe.Recipe) (string, error) { return o.clone().agree(ctx, arg, r) }
	ctx, stop, release := cli.Interrupts(cmd.Context())
	defer release()
	return task.Do(ctx, stop)
}

// workersOf is the number of workers of a task: one for each of its GPUs, unless flags say otherwise.
func (o *trainOptions) workersOf(job rendezvous.Job) int {
	if o.workers > 0 || o.devices != 0 {
		return max(1, o.workers)
	}
	return job.Devices(engines.Visible())
}

// clone is for who reads the recipe, which changes the options.
func (o trainOptions) clone() *trainOptions {
	o.set = slices.Clone(o.set)
	return &o
}

// agree makes sure that this task was given the recipe that the leading task has completed, and finds its images.
func (o *trainOptions) agree(ctx context.Context, arg string, leaders *recipe.Recipe) (data string, err error) {
	o.resume = true // so nothing is fetched or counted again
	path, err := o.takeImages(arg)
	if err != nil {
		return "", cli.Usage(err)
	}
	r, err := recipe.LoadFor(leaders, path, o.set...)
	if err != nil {
		return "", cli.Usage(err)
	}
	o.asBegun(r, leaders, path)
	if changes := r.Changes(leaders); len(changes) > 0 {
		return "", cli.Usage(fmt.Errorf("the recipe of this task differs from the leader's: %s; give all tasks the same recipe and settings",
			strings.Join(changes[:min(3, len(changes))], ", ")))
	}
	return trainset.Find(ctx, o.data, r, (&printer{out: io.Discard}).line)
}

// asBegun completes a recipe with what the run has that it continues.
func (o *trainOptions) asBegun(r, old *recipe.Recipe, path string) {
	runspec.AsBegun(r, old, path, o.set)
	if o.scales(path) && old.Batch.Micro <= r.Batch.Micro { // its batches may be smaller than the recipe says
		r.Batch = old.Batch
	}
}
