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
	// Plan divides the labelled images into training, validation and test images, and Data was made from it. It is nil if there is
	// no test stage. A method may replace it.
	Plan *split.Plan

	Engine  engine.Engine
	Threads int
	Scratch string // a folder for the gradient cache
	Cache   FeatureCache

	Log         *slog.Logger
	Monitor     Monitor       // is told of progress and timings
	Loaded      *atomic.Int64 // counts the images that are loaded for steps
	Checkpoints Checkpoints   // the models that the run saves
}

// FeatureCache says where cached features are stored, and what decides their bits beside the model, the images and the engine.
type FeatureCache struct {
	Folder   string // folder of the cache; empty for none
	InOutput string // where an unfinished run keeps features in its output, which outlasts the cache; empty for none
	// Corrections names the fixes to the dataset's reader and to the engine that have changed these features.
	Corrections func() []string
	// Arithmetic is a fingerprint of how this program's floating-point functions round on this processor.
	Arithmetic string
	// Numerics is the version of the program's numerics.
	Numerics int
}

// Training is the model that a method trains, with its optimizer and its batches.
//
// Usually Steps owns the whole network. With cached features, Steps has only the head, and the field backbone has the whole network,
// including a second copy of the head's weights. Whole copies them from Steps, and Written copies them back.
type Training struct {
	Config
	Network *model.Network // the network that Steps trains: only the head, if features are cached
	Loss    metrix.Form
	Steps   *step.Trainer    // computes the steps, and owns the trained weights and the optimizer
	Train   *dataset.Split   // the split that batches are drawn from
	Sampler *sampler.Sampler // chooses the images of each batch
	Batches *loader.Source   // loads and augments them
	Total   run.Step         // steps of the run

	// EvaluatesBeforeLast asks for an evaluation before the last step. A method sets it if that step replaces the head, so that
	// model selection compares the old head with the new one.
	EvaluatesBeforeLast bool
	// Evaluated says which kind of images the evaluations of the run are of, such as scoring.OnValidation.
	Evaluated string
	// EvaluatesPlan says that the evaluations are of the folds of Plan, and not of Data.Test.
	EvaluatesPlan bool
	// FromEarlierHead says that the initial model comes from a run with a refit, and has the head from before that refit. The caller
	// that loads the initial model sets it.
	FromEarlierHead bool

	backbone *frozenBackbone // nil unless features are cached
	pixels   []float32       // buffer for the images that are embedded at a time
	ranker   ranking.Ranker  // ranks the gallery for the queries of an evaluation, on the host or on GPUs
}

// NewTraining builds what a recipe trains. adjust, which may be nil, changes the configuration of its steps. The caller calls
// Initialize, and in the end closes Steps.
func NewTraining(cfg Config, adjust func(*step.Config)) (t *Training, err error) {
	r := cfg.Recipe
	t = &Training{Config: cfg, Train: split.Trained(cfg.Data, cfg.Plan, r), Evaluated: evaluatedImages(cfg)}
	t.ranker = ranking.Ranker{Threads: cfg.Threads, Log: cfg.Log}
	// An environment variable may say where to rank. A wrong value is the user's error.
	if t.ranker.Wanted, err = gpurank.Wanted(); err != nil {
		return nil, usererror.Mark(err)
	}
	if t.Sampler, err = r.NewSampler(t.Train); err != nil {
		return nil, err
	}
	t.Total = run.Step(r.Steps(t.Sampler.StepsPerEpoch()))
	stepCfg, err := StepConfig(cfg, t.Train, t.Sampler)
	if err != nil {
		return nil, err
	}
	stepCfg.Phase = cfg.Monitor.EndPhase   // This is called after each timed part of a step.
	stepCfg.Begin = cfg.Monitor.BeginPhase // This is called before long work outside a step.
	if adjust != nil {
		adjust(&stepCfg)
	}
	t.Network = stepCfg.Network
	t.Loss = stepCfg.Loss
	if r.KeepsFeatures() { // The run trains on cached features.
		if t.backbone, err = newFrozenBackbone(&t.Config); err != nil {
			return nil, err
		}
	}
	if t.Steps, err = step.New(stepCfg); err != nil {
		return nil, err
	}
	t.ranker.Devices = ranking.DevicesOf(t.Steps.Replica())
	t.Batches = &loader.Source{
		Seed: r.Seed, Sampler: t.Sampler, Split: t.Train, Images: t.Train.Cache(loader.CacheBytes),
		Transform: r.Data.Transform(), Threads: cfg.Threads, ByShard: stepCfg.GradientCache, Logger: cfg.Log, Loaded: cfg.Loaded,
		Accelerated: len(engine.Accelerators(t.Steps.Replica())) > 0,
	}
	// A pack is a dataset stored in large files. If the data is none, and accelerators wait for images, the loader recommends a pack
	// that gives the same pixels. Pack describes it.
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
		// With cached features the steps have only the head, so the whole network is initialised here. Undrawn skips the random
		// weights that a pretrained model will replace.
		trained.Undrawn(t.Recipe, backbone.network).Init(backbone.params.Weights, backbone.params.Buffers, t.Recipe.Seed)
		if backbone.inner != nil {
			clear(backbone.inner.head) // A head of zeros means that the model with inner blocks is not chosen.
		}
	}
	err := t.Steps.Initialize()
	if err != nil || !headsearch.StartsAtClassMeans(t.Recipe) {
		return err
	}
	// The first step will put the proxies at the class means, so their random values are cleared.
	now, err := t.Steps.State() // The state's slices are those of Steps, and no copies.
	bulk.Clear(now.Proxies)
	t.Steps.Written() // This makes the engine load the changed state.
	return err
}

