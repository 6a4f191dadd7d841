package gorgonia

import (
	"errors"
	"fmt"
	"runtime"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// key says what a program computes.
type key struct {
	stage model.Stage // the backbone or the head
	mode  engine.Mode // how batch norm behaves; engine.Eval has no backward pass
	n     int         // number of rows
}

// program is one stage over n rows as a Gorgonia graph, differentiated by Gorgonia, with the machine
// that runs it. One program serves one tape at a time, that is, one forward pass whose activations are kept. Its
// methods are called in the order forward, backward if there is one, and reset.
//
// The forward and the backward pass are one run of the machine in two parts. Between the output and the gradients lies
// the pause op. The first time it is reached, it keeps the output and stops the machine with an error. When the
// machine is run again it goes on from the same instruction, and pause now yields the gradient that
// the caller passed.
type program struct {
	key
	// salt offsets the IDs of the ops, and so changes their hashes; see newProgram.
	salt  uint32
	net   *network // has the model, and the arena from which the ops borrow their outputs
	graph *gg.ExprGraph
	x     *gg.Node // the stage's input

	tapped      gg.Nodes          // the parameters of a user's layers (custom.go), whose gradients Gorgonia must derive
	frozen      map[*gg.Node]bool // nodes that depend on nothing trained, and so need no gradient
	addsIdleOps bool              // set while the backward ops of a frozen node are added; they will compute nothing
	ops         []*op             // this package's operations in the graph; assembler.apply adds them
	vm          gg.VM             // Gorgonia's tape machine
	dx          *op               // computes the gradient with respect to the input, if there is a backward pass

	// out is the output of the forward pass; the caller must not use it after reset.
	// dOut and ready are the arguments of backward, and are set only while it runs.
	out          []float32
	paused       bool // the forward pass has reached the pause
	dOut         []float32
	ready        func(lo, hi int)
	depthFactors []float32 // factors of stochastic depth, set before forward; see engine.Forward.Keep
}

// errPause stops the machine after the forward pass. It is no failure.
var errPause = errors.New("paused between forward and backward")

var errCollision = errors.New("two operations have the same hash")

// newProgram builds the program of k. Gorgonia merges nodes whose 32-bit hashes are equal without
// comparing them, so a graph with a hash collision is built again with another salt.
func (net *network) newProgram(k key) (*program, error) {
	const lastSalt = 8
	for salt := uint32(0); ; salt++ {
		// Salts lie 2^20 apart, so that the IDs of one attempt do not recur in the next.
		p, err := net.buildProgram(k, salt<<20)
		if !errors.Is(err, errCollision) || salt == lastSalt {
			return p, err
		}
	}
}

// buildProgram builds, differentiates and compiles the graph of k.
func (net *network) buildProgram(k key, salt uint32) (p *program, err error) {
	defer func() {
		if r := recover(); r != nil { // Gorgonia panics where a graph cannot be compiled
			err = fmt.Errorf("gorgonia: building the %v: %v", k.stage, r)
		}
	}()
	p = &program{key: k, salt: salt, net: net, graph: gg.NewGraph(), frozen: map[*gg.Node]bool{}}
	inputShape := net.model.StageInput(k.stage)
	// The input has 4 dimensions: rows, channels, height and width.
	p.x = gg.NewTensor(p.graph, gg.Float32, 4, gg.WithShape(p.batchShape(inputShape)...), gg.WithName("x"))
	p.frozen[p.x] = !p.wantsInputGradient()
	// The assembler adds the ops of the stage's layers to the graph. y is the node of their output.
	y, _, err := assembler{p}.layers(net.model.Layers(k.stage), p.x, inputShape)
	if err != nil {
		return nil, fmt.Errorf("gorgonia: %w", err)
	}
	if err := p.differentiate(y); err != nil {
		return nil, fmt.Errorf("gorgonia: differentiating the %v: %w", k.stage, err)
	}
	if err := p.checkHashes(); err != nil {
		return nil, fmt.Errorf("gorgonia: building the %v: %w", k.stage, err)
	}
	p.countUses()
	p.vm = gg.NewTapeMachine(p.graph)
	// The machine comes with a finalizer that has nothing to do without a GPU, but would keep the
	// machine, the graph and the ops, which refer to each other in a circle, from being collected.
	runtime.SetFinalizer(p.vm, nil)
	return p, nil
}

// batchShape returns the shape of the program's n rows, if each row has the shape s.
func (p *program) batchShape(s model.Shape) tensor.Shape { return tensor.Shape{p.n, s.C, s.H, s.W} }

// differentiate puts the pause after the output, and has Gorgonia derive the gradients with respect to the input and to
// all parameters of a user's graph. This package's ops add the gradients of their own parameters as they run.
func (p *program) differentiate(y *gg.Node) error {
	pauseOp := &op{name: "pause", out: y.Shape(), run: p.pause}
	dy, err := assembler{p}.apply(pauseOp, y) // The output of the pause is the caller's gradient with respect to y.
	if err != nil || p.mode == engine.Eval {
		return err
	}
	if y == p.x { // A stage without layers passes that gradient on.
		p.dx = pauseOp
		return nil
	}
	grads, err := gg.Backpropagate(gg.Nodes{y}, gg.Nodes{dy}, append(gg.Nodes{p.x}, p.tapped...))
	if err != nil {
		return err
	}
	return p.keepInputGradient(grads[0]) // The first gradient is that of p.x. The ops of a user's parameters add the others themselves.
}

// wantsInputGradient reports whether backward returns a gradient. The head passes one back to the backbone, whose own input, the
// images, needs none.
func (p *program) wantsInputGradient() bool { return p.stage == model.Head }

// keepInputGradient ends the graph in an op that holds the gradient with respect to the input.
func (p *program) keepInputGradient(dx *gg.Node) error {
	p.dx = &op{name: "input'", out: dx.Shape()} // The prime marks an op of the backward pass.
	p.dx.run = func(dst []float32, in [][]float32) error {
		if p.wantsInputGradient() {
			copy(dst, in[0])
		}
		return nil
	}
	_, err := assembler{p}.apply(p.dx, dx)
	return err
}

// pause is the kernel of the op between the forward and the backward pass. in[0] is the stage's output, and dst gets the gradient
// with respect to it. dOut is nil during the forward pass.
func (p *program) pause(dst []float32, in [][]float32) error {
	if p.dOut == nil {
		p.out, p.paused = in[0], true
		return errPause
	}
	copy(dst, p.dOut)
	return nil
}

// checkHashes returns errCollision if an op has the same hash as another node, with which Gorgonia would merge it.
func (p *program) checkHashes() error {
	byHash := map[uint32]*gg.Node{}
	for _, n := range p.graph.AllNodes() {
		other := byHash[n.Hashcode()]
		byHash[n.Hashcode()] = n
		if other == nil || other == n {
			continue
		}
		// Gorgonia's own operations may share a hash. Only a collision that involves one of this package's ops, or a node without an
		// operation (an input or a parameter), is an error.
		_, isOwn := n.Op().(*op)
		_, otherIsOwn := other.Op().(*op)
		if isOwn || otherIsOwn || n.Op() == nil || other.Op() == nil {
			return errCollision
		}
	}
	return nil
}

// countUses tells every op how many consumers it has. Its output buffer is recycled, that is, returned to the arena, once they have
// all run. An op that Gorgonia's own operations read is never recycled within a run, since they may return views of their inputs.
func (p *program) countUses() {
	const neverRecycled = -1 // a value of op.uses
	ownOps := map[*op]bool{}
	for _, o := range p.ops {
		for _, in := range o.inputs {
			if in != nil { // It is nil for an input that no op of this package computes.
				in.uses++
			}
		}
		ownOps[o] = true
	}
	for _, n := range p.graph.AllNodes() {
		if o, ok := n.Op().(*op); ok && ownOps[o] {
			continue
		}
		// n is one of Gorgonia's own nodes. The edges of the graph lead from a node to its inputs.
		inputs := p.graph.From(n.ID())
		for inputs.Next() {
			if in, ok := inputs.Node().(*gg.Node).Op().(*op); ok {
				in.uses = neverRecycled
			}
		}
	}
	// backward returns the buffer of this op to the caller, so it must not be recycled either.
	if p.dx != nil {
		p.dx.uses = neverRecycled
	}
}

// forward runs the machine up to the pause, and leaves the output in p.out. x is not copied.
func (p *program) forward(x []float32) error {
	value := tensor.New(tensor.WithShape(p.x.Shape()...), tensor.WithBacking(x))
	if err := gg.Let(p.x, value); err != nil {
		return err
	}
	p.out, p.paused, p.dOut = nil, false, nil
	// Reaching the pause makes RunAll return an error, which is the successful case here.
	err := p.vm.RunAll()
	if p.paused {
		return nil
	}
	if err == nil {
		return errors.New("the machine ran past the pause")
	}
	return err
}

// backward runs the rest, given the gradient with respect to the output. For the head, it returns the gradient with respect to the
// input, which is valid until reset; for the backbone, nil. ready, if not nil, is called with the range of each parameter in the
// flat block of weights as soon as its gradient is complete.
func (p *program) backward(dOut []float32, ready func(lo, hi int)) ([]float32, error) {
	p.dOut, p.ready = dOut, ready
	err := p.vm.RunAll()
	p.dOut, p.ready = nil, nil
	if err != nil || !p.wantsInputGradient() {
		return nil, err
	}
	return p.dx.buf, nil
}

// reset makes the program ready for the next forward and gives its buffers back to the arena.
func (p *program) reset() {
	p.vm.Reset()
	for _, o := range p.ops {
		o.release()
	}
	p.out = nil
}
