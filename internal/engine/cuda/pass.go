//go:build gpu

package cuda

import (
	"errors"
	"fmt"

	"gorgonia.org/cu"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// tape is the record of one forward pass through one or both stages. It implements engine.Tape.
//
// The embedded replica supplies the device, the network, the cache of programs and the pool of GPU memory (t.memory). Its blocks are the
// host's arrays of weights, statistics and sums, and fixed has the GPU memory that lasts as long as the replica, for each space.
// An execution is one run of the commands of a forward or backward pass, and embeds the replica too.
type tape struct {
	*replica
	rows   int
	mode   engine.Mode  // how batch norm has behaved; a pass in the mode Eval cannot go backward
	stages [2]stageTape // by model.Stage
	// outputs has each stage's output on the host. That of the backbone is nil unless Forward.Maps was set.
	outputs [2][]float32
}

// stageTape is what the backward pass through a stage needs. Its program is nil if the tape holds nothing of that stage.
type stageTape struct {
	program *program
	memory  lower.Piece // the GPU memory with the buffers that the backward pass reads; zero if there are none
}

// Embeddings implements engine.Tape.
func (t *tape) Embeddings() []float32 { return t.outputs[model.Head] }

// Maps implements engine.Tape.
func (t *tape) Maps() []float32 { return t.outputs[model.Backbone] }

// Release implements engine.Tape.
func (t *tape) Release() {
	for i := range t.stages {
		t.release(model.Stage(i))
	}
}

// release returns the tape's memory for a stage to the replica's pool. It does nothing the second time.
func (t *tape) release(s model.Stage) {
	t.memory.Put(t.stages[s].memory)
	t.stages[s] = stageTape{}
}

var _ engine.ImageNormalizer = (*replica)(nil)

// NormalizesImages implements engine.ImageNormalizer. The engine takes images as bytes only if they are square.
func (r *replica) NormalizesImages() bool { return r.network.Input.H == r.network.Input.W }

// Forward implements engine.Replica. It passes the n rows of x through the stages that opt names. The caller must release the tape.
func (r *replica) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	stages := opt.Stages.List()
	if r.closed {
		return nil, errClosed
	}
	if opt.Pooled { // The rows are features that are already pooled, which only that kind of mixup passes to the head.
		return nil, errors.New("cuda: feature mixup with all negatives is not implemented; use the engine xla, or set mix.hardest to 1 or more")
	}
	if err := x.Check(n, r.network.StageInput(stages[0])); err != nil {
		return nil, fmt.Errorf("cuda: forward: %w", err)
	}
	if err := r.device.enter(); err != nil {
		return nil, err
	}
	defer r.device.leave()
	t := &tape{replica: r, rows: n, mode: opt.Mode}
	if err := t.forward(x, stages, opt); err != nil {
		t.Release()
		_ = r.memory.Drain() // frees memory for a retry with fewer rows; the first error is the one reported
		return nil, fmt.Errorf("cuda: forward, %d rows: %w", n, err)
	}
	return t, nil
}

var errClosed = errors.New("cuda: the replica is closed")

// forward runs the stages one after the other, each on the output of the stage before.
func (t *tape) forward(x engine.Input, stages []model.Stage, opt engine.Forward) error {
	// The next two calls do nothing unless the weights have changed. Convolutions read copies of their own, which the second renews.
	if err := t.uploadWeights(); err != nil {
		return err
	}
	if err := t.copyConvWeights(); err != nil {
		return err
	}
	// The batch statistics of a row count once in a step, so not in a repeated pass, or in a pass through the head alone.
	addsStatistics := opt.Mode == engine.Train && opt.Stages == engine.Both && !opt.Repeat
	if addsStatistics {
		// The norms write their batch statistics to the space ofStatistics, which has a float for each running statistic (Buffers).
		if err := t.device.zero(t.fixed[ofStatistics].Address, floatBytes*int64(len(t.blocks.Buffers))); err != nil {
			return err
		}
	}
	// Each execution keeps its slab until this function returns, because the next stage and the downloads read its output there.
	executions := make([]*execution, len(stages))
	var previous *execution
	for i, s := range stages {
		key := programKey{stage: s, mode: opt.In(s), rows: t.rows} // In gives the mode Frozen to a backbone that is not trained.
		if i == 0 && x.Floats == nil {                             // The input is images as bytes, which the first program normalises itself.
			key.pixels = pixelNorm{x.Mean, x.Deviation}
		}
		e, err := t.prepareForward(key)
		if err != nil {
			return err
		}
		defer e.releaseSlab()
		if err := e.runAfter(previous, x); err != nil {
			return err
		}
		executions[i], previous = e, e
	}
	// The embeddings always go to the host, and the backbone's feature maps only on request.
	for i, s := range stages {
		if s == model.Head || opt.Maps {
			t.outputs[s] = make([]float32, t.rows*t.network.StageOutput(s).Size())
			if err := executions[i].downloadOutput(t.outputs[s]); err != nil {
				return err
			}
		}
	}
	if addsStatistics {
		return t.addStatistics()
	}
	return nil
}

// addStatistics downloads the batch statistics of a forward pass. The host adds them to the step's exact sums.
func (t *tape) addStatistics() error {
	// The statistics go to their range of the host's float sums. CountForward takes them from there, and also counts the pass.
	statistics := t.blocks.Statistics.Of(t.blocks.Sums)
	if err := t.device.download(bytesOf(statistics), t.fixed[ofStatistics].Address); err != nil {
		return err
	}
	return host.CountForward(t.blocks, t.training)
}

