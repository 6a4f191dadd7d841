package job

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/internal/train/pace"
	"github.com/metrixml/metrix/model"
)

// Duration returns the expected time of a new run, or nil if there is no estimate, as for the CPUs of several machines.
// An estimate for this machine's CPU takes a few seconds to measure. It needs the images, and a run that could start here.
func (j *Job) Duration(ctx context.Context, on Machine) *dryrun.Duration {
	return j.duration(ctx, on, j.measureEngine)
}

// duration implements Duration. On a CPU, findPace sets the Pace of the Speed that it gets: the network's times for an image and for a step.
func (j *Job) duration(ctx context.Context, on Machine, findPace func(*dryrun.Speed, *model.Network) error) *dryrun.Duration {
	r := j.Recipe
	if j.Resume || on.Tasks {
		return nil
	}
	if gpus, _ := j.Target(r); gpus {
		return j.Estimate(j.layout(on.Devices.GPUs()), j.TimedLoading(ctx)).Duration()
	}
	// This machine's CPU is timed only for a run that could train on it alone.
	couldStart := j.Images != nil && j.Fault == nil
	isOnThisCPU := j.Planned.Tasks <= 1 && !engine.Has(r.Engine.Name, engine.GPU)
	if !couldStart || !isOnThisCPU {
		return nil
	}
	if warnings := j.Needs.OutOfMemory(1, machineBytes()); warnings != nil { // Not even one worker fits into the memory.
		return nil
	}
	network, err := r.NewNetwork()
	if err != nil {
		return nil
	}
	speed := dryrun.Speed{Cores: cmp.Or(on.Cores, processors.Cores())}
	if r.Engine.Threads > 0 {
		speed.Cores = min(speed.Cores, r.Engine.Threads*j.workersOfAllTasks())
	}
	loadingErr := j.measureLoading(ctx, &speed, network)
	paceErr := findPace(&speed, network)
	if loadingErr != nil || paceErr != nil { // the run itself reports the error
		return nil
	}
	return j.Needs.OnCPU(r, network, speed)
}

// measureLoading times the loading of a few images, and sets speed.Decoded, the time for an evaluation's image, and speed.Loaded, that
// for a training image. A run on cached features needs only the first.
func (j *Job) measureLoading(ctx context.Context, speed *dryrun.Speed, network *model.Network) error {
	train, transform := split.Trained(j.Images, j.Split, j.Recipe), j.Recipe.Data.Transform()
	var err error
	speed.Decoded, err = decodingSeconds(train, transform, network.Input.Size())
	if err != nil || j.Recipe.KeepsFeatures() {
		return err
	}
	loaded, err := loader.Cost(ctx, train, transform)
	speed.Loaded = loaded.Seconds()
	return err
}

// decodingSeconds returns the mean time to load an image for evaluation. size is the number of values in the model's input.
func decodingSeconds(s *dataset.Split, transform *dataset.Transform, size int) (float64, error) {
	sample, pixels := min(8, len(s.Images)), make([]float32, size)
	begin := time.Now()
	for k := range sample {
		if err := s.Eval(pixels, k*len(s.Images)/sample, transform); err != nil {
			return 0, err
		}
	}
	return time.Since(begin).Seconds() / float64(sample), nil
}

// measureEngine times the network on the recipe's engine, and sets speed.Pace. It also keeps the time to embed an image in
// j.embedSeconds, for FineTuning.
func (j *Job) measureEngine(speed *dryrun.Speed, network *model.Network) (err error) {
	r := j.Recipe
	probe := pace.Probe{Network: network, Threads: speed.Cores, Rows: j.Needs.ProbeRows(r, network), Shards: r.Batch.Shards}
	switch {
	case r.KeepsFeatures():
		probe.Mode = engine.Eval
	case r.Model.BatchNorm == "frozen":
		probe.Mode = engine.Frozen
	}
	// rate gives each parameter's factor of the learning rate, and may be nil. The probe freezes those with 0, as the run will.
	rate, err := r.NewRate()
	if err != nil {
		return err
	}
	if rate != nil {
		probe.Network = network.Freeze(func(p model.Param) bool { return rate(p) == 0 })
	}
	if probe.Engine, _, err = devices.Open(r, "", devices.RankDevice, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	defer debug.FreeOSMemory() // the workers need the probe's memory
	speed.Pace, err = probe.Measure()
	if err == nil {
		j.embedSeconds = speed.Embedded
	}
	return errors.Join(err, devices.Close(probe.Engine))
}

// FineTuning returns the expected time of `metrix train DATA --from OUT` after this job on cached features, or nil. It follows from
// the pace at which this job's backbone embeds images.
func (j *Job) FineTuning(ctx context.Context, out string) *dryrun.Duration {
	next, err := Prepare(ctx, Request{Purpose: DryRun, File: j.Data, From: out, Datasets: j.Datasets})
	if err != nil {
		return nil
	}
	defer next.Close(ctx) //nolint:errcheck // a dry run has written nothing
	return next.duration(ctx, Machine{}, func(speed *dryrun.Speed, _ *model.Network) error {
		err := j.measureEmbedding(speed)
		speed.Pace = pace.Pace{Embedded: j.embedSeconds, Trained: trainedPerEmbedded * j.embedSeconds}
		return err
	})
}

// trainedPerEmbedded is the ratio of an image's time in a training step to its time in an evaluation, as measured for DINOv2-S on oneDNN.
const trainedPerEmbedded = 3.1

// measureEmbedding sets j.embedSeconds by timing the backbone's forward pass, unless Duration has done so.
func (j *Job) measureEmbedding(speed *dryrun.Speed) error {
	if j.embedSeconds > 0 {
		return nil
	}
	network, err := j.Recipe.NewNetwork()
	if err != nil {
		return err
	}
	return j.measureEngine(speed, network)
}
