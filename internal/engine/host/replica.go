package host

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
)

// Open makes a replica of a Net. It calls open to prepare the Net on a Memory, with up to threads cores. open may be
// called once more later, for the head after its pooling, with the same Memory.
func Open(c engine.Config, open func(network *model.Network, mem *Memory, threads int) (Net, error)) (engine.Replica, error) {
	if err := checkOpen(c, open); err != nil {
		return nil, err
	}
	// The Memory consists of views of the caller's Blocks. A method Of cuts a range, such as that of the parameters, out of a vector.
	b := c.Blocks
	mem := &Memory{Params: b.Params().Of(b.Weights), Buffers: b.Buffers, Version: &b.Version}
	if c.Training != nil {
		mem.Grads, mem.BufferSums = b.Params().Of(b.Sums), b.Statistics.Of(b.Sums)
	}
	r := &replica{mem: mem, blocks: b, network: c.Network, training: c.Training, threads: c.Threads}
	r.openNet = func(n *model.Network) (Net, error) { return open(n, mem, c.Threads) }
	var err error
	r.net, err = r.openNet(c.Network)
	return r, err
}

// replica is a network on the host with its loss, sums and optimizer. Blocks.Sums accumulates the gradients of
// one shard until the shard is complete, and they are then added to the exact integer sums. The last shard's gradients of the backbone
// stay in Blocks.Sums until the sums over all workers replace them. So a worker with one shard needs no integer sums of the backbone.
// The integer sums of the backbone are in backboneSums, and all others in Blocks.Exact.
//
// A step calls Begin, then Forward and Backward for each shard with Compare between them, Reduce for each part, and last Update.
type replica struct {
	net      Net            // the engine's implementation of the network
	mem      *Memory        // the views of blocks on which net works
	network  *model.Network // the description of the network: its layers and shapes
	blocks   *engine.Blocks
	training *engine.Training // nil for a replica that only embeds
	threads  int

	openNet func(*model.Network) (Net, error) // opens a further Net on mem
	// Rows of pooled features skip the head's global pooling, and enter pooledNet. Both fields are set on first use.
	pooling   *mixpool.Pooling
	pooledNet Net // the head after its pooling

	ownShards    int       // number of this worker's shards in the step
	backboneSums []int64   // exact sums of the backbone's gradients; empty with a single shard
	shardEnded   [2]bool   // for each stage, whether its gradients in Blocks.Sums are a complete shard's, which the next shard may overwrite
	imageFloats  []float32 // images that were given as bytes, as floats; each Forward overwrites them
}

// Begin implements engine.Replica. It zeroes the exact sums for a step in which this worker computes so many shards.
func (r *replica) Begin(ownShards int) error {
	r.ownShards = ownShards
	size := 0
	if ownShards > 1 {
		size = r.blocks.Backbone.Len()
	}
	if len(r.backboneSums) != size {
		r.backboneSums = bulk.Make[int64](size) // This is make for a large slice.
	}
	clearAll(r.backboneSums, r.threads)
	clearAll(r.blocks.Exact, r.threads)
	r.shardEnded = [2]bool{true, true} // So the first backward pass of each stage zeroes its gradients.
	return nil
}

// tape is a forward pass through one or both stages. A stage's tape is nil after its backward pass, or if the stage was left out.
type tape struct {
	replica        *replica
	net            Net // the Net that has made the stages' tapes: the replica's net, or its pooledNet
	mode           engine.Mode
	backbone, head Tape
}

// Embeddings implements engine.Tape. The result is valid until the head's backward pass, or Release.
func (t *tape) Embeddings() []float32 { return t.head.Out() }

// Maps implements engine.Tape. The result is valid until the backbone's backward pass, or Release.
func (t *tape) Maps() []float32 { return t.backbone.Out() }

// Release implements engine.Tape.
func (t *tape) Release() {
	if t.backbone != nil {
		t.backbone.Release()
	}
	if t.head != nil {
		t.head.Release()
	}
	t.backbone, t.head = nil, nil
}

