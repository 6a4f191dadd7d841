package method

import (
	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// StepConfig translates a recipe into the configuration of its training steps. batches draws from the training split, train.
// The fields are documented in step.Config.
func StepConfig(cfg Config, train *dataset.Split, batches *sampler.Sampler) (step.Config, error) {
	r := cfg.Recipe
	c := step.Config{
		Seed:    r.Seed,
		Engine:  cfg.Engine,
		Threads: cfg.Threads,
		Scratch: cfg.Scratch,

		// These two fields say when batch norms update their running statistics. They freeze no weights.
		Frozen:       r.Model.BatchNorm == "frozen",
		HeadOnlyLive: r.Schedule.HeadOnlyStatistics == "batch",

		Rows:          batches.Rows(),
		Shards:        r.Batch.Shards,
		GradientCache: r.Batch.GradientCache == "on",

		Classes:        len(train.Classes),
		SampledClasses: r.SampledClasses(len(train.Classes)),
		LossShards:     r.Loss.Shards,
		ProxyStd:       r.Loss.ProxyStd,
		Mix:            mixupOfSteps(r),
		Memory:         step.Memory{Size: r.Memory.Size, Start: run.Step(r.Memory.StartStep), StartsEmpty: r.Memory.Start == "empty"},
		Orthogonal:     r.Semi.Orthogonal == "yes",

		Optimizer: optim.Config{
			Name:     r.Optimizer.Name,
			Momentum: r.Optimizer.Momentum,
			Betas:    [2]float64(r.Optimizer.Betas),
			Eps:      r.Optimizer.Eps,
			Threads:  cfg.Threads,
		},
		Decay:         r.Optimizer.WeightDecay,
		ProxyRate:     r.Optimizer.ProxyLRScale,
		ClipValue:     r.Optimizer.ClipValue,
		ClipNorm:      r.Optimizer.ClipNorm,
		Average:       r.Optimizer.Average,
		AverageWarmup: !r.Searches(),
		Schedule:      r.NewSchedule(),
		PerEpoch:      batches.StepsPerEpoch(),

		// The wire format says how gradients are compressed when workers exchange them.
		Short:  r.Train.Wire == "short",
		Scaled: r.Train.Wire == "byte",
	}
	if r.Semi.Unlabelled > 0 {
		c.Semi = &step.Semi{Config: r.Semi.Config(), Weight: r.Semi.Weight}
	}
	if err := setLoss(&c, r, train); err != nil {
		return c, err
	}
	err := setNetworkAndRates(&c, r)
	return c, err
}

// mixupOfSteps translates the recipe's settings for mixup.
func mixupOfSteps(r *recipe.Recipe) step.Mix {
	mix := step.Mix{
		MixConfig:    r.Mix.Config(),
		WithinShards: r.Mix.Partners == "shard",
		FetchImages:  r.Mix.Images == "fetch",
	}
	if r.Mix.Wire == "bfloat16" {
		mix.Wire = allreduce.BFloat16
	}
	return mix
}

// setNetworkAndRates sets the network that the steps train, and the learning rates of its parameters relative to the schedule's.
func setNetworkAndRates(c *step.Config, r *recipe.Recipe) (err error) {
	// Steps on cached features train only the head, with one learning rate.
	if r.KeepsFeatures() {
		c.Network, err = r.NewHead()
		return err
	}
	c.Network, err = r.NewNetwork()
	if err != nil {
		return err
	}
	// Undrawn saves the time of drawing random weights that the initial model will replace.
	c.Network = trained.Undrawn(r, c.Network)
	c.Rate, err = r.NewRate()
	return err
}
