package onednn

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// network is an opened network, and implements host.Net. It has the programs and the memory that they share. A program (program.go)
// is one stage's graph as sections of work, for one mode and one number of rows.
type network struct {
	lib              *library // the shim
	model            *model.Network
	classTokenLayers [][]model.Layer // the layers of each stage that compute only the class token after the last attention; nil if that saves nothing
	mem              *host.Memory    // the caller's weights, gradients and statistics; not to be confused with memory
	bf16             bool            // the backbone's activations are bfloat16
	channelsLast     bool            // the backbone keeps its activations with channels last
	paired           bool            // our own kernels multiply in bfloat16
	workers          []*worker       // one for each thread
	spare            []*worker       // extra workers for calls with few rows, see Sharing
	busy             *atomic.Int32   // number of forward passes in progress in the networks that share the spare threads; may be nil
	memory           *lower.Pool     // this engine's own memory for activations: tapes and slabs
	l2Epsilon        []float64       // holds only model.L2Eps, which kernels take by its address

	programs *lower.Cache[key, *program] // the programs that have been built
	convs    map[convKey]*convolution    // the convolutions, which programs share with their packed weights
	probed   map[probeKey]bool           // whether a kernel gives the same bits as for one row (probe.go); shared by all convolutions
	dMaps    []float32                   // the gradient of the feature maps, which each backward pass of the head reuses
}

// convKey identifies a convolution of a network. One layer can have several, since Eval mode folds norms into its weights.
type convKey struct {
	w    model.Ref // the layer's weights
	fold bool      // a batch norm or layer scale is folded into them
	base geometry  // the shape and the options
}

// param returns the values of a parameter, in the caller's memory.
func (net *network) param(ref model.Ref) []float32 {
	return net.model.Params[ref].Slice(net.mem.Params)
}

// grad returns the gradient of a parameter, to which the backward pass adds.
func (net *network) grad(ref model.Ref) []float32 {
	return net.model.Params[ref].Slice(net.mem.Grads)
}

// buffer returns a running statistic of a batch norm. It has nothing to do with the type buffer.
func (net *network) buffer(ref model.Ref) []float32 {
	return net.model.Buffers[ref].Slice(net.mem.Buffers)
}

// bufferSum returns the sum of the batch statistics that the step has collected for a running statistic.
func (net *network) bufferSum(ref model.Ref) []float32 {
	return net.model.Buffers[ref].Slice(net.mem.BufferSums)
}

// precision returns 1 if the activations of a stage are bfloat16, and otherwise 0; library.find takes this number. The head, whose
// work is small, always computes in single precision.
func (net *network) precision(s model.Stage) int { return asInt(net.bf16 && s == model.Backbone) }

// layer returns the convolution of a layer. The first call creates it, without primitives. w and bias are the layer's parameters, and
// base has its shape and options, in which a flag is 0 or 1. fold is the batch norm or layer scale that Eval mode folds into the
// weights, or nil.
func (net *network) layer(name string, w, bias model.Ref, fold model.Layer, base geometry) *convolution {
	k := convKey{w, fold != nil, base}
	if c := net.convs[k]; c != nil {
		return c
	}
	if net.probed == nil {
		net.probed = map[probeKey]bool{}
	}
	c := &convolution{
		lib: net.lib, name: name, w: w, b: bias, fold: fold, base: base,
		weightCount: int64(net.model.Params[w].Size), probed: net.probed,
	}
	// A batched layer takes many rows together with our own kernels, perhaps as a matrix product. These round differently, so the
	// model must allow them, unless the products are in bfloat16. They exist only for the blocked layout.
	if (net.model.BatchedKernels || base.paired != 0) && base.channelsLast == 0 && base.packed == 0 {
		c.matmul = net.lib.suitsMatmul(base)
		c.batched = c.matmul || suitsBatched(base)
	}
	net.convs[k] = c
	return c
}

