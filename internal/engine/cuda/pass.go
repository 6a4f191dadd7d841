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
type tape struct {
	*replica
	n      int
	mode   engine.Mode
	stages [2]stageTape // by model.Stage
	// out has each stage's output on the host. That of the backbone is nil unless Forward.Maps was set.
	out [2][]float32
}

// stageTape is what the backward pass through a stage needs. Its program is nil if the tape holds nothing of that stage.
type stageTape struct {
	program *program
	memory  lower.Piece
}

// Embeddings implements engine.Tape.
func (t *tape) Embeddings() []float32 { return t.out[model.Head] }

// Maps implements engine.Tape.
func (t *tape) Maps() []float32 { return t.out[model.Backbone] }

// Release implements engine.Tape.
func (t *tape) Release() {
	for i := range t.stages {
		t.release(model.Stage(i))
	}
}

// release returns the tape's memory for a stage to the replica's pool.
func (t *tape) release(s model.Stage) {
	t.memory.Put(t.stages[s].memory)
	t.stages[s] = stageTape{}
}

var _ engine.ImageNormalizer = (*replica)(nil)

// NormalizesImages implements engine.ImageNormalizer. The engine takes images as bytes only if they are square.
func (r *replica) NormalizesImages() bool { return r.network.Input.H == r.network.Input.W }

// Forward implements engine.Replica.
func (r *replica) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	stages := opt.Stages.List()
	if r.closed {
		return nil, errClosed
	}
	if opt.Pooled {
		return nil, errors.New("cuda: feature mixup with all negatives is not implemented; use the engine xla, or set mix.hardest to 1 or more")
	}
	if err := x.Check(n, r.network.StageInput(stages[0])); err != nil {
		return nil, fmt.Errorf("cuda: forward: %w", err)
	}
	if err := r.device.enter(); err != nil {
		return nil, err
	}
	defer r.device.leave()
	t := &tape{replica: r, n: n, mode: opt.Mode}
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
	// take uploads the weights if the host has changed them, and pack then renews the copies that convolutions read.
	if err := t.take(); err != nil {
		return err
	}
	if err := t.pack(); err != nil {
		return err
	}
	// counts says whether the batch statistics of this pass are added to the sums of the step.
	counts := opt.Mode == engine.Train && opt.Stages == engine.Both && !opt.Repeat
	if counts {
		if err := t.device.zero(t.fixed[ofStatistics].Address, 4*int64(len(t.blocks.Buffers))); err != nil {
			return err
		}
	}
	// A run is one execution of a program's commands on the GPU. Each keeps its slab until this function returns, because the next
	// stage and the downloads below read its output there.
	runs := make([]*run, len(stages))
	for i, s := range stages {
		k := key{stage: s, mode: opt.In(s), n: t.n}
		if i == 0 && x.Floats == nil {
			k.pixels = pixels{x.Mean, x.Deviation}
		}
		var err error
		if runs[i], err = t.ready(k); err != nil {
			return err
		}
		defer runs[i].end()
		if i > 0 {
			err = runs[i].follow(runs[i-1])
		} else {
			err = runs[i].input(x)
		}
		if err == nil {
			err = runs[i].do()
		}
		if err != nil {
			return err
		}
	}
	for i, s := range stages {
		if s == model.Head || opt.Maps {
			t.out[s] = make([]float32, t.n*t.network.StageOutput(s).Size())
			if err := runs[i].output(t.out[s]); err != nil {
				return err
			}
		}
	}
	if !counts {
		return nil
	}
	// The batch statistics of this pass go to the host, which adds them to the step's exact sums.
	statistics := t.blocks.Statistics.Of(t.blocks.Sums)
	if err := t.device.bring(bytesOf(statistics), t.fixed[ofStatistics].Address); err != nil {
		return err
	}
	return host.CountForward(t.blocks, t.training)
}

// ready prepares a run of the forward pass of the program for k, and allocates the stage's memory on the tape.
func (t *tape) ready(k key) (*run, error) {
	p, err := t.programs.Get(k, func() (*program, error) { return newProgram(t.layout, k) })
	if err != nil {
		return nil, err
	}
	t.stages[k.stage].program = p
	if p.tape > 0 {
		if t.stages[k.stage].memory, err = t.memory.Get(p.tape); err != nil {
			return nil, err
		}
	}
	return t.run(p.forward, t.stages[k.stage].memory)
}

// input uploads the caller's rows as the input of the run.
func (r *run) input(x engine.Input) error {
	in := r.address(at(r.half.in))
	if x.Floats != nil {
		return r.device.send(in, bytesOf(x.Floats))
	}
	if err := r.device.send(in, x.Pixels); err != nil {
		return err
	}
	return r.device.send(r.address(at(r.half.mirrored)), bytesOf(x.Mirrored))
}

// follow copies the output of the run before to the input of this run.
func (r *run) follow(before *run) error {
	to, from := cu.DevicePtr(r.address(at(r.half.in))), cu.DevicePtr(before.address(at(before.half.out)))
	return r.device.check(cu.MemcpyDtoDAsync(to, from, r.half.in.Bytes, r.device.stream), "handing rows on")
}

// output downloads the result of the run.
func (r *run) output(dst []float32) error {
	return r.device.bring(bytesOf(dst), r.address(at(r.half.out)))
}

// Backward implements engine.Replica.
func (r *replica) Backward(x engine.Tape, dOut []float32, opt engine.Backward) ([]float32, error) {
	t, ok := x.(*tape)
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
	if want := t.n * r.network.StageOutput(last).Size(); len(dOut) != want {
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
	var last *run
	for i := len(stages) - 1; i >= 0; i-- {
		s := stages[i]
		defer t.release(s)
		h := t.stages[s].program.back()
		r, err := t.run(h, t.stages[s].memory)
		if err != nil {
			return nil, err
		}
		defer r.end()
		if last == nil {
			err = r.input(engine.Input{Floats: dOut})
		} else {
			err = r.follow(last)
		}
		if err == nil {
			err = r.do()
		}
		if err == nil && opt.Whole {
			// The shard is complete, so its gradients are added to the exact sums.
			err = t.sum(s)
		}
		if err != nil {
			return nil, err
		}
		last = r
	}
	if err := t.device.wait(); err != nil {
		return nil, err
	}
	// This engine reports all gradients of the backbone at once, after the pass has ended.
	if lo, hi := t.network.StageRange(model.Backbone); opt.Ready != nil && lo < hi {
		opt.Ready(lo, hi)
	}
	// Only a caller that has given feature maps to the forward pass, or has got them from it, gets their gradient.
	if opt.Stages != engine.HeadOnly || t.stages[model.Backbone].program != nil && t.Maps() == nil {
		return nil, nil
	}
	if size := t.n * t.network.Features.Size(); cap(t.dMaps) < size {
		t.dMaps = make([]float32, size)
	} else {
		t.dMaps = t.dMaps[:size]
	}
	return t.dMaps, last.output(t.dMaps)
}
