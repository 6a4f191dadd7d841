package method

import (
	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// StepConfig translates a recipe into the configuration of its training steps. train is the training split, and s draws
// the batches from it. The recipe's keys explain the fields.
func StepConfig(cfg Config, train *dataset.Split, s *sampler.Sampler) (c step.Config, err error) {
	r := cfg.Recipe
	o := r.Optimizer
	c = step.Config{
		Seed: r.Seed, Engine: cfg.Engine, Threads: cfg.Threads,
		Frozen: r.Model.BatchNorm == "frozen", HeadOnlyLive: r.Schedule.HeadOnlyStatistics == "batch",
		Rows: s.Rows(), Shards: r.Batch.Shards, GradientCache: r.Batch.GradientCache == "on", Scratch: cfg.Scratch,
		Classes: len(train.Classes), SampledClasses: r.SampledClasses(len(train.Classes)), LossShards: r.Loss.Shards, ProxyStd: r.Loss.ProxyStd,
		Mix:        step.Mix{MixConfig: r.Mix.Config(), WithinShards: r.Mix.Partners == "shard", FetchImages: r.Mix.Images == "fetch"},
		Memory:     step.Memory{Size: r.Memory.Size, Start: run.Step(r.Memory.StartStep), StartsEmpty: r.Memory.Start == "empty"},
		Orthogonal: r.Semi.Orthogonal == "yes",
		Optimizer:  optim.Config{Name: o.Name, Momentum: o.Momentum, Betas: [2]float64(o.Betas), Eps: o.Eps, Threads: cfg.Threads},
		Decay:      o.WeightDecay, ProxyRate: o.ProxyLRScale, ClipValue: o.ClipValue, ClipNorm: o.ClipNorm, Average: o.Average,
		Short: r.Train.Wire == "short", Scaled: r.Train.Wire == "byte",
		Schedule: r.NewSchedule(), PerEpoch: s.StepsPerEpoch(),
	}
	c.AverageWarmup = !r.Searches()
	if r.Mix.Wire == "bfloat16" {
		c.Mix.Wire = allreduce.BFloat16
	}
	if r.Semi.Unlabelled > 0 {
		c.Semi = &step.Semi{Config: r.Semi.Config(), Weight: r.Semi.Weight}
	}
	if err := setLoss(&c, r, train); err != nil {
		return c, err
	}
	// Steps on cached features train only the head, with one learning rate.
	if r.KeepsFeatures() {
		c.Network, err = r.NewHead()
		return c, err
	}
	if c.Network, err = r.NewNetwork(); err != nil {
		return c, err
	}
	// Undrawn saves the time of drawing random weights that the initial model will replace.
	c.Network = trained.Undrawn(r, c.Network)
	c.Rate, err = r.NewRate() // each parameter's learning rate, as a multiple of the schedule's
	return c, err
}