// runAfter runs the commands on the output of the previous execution, or on x if previous is nil.
func (e *execution) runAfter(previous *execution, x engine.Input) (err error) {
	if previous == nil {
		err = e.uploadInput(x)
	} else {
		err = e.copyInputFrom(previous)
	}
	if err != nil {
		return err
	}
	return e.runCommands()
}

// prepareForward prepares an execution of the forward pass of the program for k, and allocates the stage's memory on the tape.
// The program is built only on first use. The caller must end the execution.
func (t *tape) prepareForward(k programKey) (*execution, error) {
	p, err := t.programs.Get(k, func() (*program, error) { return newProgram(t.layout, k) })
	if err != nil {
		return nil, err
	}
	t.stages[k.stage].program = p
	if p.tapeBytes > 0 {
		t.stages[k.stage].memory, err = t.memory.Get(p.tapeBytes)
		if err != nil {
			return nil, err
		}
	}
	return t.newExecution(p.forward, t.stages[k.stage].memory)
}

// uploadInput uploads the caller's rows to the input buffer of the pass. Images as bytes come with a flag each, which says whether
// the GPU has yet to flip them.
func (e *execution) uploadInput(x engine.Input) error {
	in := e.address(placeOf(e.pass.in))
	if x.Floats != nil {
		return e.device.upload(in, bytesOf(x.Floats))
	}
	if err := e.device.upload(in, x.Pixels); err != nil {
		return err
	}
	return e.device.upload(e.address(placeOf(e.pass.mirrored)), bytesOf(x.Mirrored))
}

// copyInputFrom copies the output of the execution before to the input of this one, on the GPU. The copy is only queued on the stream.
func (e *execution) copyInputFrom(before *execution) error {
	to, from := cu.DevicePtr(e.address(placeOf(e.pass.in))), cu.DevicePtr(before.address(placeOf(before.pass.out)))
	return e.device.check(cu.MemcpyDtoDAsync(to, from, e.pass.in.Bytes, e.device.stream), "handing rows on")
}

// downloadOutput downloads the output of the pass: activations after a forward pass, and the input's gradient after a backward pass.
func (e *execution) downloadOutput(dst []float32) error {
	return e.device.download(bytesOf(dst), e.address(placeOf(e.pass.out)))
}

// Backward implements engine.Replica. dOut is the gradient with respect to the output of the last stage in opt.Stages. Each stage of a
// tape can go backward only once. The result is the gradient with respect to the feature maps after a pass through the head alone, if
// the caller has those maps, and is nil otherwise. It lies in the replica's memory, which the next call reuses.
func (r *replica) Backward(recorded engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	t, ok := recorded.(*tape)
	if !ok || t.replica != r {
		return nil, fmt.Errorf("cuda: backward: the tape is not of this replica")
	}
	stages := opt.Stages.List()
	last := stages[len(stages)-1]
	for _, s := range stages {
		switch {
		case r.closed:
			return nil, errClosed
		case t.stages[s].program == nil:
			return nil, fmt.Errorf("cuda: backward: the tape holds nothing of the %v: it has been released, or gone backward already", s)
		case t.mode == engine.Eval:
			return nil, fmt.Errorf("cuda: backward: a tape of an Eval forward cannot go backward: use Frozen")
		}
	}
	if want := t.rows * r.network.StageOutput(last).Size(); len(dOut) != want {
		return nil, fmt.Errorf("cuda: backward of the %v: the gradient has %d floats, the output %d", last, len(dOut), want)
	}
	if err := r.device.enter(); err != nil {
		return nil, err
	}
	defer r.device.leave()
	dMaps, err := t.backward(stages, dOut, opt)
	if err != nil {
		// As in Forward, the idle memory is freed, and the first error is the one reported.
		_ = r.memory.Drain()
		return nil, fmt.Errorf("cuda: backward: %w", err)
	}
	return dMaps, nil
}

// backward runs the backward passes of the stages, the last stage first, and releases their memory.
func (t *tape) backward(stages []model.Stage, dOut []float32, opt engine.Backward) ([]float32, error) {
	var previous *execution
	for i := len(stages) - 1; i >= 0; i-- {
		s := stages[i]
		// Memory and slab are kept until the function returns, because the next stage or the download reads this stage's output.
		defer t.release(s)
		stagePass := t.stages[s].program.backwardPass()
		e, err := t.newExecution(stagePass, t.stages[s].memory)
		if err != nil {
			return nil, err
		}
		defer e.releaseSlab()
		err = e.runAfter(previous, engine.Input{Floats: dOut})
		if err == nil && opt.Whole {
			// The shard is complete, so its gradients are added to the exact sums.
			err = t.addToExactSums(s)
		}
		if err != nil {
			return nil, err
		}
		previous = e
	}
	if err := t.device.wait(); err != nil {
		return nil, err
	}
	// This engine reports all gradients of the backbone at once, after the pass has ended. Ready is set only for the worker's last
	// shard, and [lo, hi) is the range of the backbone's parameters.
	if lo, hi := t.network.StageRange(model.Backbone); opt.Ready != nil && lo < hi {
		opt.Ready(lo, hi)
	}
	// Only a caller that has given feature maps to the forward pass, or has got them from it, gets their gradient. In the first case,
	// the tape has no program of the backbone.
	hostHasMaps := t.stages[model.Backbone].program == nil || t.Maps() != nil
	if opt.Stages != engine.HeadOnly || !hostHasMaps {
		return nil, nil
	}
	if size := t.rows * t.network.Features.Size(); cap(t.dMaps) < size {
		t.dMaps = make([]float32, size)
	} else {
		t.dMaps = t.dMaps[:size]
	}
	// previous is the head's backward pass, whose output is that gradient.
	return t.dMaps, previous.downloadOutput(t.dMaps)
}