// Forward implements engine.Replica. It passes n rows through both stages, or through the head alone.
func (r *replica) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	net, rowShape, err := r.netFor(opt)
	if err == nil {
		err = x.Check(n, rowShape)
	}
	if err != nil {
		return nil, fmt.Errorf("forward: %w", err)
	}
	t := &tape{replica: r, net: net, mode: opt.Mode}
	rows := r.asFloats(x, n) // rows is the input of the next stage.
	// The Net reads two options from its Memory: the factors of stochastic depth, and whether whole feature maps are needed.
	r.mem.Keep, r.mem.Maps = opt.Keep, opt.Maps || opt.Stages == engine.HeadOnly
	if opt.Stages == engine.Both {
		// The pass adds the statistics of its batch norms to this part of Sums, from where CountForward takes them.
		if opt.Mode == engine.Train {
			clear(r.blocks.Statistics.Of(r.blocks.Sums))
		}
		// opt.In gives the backbone the mode Frozen, in place of Train, if it is frozen in this step.
		if t.backbone, err = net.Forward(model.Backbone, opt.In(model.Backbone), rows, n); err != nil {
			return nil, err
		}
		rows = t.backbone.Out()
	}
	if t.head, err = net.Forward(model.Head, opt.Mode, rows, n); err != nil {
		t.Release()
		return nil, err
	}
	// With Still the backbone is frozen in this step, so no backward pass needs its tape. With Maps, the caller reads its output.
	if opt.Still && !opt.Maps && t.backbone != nil {
		t.backbone.Release()
		t.backbone = nil
	}
	// The batch statistics of a row count once in a step, so not in a repeated pass, or in a pass through the head alone.
	if opt.Mode == engine.Train && opt.Stages == engine.Both && !opt.Repeat {
		err = CountForward(r.blocks, r.training) // This adds the statistics to the exact sums.
	}
	return t, err
}

// netFor returns the network that a forward pass enters, and the shape of its rows. Pooled rows enter pooling.Rest, which is the head
// without its global pooling.
func (r *replica) netFor(opt engine.Forward) (_ Net, row model.Shape, err error) {
	if !opt.Pooled {
		firstStage := opt.Stages.List()[0]
		return r.net, r.network.StageInput(firstStage), nil
	}
	if r.pooledNet == nil {
		r.pooling = mixpool.Of(r.network)
		if r.pooling == nil {
			return nil, row, errors.New("the head does not take pooled features")
		}
		r.pooledNet, err = r.openNet(r.pooling.Rest)
	}
	return r.pooledNet, r.pooling.Rest.Features, err
}

// asFloats returns the rows of x as floats, converting images if necessary. The result is valid until the next call.
func (r *replica) asFloats(x engine.Input, n int) []float32 {
	if x.Floats != nil {
		return x.Floats
	}
	size := n * r.network.Input.Size()
	if cap(r.imageFloats) < size {
		r.imageFloats = make([]float32, size)
	}
	convertImages(r.imageFloats[:size], x, r.network.Input, r.threads)
	return r.imageFloats[:size]
}

// Compare implements engine.Replica. It evaluates the loss of the worker's shards; nil selects the run's own loss, Training.Loss.
func (r *replica) Compare(c engine.Comparison) ([]engine.Value, error) {
	return Compare(r.blocks, r.training, c, nil)
}

// Backward implements engine.Replica. dOut is the gradient of the embeddings, or with BackboneOnly that of the feature maps.
// With HeadOnly it returns the gradient of the head's input, and otherwise nil. That gradient is valid until the next call of the Net.
func (r *replica) Backward(t engine.Tape, dOut []float32, opt engine.Backward) (dMaps []float32, err error) {
	record, ok := t.(*tape)
	if !ok || record.replica != r || record.mode == engine.Eval {
		return nil, errors.New("backward: the tape belongs to another replica, or to a forward in the mode Eval")
	}
	if opt.Stages == engine.BackboneOnly {
		dMaps = dOut
	} else {
		dMaps, err = r.backwardStage(record.net, model.Head, &record.head, dOut, nil)
		if err != nil {
			return nil, err
		}
		if err := r.endShard(model.Head, opt); err != nil || opt.Stages == engine.HeadOnly {
			return dMaps, err
		}
	}
	if _, err := r.backwardStage(record.net, model.Backbone, &record.backbone, dMaps, opt.Ready); err != nil {
		return nil, err
	}
	return nil, r.endShard(model.Backbone, opt)
}

