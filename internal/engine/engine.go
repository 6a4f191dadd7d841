// Package engine defines the interface between a training step and the engines that compute it.
//
// An engine opens replicas. A Replica is one worker's copy of the network with everything that is trained. It
// embeds images, evaluates the loss, computes gradients, sums them exactly over shards and updates the weights.
// A step calls the same methods for a replica on the host and for one on a GPU.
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
	// Name is what a recipe calls the engine: "gorgonia", "onednn", "cuda", "xla".
	Name() string
	// Description says in a line what computes, and with it all that the engine's bits depend on: versions
	// of libraries, the precision, the kind of processor or GPU. See also Descriptions and ParseDescription.
	Description() string
	// Open prepares a replica. It refuses, with a sentence that names the layer, what it cannot compute.
	Open(Config) (Replica, error)
}

// Precision is what convolutions and matrix products are computed in, under its name in recipes. Weights and their
// gradients, statistics, the head and the loss are in single precision in all of them.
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
	Blocks  *Blocks
	Threads int // cores of the host that it may use, >= 1
	// Training is nil for a replica that only embeds: Forward in the mode Eval is all that it is asked for.
	Training *Training
}

// Training says how a replica trains.
type Training struct {
	Shards int // of the global batch
	// LossShards is the number of ranges of anchors in which the loss is evaluated, see LossShard; 0 for Shards.
	LossShards int
	Threads    int // of the host, for the sums of the loss
	// Loss is evaluated on the host. A replica may evaluate one that is Supervised where its rows are made.
	Loss Loss
	// Optimizer and Groups describe Blocks.Optimizer, for replicas that update weights by themselves.
	Optimizer optim.Config
	Groups    []optim.Group
	// Short rounds the gradients of each shard with exact.AddRounded before they are summed.
	Short bool
	// Scaled, with Short and Adam or AdamW, scales the network's gradients by the second moment, so that they travel as one byte each.
	// A step refuses it unless the replica has the capability ScalesGradients.
	Scaled bool
	// ClipValue clamps each summed gradient, ClipNorm scales all of them down to a norm; 0 does nothing.
	ClipValue, ClipNorm float64
	// Constrain, if it is not nil, changes Blocks.Weights after every update.
	Constrain func(weights []float32) error
}

// Loss is the loss of the global batch, in shares of shards.
type Loss interface {
	// Share returns what the anchors of one shard contribute and adds the gradient of that to grad, whose
	// fields are as long as what they are the gradients of.
	Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (Value, error)
}

// Supervised is the loss of labelled rows.
type Supervised struct{ *metrix.Loss }

// Share implements Loss.
func (l Supervised) Share(grad metrix.Gradient, b metrix.Batch, mix metrix.Mix, shard, shards int) (Value, error) {
	anchors := metrix.NumAnchors(l.Form(), b)
	v, err := l.Evaluate(grad, b, mix, anchors*shard/shards, anchors*(shard+1)/shards)
	return Value{Clean: v.Clean, Mixed: v.Total - v.Clean}, err
}

// Value is a part of the loss. All its parts have been multiplied by their weights.
type Value struct {
	Clean, Mixed, Mined float64
	Terms               [MostTerms]float64 // the further terms of a LossSum
}

// Total is the sum of the parts.
func (v Value) Total() float64 { return v.Clean + v.Mixed + v.Mined + v.Terms[0] + v.Terms[1] }

// Mode says how batch norm behaves; networks without it compute the same in all of them.
type Mode uint8

