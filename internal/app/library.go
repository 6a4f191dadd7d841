package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/workerprocess"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// Library is metrix train for a Go program, with one worker in its own process. Its fields are those of app.TrainOptions.
type Library struct {
	Recipe, Data, Out, From string
	Set                     []string
	Resume                  bool
	Log                     io.Writer
}

// Train runs all stages. When ctx ends, it writes a checkpoint and returns the error of ctx.
func (l Library) Train(ctx context.Context) (*rundir.Result, error) {
	switch {
	case l.Out == "":
		return nil, errors.New("the output folder Out is not set")
	case l.Recipe == "" && !isImages(l.Data):
		return nil, fmt.Errorf("without a Recipe, Data must be a folder, a table or a pack of images, and %q is none", l.Data)
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	o := trainOptions{from: l.From, runner: runner{out: l.Out, resume: l.Resume, inProcess: true}}
	o.set, o.workers, o.Timeout, o.CheckpointEvery = slices.Clone(l.Set), 1, launch.Timeout, launch.CheckpointEvery
	if l.Recipe != "" {
		o.data = l.Data
	}
	cmd := new(cobra.Command)
	cmd.SetContext(context.WithoutCancel(ctx))
	cmd.SetOut(cmp.Or(l.Log, io.Discard))
	cmd.SetErr(cmd.OutOrStdout())
	stoppable, cancel := context.WithCancel(ctx) // whose Done is never nil
	defer cancel()
	if err := o.train(cmd.Context(), stoppable.Done(), cmd, cmp.Or(l.Recipe, l.Data)); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return rundir.FetchResult(cmd.Context(), l.Out)
}

// trainHere is launch.Run.Train with one worker in this process.
func (o *runner) trainHere(ctx context.Context, stop <-chan struct{}, t *trial) (*rundir.Result, error) {
	cluster, err := rundir.ReadCluster(o.out)
	if err != nil {
		return nil, err
	}
	log, err := rundir.OpenLog(t.Out, "worker-0")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if err := errors.Join(rundir.WriteRecipe(t.Out, t.Recipe), o.stored.Push(ctx)); err != nil {
		return nil, err
	}
	p := workerprocess.Process{
		NATS: cluster.NATS, Group: cluster.Group, WaitForGroup: time.Minute, Timeout: t.Timeout, CheckpointEvery: t.CheckpointEvery,
		Run: string(t.ID), Recipe: t.Recipe, MinWorkers: 1, Data: t.Data, Out: o.stored.Address(t.Out), Cache: bucket.CacheBytes >> 30, Device: engines.RankDevice, Weight: 1,
	}
	if err := errors.Join(p.WorkInside(ctx, stop, slog.New(slog.NewTextHandler(log, nil))), o.stored.Pull(ctx)); err != nil {
		return nil, err
	}
	return rundir.ReadResult(t.Out)
}
