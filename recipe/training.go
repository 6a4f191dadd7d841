package recipe

import "github.com/metrixml/metrix/optim"

// Optimizer is the update rule, and the clipping of gradients before it.
type Optimizer struct {
	Name         string    // update rule
	LR           float64   // highest learning rate of the schedule
	WeightDecay  float64   // weight decay; not applied to biases and norms
	Momentum     float64   // momentum of sgd
	Betas        []float64 // decay rates of the two moments of adam and adamw
	Eps          float64   // epsilon of adam and adamw
	TrunkLRScale float64   // factor between the learning rate of the trunk and that of the embedding layer
	LayerDecay   float64   // factor between the learning rate of a block of the trunk and that of the next one; for fine-tuning, such as 0.75
	ProxyLRScale float64   // factor between the learning rate of proxies and that of the network; the default is 1, but for proxy_anchor 100 where optimizer.lr is set and otherwise 10
	ClipValue    float64   // each gradient value is clipped to [-clip_value, clip_value]; 0 does not clip
	ClipNorm     float64   // the whole gradient is scaled down to at most this L2 norm; 0 does not scale
	Average      float64   // if not 0, what is evaluated and saved is an exponential average of the weights over about 1 / (1 - average) steps, such as 0.999
}

// Schedule is the learning rate schedule. Epochs count from the start of the run.
type Schedule struct {
	Name           string  // shape of the schedule
	WarmupEpochs   float64 // epochs in which the learning rate rises linearly at the start
	EveryEpochs    int     // for step: number of epochs after which the learning rate is multiplied by schedule.factor
	Factor         float64 // for step: factor of the learning rate
	HeadOnlyEpochs float64 // number of first epochs that train only the embedding layer and the proxies
	MinLR          float64 // for cosine: final learning rate
}

// Train says how long a run trains, and when it evaluates and writes checkpoints.
type Train struct {
	Epochs               int   // number of epochs
	Steps                int64 // number of steps; if not 0, it is used instead of train.epochs
	EvalEveryEpochs      int   // epochs between evaluations; 0 evaluates only at the end
	EvalEverySteps       int64 // steps between additional evaluations; 0 makes none
	CheckpointEverySteps int64 // steps between checkpoints; 0 writes them only with evaluations and at the end
	Patience             int   // the run ends after so many evaluations in a row without a higher Recall@1; 0 goes through all steps
	Keep                 int   // number of checkpoints to keep
	// how workers send gradients to each other: "short" rounds them, which takes about half as many bytes; the result
	// differs from that of "exact", but still does not depend on the number of workers
	Wire string
}

// Eval says what an evaluation measures.
type Eval struct {
	Recall    []int   // the values of K for Recall@K, in ascending order
	Threshold float64 // similarity below which search and serve answer "unknown"; 0 lets validation calibrate it
	Geometry  string  // whether to measure alignment, uniformity and utilisation as well, which also embeds the training images
	Queries   int     // evaluations before the last take a fixed random sample of at most so many queries, on which the best one is chosen; 0 takes 10 000 of a test set with more than 65 536, and all of a smaller one
}

func (o *Optimizer) fields() []field {
	return []field{
		choice("name", &o.Name, optim.Names()...).initially("adamw"),
		positiveField("lr", &o.LR, 1000).initially(1e-3),
		numberField("weight_decay", &o.WeightDecay, 0, 1000).initially(1e-4),
		belowOneField("momentum", &o.Momentum).initially(0.9),
		{key: "betas", value: &o.Betas, valid: "2 numbers, each at least 0 and below 1", schema: listOfNumbers(2, 0, 1), ok: validBetas(&o.Betas), initial: []float64{0.9, 0.999}},
		positiveField("eps", &o.Eps, 1).initially(1e-8),
		numberField("trunk_lr_scale", &o.TrunkLRScale, 0, 1e6).addedWith("1").initially(1),
		positiveField("layer_decay", &o.LayerDecay, 1).addedWith("1").initially(1),
		positiveField("proxy_lr_scale", &o.ProxyLRScale, 1e6).initially(100),
		numberField("clip_value", &o.ClipValue, 0, 1e30).initially(10),
		numberField("clip_norm", &o.ClipNorm, 0, 1e30),
		belowOneField("average", &o.Average).addedWith("0"),
	}
}

func (s *Schedule) fields() []field {
	return []field{
		choice("name", &s.Name, "constant", "step", "cosine"),
		numberField("warmup_epochs", &s.WarmupEpochs, 0, maxEpochs),
		intField("every_epochs", &s.EveryEpochs, 1, maxEpochs).initially(10),
		positiveField("factor", &s.Factor, 10).initially(0.25),
		numberField("head_only_epochs", &s.HeadOnlyEpochs, 0, maxEpochs),
		numberField("min_lr", &s.MinLR, 0, 1000),
	}
}

func (t *Train) fields() []field {
	return []field{
		intField("epochs", &t.Epochs, 1, maxEpochs).initially(60),
		intField("steps", &t.Steps, 0, maxCount),
		intField("eval_every_epochs", &t.EvalEveryEpochs, 0, maxEpochs).initially(1),
		intField("eval_every_steps", &t.EvalEverySteps, 0, maxCount),
		intField("checkpoint_every_steps", &t.CheckpointEverySteps, 0, maxCount),
		intField("patience", &t.Patience, 0, maxEpochs).addedWith("0"),
		intField("keep", &t.Keep, 1, 1000).initially(3),
		choice("wire", &t.Wire, "exact", "short").addedWith("exact"),
	}
}

func (e *Eval) fields() []field {
	return []field{{
		key: "recall", value: &e.Recall, ok: validRecall(&e.Recall),
		schema: schema{"items": schema{"type": "integer", "minimum": 1, "maximum": 1_000_000}, "minItems": 1, "maxItems": 16},
		valid:  "1 to 16 whole numbers from 1 to 1000000 in ascending order, such as [1, 10, 100]", initial: []int{1, 10, 100, 1000},
	}, choice("geometry", &e.Geometry, "no", "yes").outsideRun(), numberField("threshold", &e.Threshold, -1, 1).addedWith("0").outsideRun(), e.queriesField()}
}
