// Package engine defines the interface between a training step and the engines that compute it.
//
// An engine opens replicas. A Replica is one worker's copy of the network with everything that is trained. It
// embeds images, evaluates the loss, computes gradients, sums them exactly over shards and updates the weights.
// A step calls the same methods for a replica on the host and for one on a GPU.
//
// A row is one image of a batch, or its feature map or embedding. A shard is a fixed slice of the global batch, and a worker's
// own shards are the ones that it computes. A network has two stages, the backbone and the head. A tape is what a forward pass
// keeps for its backward pass.
//
// An engine can also implement only the forward and the backward pass on the host, the three methods of
// host.Net; package host makes a Replica of them. Package enginetest tests every engine against one
// reference.
//
// # Capabilities
//
// One table (capabilities.go) declares what each engine can do. Recipes and dry runs ask it by the engine's name, before any engine is
// open: see Has, MayHave and HasOnGPUs. Only package devices, which selects the engine, compares that name. Methods that only some
// engines have belong to named interfaces (optional.go).
//
// # State and shapes
//
// The state lives in Blocks on the host. Replica.Fetch copies newer weights back from a device. When the host changes the weights, it changes
// Blocks.Version, and the replica loads them again.
//
// A token sequence is stored as a C x T x 1 feature map. So linear layers are 1 x 1 convolutions, and transformers reuse most layers.
//
// # Invariants
//
//   - The result of a call depends neither on the number of threads nor on other calls, to the last bit.
//   - The result for a row does not depend on the other rows of a forward pass. Live batch norm is the exception:
//     it normalises over exactly the rows of one forward pass.
//   - Sums over shards are exact (package internal/numeric/exact), so they do not depend on which worker owns which shard.
package engine

