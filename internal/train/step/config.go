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

// Config describes the steps of a run. New makes a Trainer from it. A proxy is a learnt embedding that stands for a class, and an
// anchor is a row or a proxy that the loss compares with positives and negatives.
type Config struct {
	Seed    uint64
	Network *model.Network
	Engine  engine.Engine
	Threads int  // threads of the host; at least 1
	Frozen  bool // batch norms use their running statistics, and do not update them; weights still train

	// HeadOnlyLive lets the backbone's batch norms update their running statistics even in the epochs in which Schedule trains
	// only the head. Frozen overrides it.
	HeadOnlyLive bool

	Rows   int // rows of the global batch
	Shards int // shards that the global batch is cut into
	// GradientCache repeats the forward pass for the backward pass, one shard at a time, unless the accelerators have memory for all tapes.
	GradientCache bool
	Scratch       string // folder for the rows that a step with mixup and the gradient cache stores

	Loss    metrix.Form // the main loss, with its parameters
	Classes int         // classes of the training split, for losses with proxies

	LossWeight float64 // weight of Loss; 0 means 1
	Terms      []Term  // at most two further losses, which are added to Loss

	ProxyStd float64 // standard deviation of the initial proxies; 0 for sqrt(2 / their number)

	// SampledClasses is the number of classes whose proxies take part in a step (Partial FC): the classes of the batch, and others
	// at random. With 0, or with Classes or more, all proxies take part.
	SampledClasses int
	LossShards     int // number of ranges of anchors in which the loss is evaluated; 0 for Shards
	Mix            Mix
	Memory         Memory
	Semi           *Semi // nil unless batches have images without a label
	// Orthogonal keeps the weights of the embedding layer orthonormal.
	Orthogonal bool

	Optimizer optim.Config
	Decay     float64 // weight decay of the proxies, and of the parameters that model.Param.Decay marks
	ProxyRate float64 // learning rate of the proxies, as a multiple of the rate that Schedule gives
	Short     bool    // gradients are rounded to about 15 bits, to be sent in fewer bytes (train.wire: short)
	Scaled    bool    // implies Short, and scales the network's gradients to be sent as one byte each; needs Adam or AdamW

	// Rate, if it is not nil, returns the learning rate of a parameter of the network, as a multiple of Schedule's.
	Rate      func(p model.Param) float64
	ClipValue float64 // each summed gradient is clamped to [-ClipValue, ClipValue]; 0 for no limit
	ClipNorm  float64 // all gradients together are scaled down to at most this norm; 0 for no limit
	Average   float64 // decay of the weights' exponential moving average, see Trainer.Averaged; 0 for no average
	// AverageWarmup begins with a lower decay, so that the averages soon forget the initial weights.
	AverageWarmup bool
	Schedule      optim.Schedule // learning rate of each step, and the epochs that train only the head
	PerEpoch      int            // steps of an epoch

	// Phase, if not nil, is called at the end of each phase of a step with its name, such as "forward", so that phases can be timed.
	Phase func(name string)
	// Begin, if not nil, is called before long work outside a step, such as initialising the proxies. what names the items, and
	// total is their number. add counts n more of them as done, and several goroutines may call it.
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
	metrix.MixConfig                // the level at which rows are mixed, and how partners and factors are drawn
	WithinShards     bool           // partners are of the same shard
	FetchImages      bool           // in mixup of images, a partner's owner sends it; otherwise Batch.Load loads it again
	Wire             allreduce.Wire // format in which feature maps are sent
}

// Memory is the cross-batch memory (XBM, Wang et al. 2020): embeddings of earlier steps, with which the loss also compares the batch.
type Memory struct {
	Size  int      // rows; 0 for none
	Start run.Step // number of steps before the memory is read

	StartsEmpty bool // nothing is stored before Start
}

// Semi is the loss of triplets with unlabelled images.
type Semi struct {
	semi.Config
	Weight float64 // factor with which this loss is added to the supervised one
}

// Batch is what one step trains on: the items of the whole global batch, and this worker's images. The images stay the property of
// their provider: the step only reads them.
type Batch struct {
	Step   run.Step
	Items  []sampler.Item // the global batch
	Labels []int32        // class of each item; -1 for none
	// Images returns the rows [lo, hi) of this worker's images, counted from its first row. With the gradient cache, a call
	// asks for one shard, and may overwrite the result of the previous call.
	Images func(lo, hi int) (engine.Input, error)
	// Load writes the images of any items to dst, which belongs to the step, augmented as their owners see them.
	Load func(ctx context.Context, dst []float32, items []sampler.Item) error
	// LoadInput, if not nil, is like Load, but allocates the result. Its pixels are bytes or floats, like those of Images.
	LoadInput func(ctx context.Context, items []sampler.Item) (engine.Input, error)
	// Loaded says that all own images are in memory until the step is done, also with the gradient cache.
	Loaded bool
	// Next, if not nil, returns the batch of the next step if that has been loaded, and nil otherwise. It does not wait.
	// With it, a step uploads the next images to the accelerators in advance.
	Next func() *Batch
	// Replaced returns how many of this worker's images stand in for broken ones. The count is complete only after Images has
	// been asked for all rows. A nil function means none.
	Replaced func() int
}
