package onednn

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// key says what a program computes.
type key struct {
	stage          model.Stage
	mode           engine.Mode
	n              int  // number of rows
	classTokenOnly bool // only the class token is computed after the last attention, see classTokenLayers
}

// program is one stage over n rows, forward and backward. It serves any number of tapes, one call at
// a time. A tape is the memory of one forward pass, which its backward pass reads.
type program struct {
	key
	net       *network
	graph     *graph
	workers   []*worker // the network's workers, and with few rows also its spare workers
	divided   bool      // it has fewer rows than workers, see parts.go
	forward   *pass
	backward  *pass // built on first use
	tapeBytes int64
	sums      []sums // workspace of each norm
}

// newProgram builds the graph of a stage and its forward pass.
func (net *network) newProgram(k key) (*program, error) {
	g, err := net.newGraph(k.stage, k.mode, k.classTokenOnly)
	if err != nil {
		return nil, err
	}
	p := &program{key: k, net: net, graph: g, workers: net.workers}
	b := g.builder(k.n)
	// In Eval mode with fewer rows than workers, each row is divided into enough parts to occupy them all, the spare ones included.
	if all := slices.Concat(net.workers, net.spare); k.mode == engine.Eval && k.n < len(all) {
		p.workers = all
		p.divided = true
		b.workers = len(all)
		b.parts = (len(all) + k.n - 1) / k.n
	}
	for _, o := range g.ops {
		// admit begins a new section if the current one divides rows in a way that does not suit the op.
		b.admit(o.op)
		o.forward(b)
	}
	if p.forward, err = b.finish(); err != nil {
		return nil, err
	}
	p.tapeBytes = b.tape
	for _, norm := range g.norms {
		size := k.n * norm.channels
		p.sums = append(p.sums, sums{make([]float32, size), make([]float32, size), make([]float32, size), make([]float32, size)})
	}
	return p, nil
}

// freeWorkers returns the workers that the program can use now. Spare workers are left out while another replica computes.
func (p *program) freeWorkers() []*worker {
	// busy counts the forward passes in progress in all replicas that share their threads, this one included.
	if p.net.busy != nil && p.net.busy.Load() > 1 {
		return p.net.workers
	}
	return p.workers
}

// backwardPass returns the backward pass, and builds it on first use.
func (p *program) backwardPass() (*pass, error) {
	if p.backward != nil {
		return p.backward, nil
	}
	b := p.graph.builder(p.n)
	for _, v := range p.graph.values {
		v.gradient = nil
		// pinned is the last section in which no gradient may overwrite the buffer. So far there is none.
		v.buf.pinned = -1
	}
	for _, o := range slices.Backward(p.graph.ops) {
		frozenOutput := o.y != nil && o.y.frozen
		if !frozenOutput {
			o.backward(b)
		}
	}
	backward, err := b.finish()
	if err == nil {
		p.backward = backward
	}
	return backward, err
}

// execution is one run of one pass of a program.
type execution struct {
	net  *network
	p    *program
	n    int // number of rows
	tape *tape
	slab uintptr // address of the slab, which run holds while the pass lasts

	// x and out are the stage's input and output, as the caller's plain floats. dOut is the gradient of out, and dMaps that of a head's x.
	x, out, dOut, dMaps []float32
	// ready, if not nil, gets each range of the parameter vector whose gradients are complete.
	ready func(lo, hi int)
}

// at is the address of a buffer for a span's rows, or 0 for no buffer. b.At is the buffer's offset, and b.row the bytes of a row.
func (r *execution) at(w *worker, b *buffer, s span) uintptr {
	switch {
	case b == nil:
		return 0
	case b.onTape:
		return r.tape.memory.Address + uintptr(b.At+int64(s.lo)*b.row)
	// A local buffer lies in the worker's own memory, and holds only the span that the worker is computing.
	case b.local:
		return w.local.Address + uintptr(b.At)
	}
	return r.slab + uintptr(b.At+int64(s.lo)*b.row)
}

// run provides the memory that a pass needs, and computes its sections in order.
func (r *execution) run(todo *pass) error {
	net := r.net
	for _, w := range r.p.workers {
		if err := w.equip(net.lib, todo.scratch, todo.local); err != nil {
			return err
		}
	}
	slab, err := net.memory.Get(inPages(todo.slab))
	if err != nil {
		return err
	}
	defer net.memory.Put(slab)
	r.slab = slab.Address
	if r.p.divided {
		return r.runAsTeam(todo.sections)
	}
	for _, s := range todo.sections {
		if err := r.section(s); err != nil {
			return err
		}
	}
	return nil
}

// section computes the tasks of a section in parallel, and then concludes it.
func (r *execution) section(s *section) error {
	err := parallel(r.p.freeWorkers(), s.tasks(), func(w *worker, i int) { r.task(s, w, i) })
	if err == nil {
		r.conclude(s)
	}
	return err
}

// tasks counts the extra work of a section and the parts of its spans.
func (s *section) tasks() int { return len(s.extra) + len(s.spans)*s.parts }

// task computes task i of a section. The extra tasks come first. Each further task takes one part of one span through all steps.
func (r *execution) task(s *section, w *worker, i int) {
	if i < len(s.extra) {
		s.extra[i](r, w)
		return
	}
	spanTask := i - len(s.extra)
	w.part = spanTask % s.parts
	for _, do := range s.steps {
		do(r, w, s.spans[spanTask/s.parts])
		if w.err != nil {
			return
		}
	}
}

// conclude does what follows the tasks of a section.
func (r *execution) conclude(s *section) {
	for _, do := range s.after {
		do(r)
	}
}

// report tells the caller, through ready, that the gradients of some parameters are complete.
func (r *execution) report(refs ...model.Ref) {
	for _, ref := range refs {
		if ref != model.None && r.ready != nil {
			p := r.net.model.Params[ref]
			r.ready(p.Offset, p.Offset+p.Size)
		}
	}
}
