package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// Library is metrix train for a Go program, with one worker in its own process. Its fields are those of app.TrainOptions.
type Library struct {
	Recipe, Data, Out, From string
	Set                     []string
	Resume                  bool
	Log                     io.Writer
}

// Train runs all stages. When ctx ends, it writes a checkpoint and returns the error of ctx.
func (l Library) Train(ctx context.Context) (*scoring.Result, error) {
	switch {
	case l.Out == "":
		return nil, errors.New("the output folder Out is not set")
	case l.Recipe == "" && !job.IsImages(l.Data):
		return nil, fmt.Errorf("without a Recipe, Data must be a folder, a table or a pack of images, and %q is none", l.Data)
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	o := trainOptions{Request: job.Request{File: l.Recipe, Data: l.Data, Set: l.Set, Workers: 1, From: l.From, Out: l.Out, Resume: l.Resume}}
	o.InProcess, o.Timeout, o.CheckpointEvery = true, launch.Timeout, launch.CheckpointEvery
	o.TrainsHere = true
	tasks, _ := rendezvous.Detect(os.Getenv, 0) // The library trains alone, so invalid ranks do not matter.
	o.InCluster = tasks.InCluster()
	if l.Recipe == "" {
		o.File, o.Data = l.Data, ""
	}
	stoppable, cancel := context.WithCancel(ctx) // Unlike that of ctx, its Done channel is never nil.
	defer cancel()
	view := logPrinter(cmp.Or(l.Log, io.Discard))
	view.notes = new(rundir.Notes)
	if err := o.train(context.WithoutCancel(ctx), stoppable.Done(), nil, view); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return rundir.FetchResult(context.WithoutCancel(ctx), l.Out)
}
