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

	Rows   int // rows of the global batch
	Shards int // shards that the global batch is cut into
	// GradientCache repeats the forward pass for the backward pass, one shard at a time, unless the accelerators have memory for all tapes.
	GradientCache bool
	Scratch       string // folder for the rows that a step with mixup and the gradient cache stores

	Loss    metrix.Form
	Classes int // classes of the training split, for losses with proxies

	LossWeight float64 // weight of Loss; 0 for 1
	Terms      []Term  // at most two further losses, which are added to Loss

	ProxyStd float64 // standard deviation of the initial proxies; 0 for sqrt(2 / their number)

	// SampledClasses, if it is below Classes and not 0, is how many classes have their proxies in a step (Partial FC): the classes of
	// the batch, and others at random.
	SampledClasses int
	LossShards     int // number of ranges of anchors in which the loss is evaluated; 0 for Shards
	Mix            Mix
	Memory         Memory
	Semi           *Semi // nil unless batches have images without a label
	// Orthogonal keeps the weights of the embedding layer orthonormal.
	Orthogonal bool

	Optimizer optim.Config
	Decay     float64 // weight decay of the proxies, and of the network's parameters that have any
	ProxyRate float64 // learning rate of the proxies, as a multiple of the step's
	Short     bool    // gradients are rounded, to be sent in fewer bytes
	Scaled    bool    // implies Short, and scales the network's gradients to be sent as one byte each; needs Adam or AdamW

	// Rate, if it is not nil, returns the learning rate of a parameter of the network, as a multiple of the step's.
	Rate      func(p model.Param) float64
	ClipValue float64 // 0 for none
	ClipNorm  float64
	Average   float64 // decay of the averages of weights, see Trainer.Averaged; 0 for none
	// AverageWarmup begins with a lower decay, so that the averages soon forget the initial weights.
	AverageWarmup bool
	Schedule      optim.Schedule
	PerEpoch      int // steps of an epoch

	// Phase, if not nil, is called at the end of each phase of a step with its name.
	Phase func(name string)
	// Begin, if not nil, is called before long work outside a step. Several goroutines report their progress to the function it returns.
	Begin func(what string, total int) (add func(n int))
}

// Term is a further loss of a weighted sum. It has no proxies, and compares the embeddings without mixup.
type Term struct {
	Form      metrix.Form
	Weight    float64
	BatchOnly bool // the term ignores the cross-batch memory
	Waits     bool // the term is added only in the steps that read the cross-batch memory
}

// Mix says what is mixed, and how a worker gets the partners of its rows.
type Mix struct {
	metrix.MixConfig
	WithinShards bool           // partners are of the same shard
	FetchImages  bool           // images come from their owners instead of being loaded again
	Wire         allreduce.Wire // format in which feature maps are sent
}

// Memory is the cross-batch memory (XBM, Wang et al. 2020).
type Memory struct {
	Size  int      // rows; 0 for none
	Start run.Step // number of steps before the memory is read

	StartsEmpty bool // nothing is stored before Start
}

// Semi is the loss of triplets with unlabelled images.
type Semi struct {
	semi.Config
	Weight float64
}

// Batch is what one step trains on: the items of the whole global batch, and this worker's images. The images stay the property of
// their provider: the step only reads them.
type Batch struct {
	Step   run.Step
	Items  []sampler.Item // the global batch
	Labels []int32        // class of each item; -1 for none
	// Images returns own rows [lo, hi), counted from the first own row. With the gradient cache a call
	// asks for one shard, and may overwrite the previous shard.
	Images func(lo, hi int) (engine.Input, error)
	// Load writes the images of any items to dst, which belongs to the step, augmented as their owners see them.
	Load func(ctx context.Context, dst []float32, items []sampler.Item) error
	// LoadInput, if not nil, is Load into new memory. It returns bytes if Images does.
	LoadInput func(ctx context.Context, items []sampler.Item) (engine.Input, error)
	// Loaded says that all own images are in memory until the step is done, also with the gradient cache.
	Loaded bool
	// Next, if not nil, returns the batch of the next step if that has been loaded, and nil otherwise. It does not wait.
	Next func() *Batch
	// Replaced returns how many own images have replaced broken ones, once all have been requested. A nil function means none.
	Replaced func() int
}