// backwardStage runs the backward pass of one stage, and consumes its tape, which it sets to nil. ready may be nil. Otherwise it is
// told each range of parameters whose gradients are complete.
func (r *replica) backwardStage(net Net, s model.Stage, t *Tape, dOut []float32, ready func(lo, hi int)) ([]float32, error) {
	if *t == nil {
		return nil, fmt.Errorf("backward: the tape of the %v has been consumed", s)
	}
	if want := len((*t).Out()); len(dOut) != want {
		return nil, fmt.Errorf("backward: the gradient has %d floats, the output of the %v %d", len(dOut), s, want)
	}
	r.beginShard(s)
	consumed := *t
	*t = nil
	return net.Backward(consumed, dOut, ready)
}

// beginShard zeroes a stage's gradients for the next shard, if the previous shard is complete.
func (r *replica) beginShard(s model.Stage) {
	if r.shardEnded[s] {
		lo, hi := r.network.StageRange(s)
		clearAll(r.blocks.Sums[lo:hi], r.threads)
		r.shardEnded[s] = false
	}
}

// endShard adds the gradients of a complete shard to the exact sums. The exception is the last shard's gradients of the backbone,
// which Reduce reads in place.
func (r *replica) endShard(s model.Stage, opt engine.Backward) error {
	if !opt.Whole { // Further backward passes will add to this shard.
		return nil
	}
	r.shardEnded[s] = true
	b := r.blocks
	switch {
	case s == model.Head:
		return r.addShard(b.ExactOf(b.Head), b.Head)
	case opt.Ready == nil: // Ready is set only for the worker's last shard
		return r.addShard(r.backboneSums, b.Backbone)
	}
	return nil
}

// addShard adds the gradients of a whole shard in a part of Blocks.Sums to exact sums.
func (r *replica) addShard(sums []int64, part engine.Part) error {
	scaled := scaleShard(r.blocks, r.training, part) // This quantises the gradients in place, if the step scales them.
	short := r.training.Short && !scaled             // Scaled gradients are not rounded again.
	gradients := part.Of(r.blocks.Sums)
	// Each task converts taskValues gradients. add needs the batch's number of shards to check that their sum cannot overflow.
	return parallel.Ranges(r.threads, len(gradients), taskValues, func(lo, hi int) error {
		return add(sums[lo:hi], gradients[lo:hi], r.training.Shards, short)
	})
}

// Reduce implements engine.Replica. It sums a part of Blocks.Sums over all workers, by calling sum, which is nil without peers.
func (r *replica) Reduce(part engine.Part, sum func(engine.Summands) error) error {
	b := r.blocks
	// Everything after the backbone is complete in Blocks.Exact, so there are no floats of a last shard (nil).
	if part.Lo >= b.Backbone.Hi {
		return Reduce(b, r.training, part, b.ExactOf(part), nil, sum)
	}
	// The backbone's sums are the exact sums of the earlier shards, plus the last shard's floats in Blocks.Sums.
	var earlierShards []int64
	if r.ownShards > 1 {
		earlierShards = r.backboneSums[part.Lo:part.Hi]
	}
	scaleShard(b, r.training, part) // The last shard has not passed through addShard, which scales the others.
	return Reduce(b, r.training, part, earlierShards, part.Of(b.Sums), sum)
}

// Extensions implements engine.Extended.
func (r *replica) Extensions() engine.Capability {
	return engine.ScalesGradients | engine.NestsReduce | engine.Interleaves
}

// Update implements engine.Replica.
func (r *replica) Update(lr float64, headOnly bool) error {
	return Update(r.blocks, r.training, lr, headOnly)
}

// Fetch implements engine.Replica. It has nothing to do, because Blocks is always up to date.
func (r *replica) Fetch() error { return nil }

// Close implements engine.Replica.
func (r *replica) Close() (err error) {
	if r.pooledNet != nil {
		err = r.pooledNet.Close()
	}
	return errors.Join(err, r.net.Close())
}
