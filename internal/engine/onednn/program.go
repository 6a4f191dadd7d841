package onednn

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// key says what a program computes, and so identifies it in the cache of programs.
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
	workers   []*worker // the network's workers; if divided is set, also its spare workers, which it shares with other replicas
	divided   bool      // The mode is Eval and there are fewer rows than workers, so each row is divided into parts (parts.go).
	forward   *pass
	backward  *pass  // built on first use
	tapeBytes int64  // size of the tape that a forward pass needs
	sums      []sums // workspace of each norm: four vectors, each with a value for every row and channel
}

// newProgram builds the graph of a stage and its forward pass.
func (net *network) newProgram(k key) (*program, error) {
	g, err := net.newGraph(k.stage, k.mode, k.classTokenOnly)
	if err != nil {
		return nil, err
	}
	p := &program{key: k, net: net, graph: g, workers: net.workers}
	b := g.builder(k.n) // The ops emit their work into the builder, which groups it into sections and plans its memory.
	// In Eval mode with fewer rows than workers, each row is divided into enough parts to occupy them all, the spare ones included.
	if all := slices.Concat(net.workers, net.spare); k.mode == engine.Eval && k.n < len(all) {
		p.workers = all
		p.divided = true
		b.workers = len(all)
		b.parts = (len(all) + k.n - 1) / k.n // workers for each row, rounded up
	}
	for _, o := range g.ops {
		// admit begins a new section if the current one divides rows in a way that does not suit the op.
		b.admit(o.op)
		o.forward(b)
	}
	if p.forward, err = b.finish(); err != nil {
		return nil, err
	}
	p.tapeBytes = b.tapeBytesSoFar // The builder has added up the buffers that the backward pass reads.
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
		v.gradient = nil // The ops give gradients to the values while they emit their work, so all begin without one.
		// pinned is the last section in which no gradient may overwrite the buffer. So far there is none.
		v.buf.pinned = -1
	}
	for _, o := range slices.Backward(p.graph.ops) {
		// o.y is the op's output. A frozen value needs no gradient, so its op has no backward pass.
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
	n    int     // number of rows
	tape *tape   // the memory that the forward pass fills, and that the backward pass reads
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

// run provides the memory that a pass needs, and computes its sections in order. A pass has the sizes in bytes of its slab, of each
// worker's local buffers, and of the scratch memory that oneDNN needs in each worker.
func (r *execution) run(work *pass) error {
	net := r.net
	for _, w := range r.p.workers {
		if err := w.equip(net.lib, work.scratch, work.localBytes); err != nil { // This grows the worker's memory if necessary.
			return err
		}
	}
	slab, err := net.memory.Get(inPages(work.slabBytes)) // The pool lends the slab. inPages rounds a large size up to huge pages.
	if err != nil {
		return err
	}
	defer net.memory.Put(slab)
	r.slab = slab.Address
	if r.p.divided { // The sections are short, so the threads stay awake between them.
		return r.runAsTeam(work.sections)
	}
	for _, s := range work.sections {
		if err := r.runSection(s); err != nil {
			return err
		}
	}
	return nil
}

// runSection computes the tasks of a section in parallel, and then concludes it. A section has spans of rows, each of which goes through
// all its steps, and extra tasks that run beside these. Its parts is the number of parts of a row, which is 1 unless rows are divided.
func (r *execution) runSection(s *section) error {
	err := parallel(r.p.freeWorkers(), s.taskCount(), func(w *worker, i int) { r.runTask(s, w, i) })
	if err == nil {
		r.conclude(s)
	}
	return err
}

// taskCount counts the extra work of a section and the parts of its spans.
func (s *section) taskCount() int { return len(s.extra) + len(s.spans)*s.parts }

// runTask computes task i of a section. The extra tasks come first. Each further task takes one part of one span through all steps.
// The steps read their part from w.part, and leave an error in w.err, where parallel finds it.
func (r *execution) runTask(s *section, w *worker, i int) {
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

// conclude runs the functions that follow all tasks of a section, in order and on the calling goroutine. They add up sums over spans.
func (r *execution) conclude(s *section) {
	for _, do := range s.after {
		do(r)
	}
}

// report tells the caller, through ready, that the gradients of some parameters are complete. It skips model.None, which stands for
// a parameter that a layer lacks.
func (r *execution) report(refs ...model.Ref) {
	for _, ref := range refs {
		if ref != model.None && r.ready != nil {
			p := r.net.model.Params[ref]
			r.ready(p.Offset, p.Offset+p.Size)
		}
	}
}