// Whole returns the whole network, as a checkpoint has it, with the current values of what the steps train. A caller that has written
// to it must call Written before it calls Whole again. now is the result of Steps.State. The weights are views, and no copies.
func (t *Training) Whole(now step.State) weights.Model {
	if t.backbone == nil {
		return weights.Model{Network: t.Network, Params: now.Params, Buffers: now.Buffers}
	}
	whole := t.backbone.params
	copy(whole.Head.Of(whole.Weights), now.Params) // Head.Of is the head's part of the weights.
	// A head search may have chosen the model with inner blocks, which has its own head and the same backbone.
	if inner := t.backbone.inner; inner.isChosen() {
		whole = inner.weightsFrom(whole)
		return weights.Model{Network: inner.network, Params: whole.Weights, Buffers: whole.Buffers}
	}
	return weights.Model{Network: t.backbone.network, Params: whole.Weights, Buffers: whole.Buffers}
}

// Written tells the steps that the caller has written to the network of Whole, or to the rest of the state.
func (t *Training) Written(now step.State) {
	if t.backbone != nil {
		whole := t.backbone.params
		copy(now.Params, whole.Head.Of(whole.Weights))
	}
	t.Steps.Written()
}

// Blocks returns views of everything that must be equal on all ranks: the state of the steps, and a frozen backbone.
func (t *Training) Blocks(now step.State) [][]float32 {
	if t.backbone == nil {
		return now.Blocks()
	}
	return append(now.Blocks(), t.backbone.frozenState()...)
}

// IsEvaluated reports whether a recipe asks for an evaluation after a step: before the first, after the last, and at its interval.
// at is the number of steps done, and total is the number of steps of the run.
func IsEvaluated(train recipe.Train, at, stepsPerEpoch, total run.Step) bool {
	every := func(n run.Step) bool { return n > 0 && at%n == 0 }
	if at == 0 && total > 0 {
		return train.EvalInitial != "no"
	}
	return at == total || every(run.Step(train.EvalEverySteps)) || every(run.Step(train.EvalEveryEpochs)*stepsPerEpoch)
}

// StopsEarly implements early stopping. It reports whether the evaluations after the step best, up to at, have exhausted train.patience.
func StopsEarly(train recipe.Train, best, at, stepsPerEpoch, total run.Step) bool {
	evaluations := 0
	for step := best + 1; step <= at && train.Patience > 0; step++ {
		if IsEvaluated(train, step, stepsPerEpoch, total) {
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
	return TestImages(cfg.Plan)
}

// TestImages says how evaluations call the test images of a plan, which may be nil. They count as training images if the initial model
// was fitted on them.
func TestImages(plan *split.Plan) string {
	if plan != nil && plan.IsTestSeen() {
		return scoring.OnTraining
	}
	return scoring.OnTest
}