// convolution is like layer, for the blocked layout, but also makes the primitives for one row, in all directions that can be needed.
func (net *network) convolution(name string, w, bias model.Ref, fold model.Layer, base geometry) (*convolution, error) {
	c := net.layer(name, w, bias, fold, base)
	if c.batched || base.packed != 0 { // Such a layer needs no primitives.
		return c, nil
	}
	directions := []int{forward, backwardData, backwardWeights}
	if fold != nil || base.relu != 0 { // Only Eval mode folds a layer or fuses a ReLU.
		directions = []int{forward}
	}
	for _, d := range directions {
		if d == backwardData && base.plainInput != 0 {
			continue // plain images have no gradient
		}
		if err := c.prepare(d, 1); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Forward implements host.Net. It runs a stage on the n rows in x.
func (net *network) Forward(stage model.Stage, mode engine.Mode, x []float32, n int) (host.Tape, error) {
	if net.busy != nil {
		net.busy.Add(1)
		defer net.busy.Add(-1)
	}
	// The layers for the class token alone are cheaper, and serve unless the caller needs whole feature maps (mem.Maps).
	classTokenOnly := net.classTokenLayers != nil && !net.mem.Maps
	t, err := net.forward(key{stage, mode, n, classTokenOnly}, x)
	if err != nil {
		return nil, fmt.Errorf("onednn: forward of the %v, %d rows: %w", stage, n, err)
	}
	return t, nil
}

// forward runs the forward pass of the program for k on the rows x, and returns a new tape. It builds the program on first use.
func (net *network) forward(k key, x []float32) (*tape, error) {
	p, err := net.programs.Get(k, func() (*program, error) { return net.newProgram(k) })
	if err != nil {
		return nil, err
	}
	if err := p.checkEnoughRows(); err != nil {
		return nil, err
	}
	if err := net.refreshPackedWeights(p); err != nil {
		return nil, err
	}
	t, err := net.newTape(p)
	if err != nil {
		return nil, err
	}
	call := &execution{net: net, p: p, n: k.n, tape: t, x: x, out: t.out}
	// Norms with running statistics, and layer scales, set their coefficients on the tape, since these do not depend on the rows.
	for _, norm := range p.graph.norms {
		norm.setFixedCoefficients(call)
	}
	for _, prepareWeights := range p.graph.weightPreparations {
		prepareWeights(net)
	}
	if err := call.run(p.forward); err != nil {
		t.Release()
		return nil, err
	}
	return t, nil
}

// refreshPackedWeights packs again the weights of those convolutions of a program whose parameters have changed. Packed weights are a
// copy in the layout that a kernel reads.
func (net *network) refreshPackedWeights(p *program) error {
	// Weights are packed for the forward pass, and in training also for the input gradient. Each direction of a layer is one task.
	directions := 2
	if p.mode == engine.Eval {
		directions = 1
	}
	stale := slices.DeleteFunc(slices.Clone(p.graph.convs), func(c *convolution) bool { return c.isFresh(net, directions) })
	err := parallel(p.freeWorkers(), len(stale)*directions, func(w *worker, i int) {
		// The last layers have the most weights, so their tasks come first.
		fromLast, direction := i/directions, i%directions
		stale[len(stale)-1-fromLast].refresh(w, net, direction)
	})
	// The buffers that the workers have lent for scaled weights are dropped.
	for _, w := range p.workers {
		w.scaled = nil
	}
	return err
}

// checkEnoughRows refuses batch statistics over a single value, whose unbiased variance does not exist.
func (p *program) checkEnoughRows() error {
	for _, norm := range p.graph.norms {
		if norm.kind == ofBatch && int64(p.n)*norm.area < 2 { // area is the number of pixels of a row.
			return fmt.Errorf("batch norm %s sees one value per channel: use more rows in a call, or frozen batch norm", norm.bn.Name)
		}
	}
	return nil
}

// Backward implements host.Net.
func (net *network) Backward(t host.Tape, dOut []float32, ready func(lo, hi int)) ([]float32, error) {
	ownTape := t.(*tape)
	defer ownTape.Release()
	dMaps, err := net.backward(ownTape, dOut, ready)
	if err != nil {
		return nil, fmt.Errorf("onednn: backward of the %v: %w", ownTape.p.stage, err)
	}
	return dMaps, nil
}

// backward runs the backward pass of a tape's program. For the head it returns the gradient of the feature maps, which the next
// call overwrites. ready is told each range of parameters whose gradients are complete.
func (net *network) backward(t *tape, dOut []float32, ready func(lo, hi int)) ([]float32, error) {
	p := t.p
	backwardPass, err := p.backwardPass()
	if err != nil {
		return nil, err
	}
	call := &execution{net: net, p: p, n: p.n, tape: t, dOut: dOut, ready: ready}
	if p.stage == model.Head {
		size := p.n * p.graph.in.shape.Size()
		if cap(net.dMaps) < size {
			net.dMaps = make([]float32, size)
		}
		call.dMaps = net.dMaps[:size]
	}
	return call.dMaps, call.run(backwardPass)
}

// Close implements host.Net.
func (net *network) Close() error {
	for _, c := range net.convs {
		c.close()
	}
	for _, w := range slices.Concat(net.workers, net.spare) {
		w.release(net.lib)
	}
	net.programs, net.convs, net.dMaps = nil, nil, nil
	return net.memory.Close()
}

// tape is the memory of one forward pass.
type tape struct {
	p      *program    // nil once the tape is released
	memory lower.Piece // the kept activations, outside Go's heap
	norms  []affine    // what each norm saves for its backward pass, in the order of graph.norms
	out    []float32   // the stage's output, in Go's heap
	keep   []float32   // each row's factors of stochastic depth, see dropOp
}

// newTape returns a tape for one forward pass of a program. Its memory goes back to the pool with Release.
func (net *network) newTape(p *program) (*tape, error) {
	memory, err := net.memory.Get(inPages(p.tapeBytes))
	if err != nil {
		return nil, err
	}
	t := &tape{p: p, keep: net.dropFactors(p), memory: memory, out: make([]float32, p.n*p.graph.out.shape.Size())}
	for _, norm := range p.graph.norms {
		size := norm.coefficientCount(p.n)
		t.norms = append(t.norms, affine{
			a: make([]float32, size), b: make([]float32, size), mean: make([]float32, size), inverse: make([]float64, size),
		})
	}
	return t, nil
}

// Out implements host.Tape.
func (t *tape) Out() []float32 { return t.out }

// Release implements host.Tape.
func (t *tape) Release() {
	if t.p == nil {
		return
	}
	t.p.net.memory.Put(t.memory)
	*t = tape{}
}