import (
	"context"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Engine opens replicas.
type Engine interface {
	// Name returns the engine's name in recipes: "gorgonia", "onednn", "cuda" or "xla".
	Name() string
	// Description says in a line what computes, and with it all that the engine's bits depend on: versions
	// of libraries, the precision, the kind of processor or GPU. See also Descriptions and ParseDescription.
	Description() string
	// Open prepares a replica. If the engine cannot compute the network, the error names the layer.
	Open(Config) (Replica, error)
}

// Precision is the number format of convolutions and matrix products, under its name in recipes. Weights and their
// gradients, statistics, the head and the loss are always in single precision.
type Precision string

const (
	// F32 is single precision.
	F32 Precision = "f32"
	// TF32 is single precision with factors that are rounded to 10 bits of mantissa; NVIDIA's GPUs alone have it.
	TF32 Precision = "tf32"
	// BF16 keeps the backbone's activations and the factors of products in bfloat16 and adds in single precision. It needs half
	// the memory for activations.
	BF16 Precision = "bf16"
)

// Config is what a replica works on.
type Config struct {
	Network *model.Network
	Blocks  *Blocks // the weights, statistics and sums as flat arrays on the host; the caller owns them, and shares them with the replica
	Threads int     // cores of the host that the replica may use, >= 1
	// Training is nil for a replica that only embeds, which is only asked for Forward in the mode Eval.
	Training *Training
}

// Training says how a replica trains.
type Training struct {
	Shards int // shards of the global batch
	// LossShards is the number of ranges of anchors in which the loss is evaluated, see LossShard; 0 for Shards. An anchor is a row or
	// a proxy that the loss compares with positives and negatives.
	LossShards int
	Threads    int // threads of the host for the sums of the loss
	// Loss is evaluated on the host. If it is a Supervised, a replica may instead evaluate it on the device that computes the embeddings.
	Loss Loss
	// Optimizer and Groups describe Blocks.Optimizer, for replicas that update weights by themselves.
	Optimizer optim.Config
	Groups    []optim.Group
	// Short rounds the gradients of each shard to about 15 bits before they are summed (exact.AddRounded), so that their sums take
	// fewer bytes between workers.
	Short bool
	// Scaled, with Short and Adam or AdamW, scales the network's gradients by the second moment, so that they travel as one byte each.
	// A step refuses it unless the replica has the capability ScalesGradients.
	Scaled bool
	// ClipValue clamps each summed gradient. ClipNorm scales all gradients down to at most that norm. Each is off if it is 0.
	ClipValue, ClipNorm float64
	// Constrain, if it is not nil, changes Blocks.Weights after every update.
	Constrain func(weights []float32) error
}

// Loss is the loss of the global batch, evaluated as one share for each shard.
type Loss interface {
	// Share returns the loss of the anchors of one shard, and adds its gradient to grad. Each field of grad is
	// as long as the values whose gradient it holds.
	Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (Value, error)
}

// Supervised is the loss of labelled rows.
type Supervised struct{ *metrix.Loss }

// Share implements Loss. It divides the anchors evenly among the shards. Mixed includes the weight of mixup.
func (l Supervised) Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (Value, error) {
	anchors := metrix.NumAnchors(l.Form(), b)
	v, err := l.Evaluate(grad, b, mix, anchors*shard/shards, anchors*(shard+1)/shards)
	return Value{Clean: v.Clean, Mixed: v.Total - v.Clean}, err
}

// Value is a part of the loss. All its parts have been multiplied by their weights.
type Value struct {
	// Clean is the loss of the unmixed rows, Mixed is the loss of mixup, and Mined is the loss of the triplets with unlabelled images.
	Clean, Mixed, Mined float64
	Terms               [MostTerms]float64 // the terms after the first, if the loss is a weighted sum of several (LossSum)
}

// Total is the sum of the parts. It relies on MostTerms being 2.
func (v Value) Total() float64 { return v.Clean + v.Mixed + v.Mined + v.Terms[0] + v.Terms[1] }

// Mode says how batch norm behaves. Networks without batch norm compute the same in all modes.
type Mode uint8

const (
	// Train normalises with the statistics of the call's rows, and adds these statistics to the step's sums. A batch norm that is
	// not trained behaves as in Frozen.
	Train Mode = iota
	// Frozen normalises with the running statistics, and keeps what a backward pass needs.
	Frozen
	// Eval normalises with the running statistics. The tape holds only the output, so there can be no backward pass.
	Eval
)

// Stages says through which stages of the network a call goes.
type Stages uint8

const (
	// Both stages: images become embeddings.
	Both Stages = iota
	// HeadOnly is from feature maps to embeddings.
	HeadOnly
	// BackboneOnly is from images to feature maps.
	BackboneOnly
)

// List returns the stages in the order of a forward pass.
func (s Stages) List() []model.Stage {
	return [...][]model.Stage{Both: {model.Backbone, model.Head}, HeadOnly: {model.Head}, BackboneOnly: {model.Backbone}}[s]
}

// Replica is one worker's copy of what is trained. Only one goroutine at a time may use it, except for Reduce.
//
// A step is
//
//	Begin
//	Forward                 for each own shard, and for its mixes
//	Compare
//	Backward, with Whole    for each own shard, after those of its mixes
//	Reduce                  for all parts of Blocks.Sums; the backbone's parts may be reduced during the last Backward
//	Update
//
// The mixes of a shard are the further rows that mixup makes by interpolating its images or feature maps with others.
// Gradients of frozen parameters (model.Param) are not defined, and need no Reduce.
//
// A step that is abandoned at any point before Update has changed nothing.
type Replica interface {
	// Begin sets all sums to zero for a new step. own is the number of shards that this worker owns in that step.
	Begin(own int) error
	// Forward embeds the n rows of x. The caller must pass the tape to Backward, or release it.
	Forward(x Input, n int, opt Forward) (Tape, error)
	// Compare evaluates the loss of this worker's shards and sums its gradients. It returns a value for each shard.
	Compare(c Comparison) ([]Value, error)
	// Backward propagates dOut, the gradient with respect to the output of opt.Stages. It consumes the
	// tape's part for these stages. With HeadOnly it returns the gradient with respect to the feature maps that
	// the forward pass took or returned, which is valid until the next call.
	Backward(t Tape, dOut []float32, opt Backward) (dMaps []float32, err error)
	// Reduce all-reduces a range of Blocks.Sums. It hands the sums over this worker's shards to the function sum, which adds the other
	// workers' sums and leaves the result in Blocks.Sums on every worker. A worker without peers passes nil. Another goroutine
	// may call Reduce while a Backward is in progress, for ranges that the Backward has reported as
	// ready, and then for the head, too.
	Reduce(part Part, sum func(Summands) error) error
	// Update applies the optimizer with the learning rate lr; with headOnly, only to the weights that follow the backbone. It also
	// folds the step's batch statistics into the running statistics. exact.ErrRange means that gradients are no
	// longer finite.
	Update(lr float64, headOnly bool) error
	// Fetch brings weights and the optimizer's state up to date in Blocks.
	Fetch() error
	// Close frees what the replica holds. Tapes must not be used afterwards.
	Close() error
}

// Several is a Replica on several devices, which compute at the same time. The worker's shard i, and the rows mixed with it, go to
// device i modulo Devices. Calls for different devices may come from several goroutines. Backward.Ready is set for the worker's last
// shard on each device, and is called once for all devices.
type Several interface {
	Replica
	Devices() int
}

// Devices is the number of devices of a replica.
func Devices(r Replica) int {
	if s, ok := r.(Several); ok {
		return s.Devices()
	}
	return 1
}

// Forward holds the options of a forward pass.
type Forward struct {
	Shard int // index, among this worker's shards, of the shard that the rows belong to
	// Stages is Both or HeadOnly. BackboneOnly is only for a fused step, in which the device then runs head, mixup and loss by itself
	// (mixpool.Device).
	Stages Stages
	Mode   Mode
	Maps   bool // whether Tape.Maps is to return the feature maps
	// Pooled, with HeadOnly, says that the rows are pooled features: they skip the global pooling with which the head begins, and
	// Backward returns the gradient with respect to them. Only feature mixup with all negatives needs it; an engine may refuse it.
	Pooled bool
	// DeviceMaps, if not nil, receives the feature maps in the memory of the Accelerator, which is a device on which a step keeps
	// rows (accelerator.go). The caller releases them.
	DeviceMaps *DeviceRows
	// Repeat says that the same rows have already had a forward pass in this step, so their statistics are not counted again.
	// The statistics of a forward pass through the head alone are never counted.
	Repeat bool
	// Still says that the backbone is frozen in this step: its batch norms use their running statistics, and no
	// Backward goes through it.
	Still bool
	// StillLive, with Still, lets the batch norms of the frozen backbone follow Mode after all, so that with Train they use the
	// statistics of the rows. It must equal Blocks.StillLive.
	StillLive bool
	// Keep has the factors of stochastic depth, by which the residual branches are multiplied. There is one for each of
	// model.Network.Drops and each row, with the factors of a branch side by side. nil means all ones. Eval ignores Keep.
	Keep []float32
}

// In returns the mode in which the call goes through a stage. It is Mode, except that a frozen backbone takes Frozen in place of Train.
func (f Forward) In(s model.Stage) Mode {
	if f.Still && !f.StillLive && s == model.Backbone && f.Mode == Train {
		return Frozen
	}
	return f.Mode
}

// Tape is the output of one forward pass, with what its backward pass needs. Several tapes may be alive at once.
type Tape interface {
	// Embeddings returns n rows of unit length. They stay valid until Release or a Backward through the head.
	Embeddings() []float32
	// Maps returns the feature maps, n rows, if Forward.Maps was set.
	Maps() []float32
	// Release frees the tape's memory without a backward pass. Releasing twice is harmless.
	Release()
}

// Backward holds the options of a backward pass.
type Backward struct {
	Stages Stages // the stages that this call goes through; a tape of Both may be consumed by one call for each stage
	// Whole says that this pass completes a shard. The gradients of these stages, accumulated since the last Backward with Whole,
	// are rounded once and added to the sums.
	Whole bool
	// Ready is set for the worker's last shard. It is called as soon as the backbone's gradients [lo, hi) are complete sums over the
	// worker's shards, exactly once for each gradient. Frozen parameters may be left out. Ready must not block.
	Ready func(lo, hi int)
	// DeviceOut, if not nil, is dOut in the memory of the Accelerator. DeviceMaps, if not nil, receives dMaps there instead of the host;
	// the caller releases both.
	DeviceOut  DeviceRows
	DeviceMaps *DeviceRows
}

// Comparison is the input of Replica.Compare: the batch, and the shards whose loss this worker evaluates.
type Comparison struct {
	Batch        metrix.Batch // if the replica's own weights have newer proxies than Batch.Proxies, it uses those
	Mix          metrix.Mix   // the mixup of the step; Mix.Rows has the embeddings of mixed images or feature maps, if there are any
	First, Count int          // this worker's shards are [First, First+Count) among those of the global batch
	Rows         []int64      // the caller passes zeros, and Compare adds the gradient with respect to Batch.Embeddings, as exact sums
	Mixed        []int64      // likewise for Mix.Rows.Embeddings, if there are any
	// Enqueued, if not 0, is how many rows have entered Batch.Memory in the whole run; row n is in slot n modulo the number of slots.
	// A replica that keeps a copy of the memory then takes only the new rows, until Blocks.Version is raised.
	Enqueued int64
	// Context, if not nil, cancels the comparison. It is polled at least once for each shard, and each poll counts as progress.
	Context context.Context
}

// Summands are one worker's contribution to a sum of integers, see allreduce.Integers. Indices count from the beginning of the part
// that is reduced. Load and Add serve the ranges that other workers complete, and Finish the range that this worker completes.
type Summands interface {
	// Load writes the worker's summands from the index lo on to dst.
	Load(dst []int64, lo int) error
	// Add adds these summands to dst.
	Add(dst []int64, lo int) error
	// Finish takes the sums over all other workers from the index lo on, and completes them with this worker's summands. It may
	// modify others.
	Finish(others []int64, lo int) error
}
