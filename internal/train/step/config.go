package step

import (
	"context"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/semi"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// Config describes the steps of a run.
type Config struct {
	Seed    uint64
	Network *model.Network
	Engine  engine.Engine
	Threads int  // >= 1
	Frozen  bool // batch norm keeps its running statistics

	// HeadOnlyLive keeps the backbone's batch norms live in the schedule's head-only epochs, unless Frozen is set.
	HeadOnlyLive bool

	Rows          int    // of the global batch
	Shards        int    // that it is cut into
	GradientCache bool   // tapes are made again for the backward, one shard at a time, unless accelerators have memory for all
	Scratch       string // folder for what the gradient cache keeps of a mixed step

	Loss    metrix.Form
	Classes int // of the training split, for losses with proxies

	LossWeight float64 // of Loss; 0 for 1
	Terms      []Term  // at most two, which are added to Loss

	ProxyStd float64 // standard deviation of the initial proxies; 0 for sqrt(2 / their number)

	// SampledClasses, if it is below Classes and not 0, is how many classes have their proxies in a step (Partial FC): those of
	// the batch, and others at random.
	SampledClasses int
	LossShards     int // see engine.Training
	Mix            Mix
	Memory         Memory
	Semi           *Semi // nil unless batches have images without a label
	// Orthogonal keeps the weights of the embedding layer orthonormal.
	Orthogonal bool

	Optimizer optim.Config
	Decay     float64 // of weights, where the network's parameters have any, and of proxies
	ProxyRate float64 // learning rate of proxies in that of the step
	Short     bool    // gradients are rounded to travel as fewer bytes
	Scaled    bool    // implies Short, and scales the network's gradients to travel as one byte each; needs Adam or AdamW

	// Rate, if it is not nil, is the learning rate of a parameter of the network in that of the step.
	Rate      func(p model.Param) float64
	ClipValue float64 // 0 for none
	ClipNorm  float64
	Average   float64 // decay of the averages of weights, see Trainer.Averaged; 0 for none
	// AverageWarmup begins with a lower decay, so that the averages soon forget the initial weights.
	AverageWarmup bool
	Schedule      optim.Schedule
	PerEpoch      int // steps

	// Phase, if not nil, is called at the end of each phase of a step with its name.
	Phase func(name string)
	// Begin, if not nil, is called before long work outside a step. Several goroutines report their progress to the function it returns.
	Begin func(what string, total int) (add func(n int))
}

// Term is a further loss of a weighted sum. It has no proxies, and compares the embeddings without mixup.
type Term struct {
	Form      metrix.Form
	Weight    float64
	BatchOnly bool // it ignores the memory
	Waits     bool // it is added only in the steps that read the memory
}

// Mix says what is mixed, and how partners get together.
type Mix struct {
	metrix.MixConfig
	WithinShards bool           // partners are of the same shard
	FetchImages  bool           // images come from their owners instead of being loaded again
	Wire         allreduce.Wire // of feature maps
}

// Memory is the cross-batch memory (XBM, Wang et al. 2020).
type Memory struct {
	Size  int      // rows; 0 for none
	Start run.Step // steps before it is read

	StartsEmpty bool // nothing is stored before Start
}

// Semi is the loss of triplets with unlabelled images.
type Semi struct {
	semi.Config
	Weight float64
}

// Batch is what one step trains on: the places of the whole global batch, and own images. What gives the images keeps them: the
// step reads them and writes nothing.
type Batch struct {
	Step   run.Step
	Items  []sampler.Item // the global batch
	Labels []int32        // its classes; -1 for none
	// Images returns own rows [lo, hi), counted from the first own row. With the gradient cache a call
	// asks for one shard and may overwrite the one before.
	Images func(lo, hi int) (engine.Input, error)
	// Load writes the images of any items to dst, which belongs to the step, augmented as their owners see them.
	Load func(ctx context.Context, dst []float32, items []sampler.Item) error
	// LoadInput, if not nil, is Load into new memory, as bytes if Images gives those.
	LoadInput func(ctx context.Context, items []sampler.Item) (engine.Input, error)
	// Loaded says that all own images are in memory until the step is done, also with the gradient cache.
	Loaded bool
	// Next, if not nil, returns the batch of the next step if that has been loaded, and nil otherwise. It does not wait.
	Next func() *Batch
	// Replaced is how many own images have taken the place of broken ones, once all have been asked for. Nil stands for none.
	Replaced func() int
}
