package method

import (
	"log/slog"
	"sync/atomic"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/eval/ranking"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// Config is all that a method is given.
type Config struct {
	Run    run.ID
	Recipe *recipe.Recipe
	Data   *dataset.Set
	Plan   *split.Plan // the plan from which Data was made; nil if there is no test stage. A method may replace it

	Engine  engine.Engine
	Threads int
	Scratch string // a folder for the gradient cache
	Cache   FeatureCache

	Log         *slog.Logger
	Monitor     Monitor
	Loaded      *atomic.Int64 // counts the images that are loaded for steps
	Checkpoints Checkpoints
}

// FeatureCache says where cached features are stored, and what decides their bits beside the model, the images and the engine.
type FeatureCache struct {
	Folder   string // folder of the cache; empty for none
	InOutput string // the folder of featurecache.Saved; empty for none
	// Corrections names the fixes to the dataset's reader and to the engine that have changed these features.
	Corrections func() []string
	// a fingerprint of how this program's floating-point functions round on this processor
	Arithmetic string
	// the version of the program's numerics
	Numerics int
}

// Training is the model that a method trains, with its optimizer and its batches.
type Training struct {
	Config
	Network *model.Network // the network that Steps trains: only the head, if features are cached
	Loss    metrix.Form
	Steps   *step.Trainer
	Train   *dataset.Split // the split that batches are drawn from
	Sampler *sampler.Sampler
	Batches *loader.Source
	Total   run.Step // steps of the run

	// EvaluatesBeforeLast is set by a method whose last step replaces the head, so that model selection compares the two.
	EvaluatesBeforeLast bool
	// Evaluated says which kind of images the evaluations of the run are of, such as scoring.OnValidation.
	Evaluated string
	// EvaluatesPlan says that the evaluations are of the folds of Plan, and not of Data.Test.
	EvaluatesPlan bool
	// FromEarlierHead is set by the caller that loads the initial model, if it takes that model's head from before the earlier run's refit.
	FromEarlierHead bool

	backbone *frozenBackbone // nil unless features are cached
	pixels   []float32       // buffer for the images that are embedded at a time
	ranker   ranking.Ranker
}

// NewTraining builds what a recipe trains. adjust, which may be nil, changes the configuration of its steps. The caller calls
// Initialize, and in the end closes Steps.
func NewTraining(cfg Config, adjust func(*step.Config)) (t *Training, err error) {
	r := cfg.Recipe
	t = &Training{Config: cfg, Train: split.Trained(cfg.Data, cfg.Plan, r), Evaluated: evaluatedImages(cfg)}
	t.ranker = ranking.Ranker{Threads: cfg.Threads, Log: cfg.Log}
	if t.ranker.Wanted, err = gpurank.Wanted(); err != nil {
		return nil, usererror.Mark(err)
	}
	if t.Sampler, err = r.NewSampler(t.Train); err != nil {
		return nil, err
	}
	t.Total = run.Step(r.Steps(t.Sampler.StepsPerEpoch()))
	c, err := StepConfig(cfg, t.Train, t.Sampler)
	if err != nil {
		return nil, err
	}
	c.Phase = cfg.Monitor.EndPhase
	c.Begin = cfg.Monitor.BeginPhase
	if adjust != nil {
		adjust(&c)
	}
	t.Network = c.Network
	t.Loss = c.Loss
	if r.KeepsFeatures() {
		if t.backbone, err = newFrozenBackbone(&t.Config); err != nil {
			return nil, err
		}
	}
	if t.Steps, err = step.New(c); err != nil {
		return nil, err
	}
	t.ranker.Devices = ranking.DevicesOf(t.Steps.Replica())
	t.Batches = &loader.Source{
		Seed: r.Seed, Sampler: t.Sampler, Split: t.Train, Images: t.Train.Cache(loader.CacheBytes),
		Transform: r.Data.Transform(), Threads: cfg.Threads, ByShard: c.GradientCache, Logger: cfg.Log, Loaded: cfg.Loaded,
		Accelerated: len(engine.Accelerators(t.Steps.Replica())) > 0,
	}
	if _, packed := cfg.Data.Packed(); !packed {
		t.Batches.Pack = func() loader.ExactPack {
			return loader.ExactPack{Reading: r.Data.Reading(), Delivery: r.Data.Delivery(r.Seed), Bytes: loader.PackBytes(cfg.Data)}
		}
	}
	return t, nil
}

// Initialize gives the model its random weights, unless the initial model's will replace them, and resets the optimizer.
func (t *Training) Initialize() error {
	if backbone := t.backbone; backbone != nil {
		// With cached features the steps have only the head, so the whole network is initialised here.
		trained.Undrawn(t.Recipe, backbone.network).Init(backbone.blocks.Weights, backbone.blocks.Buffers, t.Recipe.Seed)
		if backbone.inner != nil {
			clear(backbone.inner.head)
		}
	}
	err := t.Steps.Initialize()
	if err != nil || !headsearch.StartsAtClassMeans(t.Recipe) {
		return err
	}
	now, err := t.Steps.State()
	bulk.Clear(now.Proxies) // the first step initialises the proxies
	t.Steps.Written()
	return err
}

// Whole returns the whole network, as a checkpoint has it, with the current values of what the steps train. A caller that has written
// to it must call Written before it calls Whole again.
func (t *Training) Whole(now step.State) weights.Model {
	if t.backbone == nil {
		return weights.Model{Network: t.Network, Params: now.Params, Buffers: now.Buffers}
	}
	b := t.backbone.blocks
	copy(b.Head.Of(b.Weights), now.Params)
	if inner := t.backbone.inner; inner.isChosen() {
		b = inner.weightsFrom(b)
		return weights.Model{Network: inner.network, Params: b.Weights, Buffers: b.Buffers}
	}
	return weights.Model{Network: t.backbone.network, Params: b.Weights, Buffers: b.Buffers}
}

// Written tells the steps that the caller has written to the network of Whole, or to the rest of the state.
func (t *Training) Written(now step.State) {
	if t.backbone != nil {
		b := t.backbone.blocks
		copy(now.Params, b.Head.Of(b.Weights))
	}
	t.Steps.Written()
}

// Blocks returns views of everything that must be equal on all ranks: the state of the steps, and a frozen backbone.
func (t *Training) Blocks(now step.State) [][]float32 {
	if t.backbone == nil {
		return now.Blocks()
	}
	return append(now.Blocks(), t.backbone.weights()...)
}

// IsEvaluated reports whether a recipe asks for an evaluation after a step: before the first, after the last, and at its interval.
// epoch and total are the numbers of steps of an epoch and of the run.
func IsEvaluated(train recipe.Train, at, epoch, total run.Step) bool {
	every := func(n run.Step) bool { return n > 0 && at%n == 0 }
	if at == 0 && total > 0 {
		return train.EvalInitial != "no"
	}
	return at == total || every(run.Step(train.EvalEverySteps)) || every(run.Step(train.EvalEveryEpochs)*epoch)
}

// StopsEarly implements early stopping. It reports whether the evaluations after the step best, up to at, have exhausted train.patience.
func StopsEarly(train recipe.Train, best, at, epoch, total run.Step) bool {
	evaluations := 0
	for step := best + 1; step <= at && train.Patience > 0; step++ {
		if IsEvaluated(train, step, epoch, total) {
			evaluations++
		}
	}
	return train.Patience > 0 && evaluations >= train.Patience
}

// evaluatedImages returns Training.Evaluated. The evaluations are of training images if the protocol trains on all images, or if it is
// ProtocolTrain and the dataset has no test split of its own (Plan.Given). They are a validation if Data.Test is held out for that.
func evaluatedImages(cfg Config) string {
	switch protocol := cfg.Recipe.Data.Protocol; {
	case protocol == recipe.ProtocolAll, protocol == recipe.ProtocolTrain && cfg.Plan != nil && !cfg.Plan.Given:
		return scoring.OnTraining
	case cfg.Data.HeldOut:
		return scoring.OnValidation
	}
	return scoring.OnTest
}