const (
	// Train normalises with the statistics of the rows of the call, which are summed over the step. A batch norm that is
	// not trained does as in Frozen.
	Train Mode = iota
	// Frozen normalises with the running statistics and still keeps what a backward needs.
	Frozen
	// Eval normalises with the running statistics; the tape holds the output only and cannot go backward.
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

// List returns the stages in the order of a forward.
func (s Stages) List() []model.Stage {
	return [...][]model.Stage{Both: {model.Backbone, model.Head}, HeadOnly: {model.Head}, BackboneOnly: {model.Backbone}}[s]
}

// Replica is one worker's copy of what is trained. One goroutine at a time uses it, but for Reduce.
//
// A step is
//
//	Begin
//	Forward                 for each own shard, and for its mixes
//	Compare
//	Backward, with Whole    for each own shard, after those of its mixes
//	Reduce                  for all parts of Blocks.Sums; of the backbone while the last Backward goes on
//	Update
//
// Gradients of frozen parameters (model.Param) are not defined, and need no Reduce.
//
// A step that is given up at any point before Update has changed nothing.
type Replica interface {
	// Begin sets all sums to zero for a step in which this worker owns so many shards.
	Begin(own int) error
	// Forward embeds n rows.
	Forward(x Input, n int, opt Forward) (Tape, error)
	// Compare evaluates the loss of own shards and sums its gradients. It returns a value for each shard.
	Compare(c Comparison) ([]Value, error)
	// Backward propagates dOut, the gradient with respect to what the stages gave out. It consumes the
	// tape's part of these stages. With HeadOnly it returns the gradient with respect to the feature maps that
	// the forward took or gave out, which is valid until the next call.
	Backward(t Tape, dOut []float32, opt Backward) (dMaps []float32, err error)
	// Reduce hands the sums of own shards over part of Blocks.Sums to sum, which adds those of the other
	// workers and leaves the result in Blocks.Sums on every worker; a worker without others gives nil. It may
	// be called by another goroutine while a Backward is in progress, for ranges that this has reported as
	// ready, and then for the head, too.
	Reduce(part Part, sum func(Summands) error) error
	// Update moves the weights with learning rate lr, or with headOnly those behind the backbone alone, and
	// takes the statistics of the step into the running ones. exact.ErrRange means that gradients are no
	// longer finite.
	Update(lr float64, headOnly bool) error
	// Fetch brings weights and the optimizer's state up to date in Blocks.
	Fetch() error
	// Close frees what the replica holds. Tapes must not be used afterwards.
	Close() error
}

// Several is a Replica on several devices, which compute at the same time. Own shard i, and what is mixed with it, is for
// device i modulo Devices: calls for different devices may come from several goroutines. Ready is for the last own shards, one
// for each device, and is called once for all of them.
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

// Forward says what a forward is asked for.
type Forward struct {
	Shard  int    // number of the own shard whose rows these are
	Stages Stages // Both or HeadOnly
	Mode   Mode
	Maps   bool // the tape gives feature maps out
	// Pooled, with HeadOnly, says that the rows are pooled features: they skip the global pooling with which the head begins, and
	// Backward returns the gradient with respect to them. Only feature mixup with all negatives needs it; an engine may refuse it.
	Pooled bool
	// DeviceMaps, if not nil, receives the feature maps in the memory of the Accelerator; the caller releases them.
	DeviceMaps *DeviceRows
	// Repeat says that the same rows have gone forward in this step: their statistics are not counted again.
	// Those of a forward through the head alone never are.
	Repeat bool
	// Still says that the backbone is not trained in this step: its batch norms take their running statistics, and no
	// Backward goes through it.
	Still bool
	// StillLive, with Still, leaves the backbone's batch norms in Mode. It must equal Blocks.StillLive.
	StillLive bool
	// Keep is what the branches that rows can go around are multiplied by, one value for each of
	// model.Network.Drops and row, those of a branch side by side; nil for 1. Eval ignores it.
	Keep []float32
}

// In returns the mode in which the call goes through a stage.
func (f Forward) In(s model.Stage) Mode {
	if f.Still && !f.StillLive && s == model.Backbone && f.Mode == Train {
		return Frozen
	}
	return f.Mode
}

// Tape is one forward's output together with what its backward needs. Several may be alive at once.
type Tape interface {
	// Embeddings are n unit rows. They stay valid until Release or a Backward through the head.
	Embeddings() []float32
	// Maps are the feature maps, n rows, if the forward was asked for them.
	Maps() []float32
	// Release gives the tape's memory back without a backward. Releasing twice is harmless.
	Release()
}

// Backward says what a backward is asked for.
type Backward struct {
	Stages Stages
	// Whole says that the gradients of these stages, since the last Backward that said so, are a shard's:
	// they are rounded once and added to the sums.
	Whole bool
	// Ready, for the last own shard, is called as soon as the gradients [lo, hi) of the backbone are complete
	// sums over own shards, each exactly once; those of frozen parameters may be left out. It must not block.
	Ready func(lo, hi int)
	// DeviceOut, if not nil, is dOut in the memory of the Accelerator. DeviceMaps, if not nil, receives dMaps there instead of the host;
	// the caller releases both.
	DeviceOut  DeviceRows
	DeviceMaps *DeviceRows
}

// Comparison is the loss of a step as one worker evaluates it.
type Comparison struct {
	Batch        metrix.Batch // the replica may have newer Proxies in its own weights, and takes those
	Mix          metrix.Mix
	First, Count int     // own shards
	Rows         []int64 // zeros, to which the gradient with respect to Batch.Embeddings is added, as exact sums
	Mixed        []int64 // and that with respect to Mix.Rows.Embeddings, if there are any
	// Enqueued, if not 0, is how many rows have entered Batch.Memory in the whole run; row n is in slot n modulo the number of slots.
	// A replica that keeps a copy of the memory then takes only the new rows, until Blocks.Version is raised.
	Enqueued int64
	// Context, if not nil, ends the comparison. It is polled at least once for each shard, which counts as progress.
	Context context.Context
}

// Summands are one worker's contribution to a sum of integers, see allreduce.Integers.
type Summands interface {
	Load(dst []int64, lo int) error
	Add(dst []int64, lo int) error
	Finish(others []int64, lo int) error
}
