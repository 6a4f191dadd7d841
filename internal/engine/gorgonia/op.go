package gorgonia

import (
	"encoding/binary"
	"fmt"
	"hash"
	"hash/fnv"
	"slices"

	"github.com/chewxy/hm"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// op is a Gorgonia operation on float32 tensors, made of two closures: run computes the output, and diff
// builds the gradient. All kernels of this package are ops.
//
// An op borrows its output from the network's arena when it runs and gives it back when its last
// consumer has run. The number of consumers is known once the graph is complete, so a buffer is
// reused as early as the graph allows; the tape machine alone would keep one per node.
//
// Whoever creates an op sets name, out and run, and perhaps diff and learned. assembler.apply and program.countUses set what
// connects it to the graph. The exported methods implement Gorgonia's interfaces Op and SDOp.
type op struct {
	p    *program // the program whose graph has the op
	id   uint32   // distinguishes ops of the same name: Gorgonia merges nodes of equal hash
	name string
	out  tensor.Shape // shape of the output

	// run computes out from in. The previous content of out is arbitrary.
	run func(out []float32, in [][]float32) error
	// diff adds the nodes that compute the gradient with respect to each input, and returns them. out is the op's own node, and
	// grad the gradient with respect to it. Without diff the op is not differentiable.
	diff    func(in gg.Nodes, out, grad *gg.Node) (gg.Nodes, error)
	learned []model.Ref // parameters on which the output depends beside the inputs
	idle    bool        // nothing needs the output, so run is skipped

	// inputs has the op that computes each input, or nil if the input is not an op. inputTypes and inputValues have Gorgonia's type
	// of each input and its values in the present run. buf is the output, while it is borrowed from the arena.
	inputs      []*op
	inputTypes  []hm.Type
	uses        int // number of consumers; if negative, the output is kept until the program is reset
	pendingUses int // consumers that have yet to run in this pass
	buf         []float32
	inputValues [][]float32
}

// apply adds o to the graph, and returns its node. children are the nodes of its inputs.
func (p assembler) apply(o *op, children ...*gg.Node) (*gg.Node, error) {
	// The salt gives all ops other hashes when a graph is built again after a collision (newProgram).
	o.id = p.salt + uint32(len(p.ops)+1)
	o.p = p.program
	for _, c := range children {
		producer, _ := c.Op().(*op) // It is nil for an input of the graph, and for Gorgonia's own operations.
		o.inputs = append(o.inputs, producer)
		o.inputTypes = append(o.inputTypes, c.Type())
	}
	o.inputValues = make([][]float32, len(children))
	node, err := gg.ApplyOp(o, children...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.name, err)
	}
	p.ops = append(p.ops, o)
	o.idle = p.addsIdleOps // SymDiff sets p.idle while it adds the backward pass of a frozen node.
	// The node needs no gradient if neither its own parameters nor anything before it is trained.
	trainedBefore := slices.ContainsFunc(children, func(c *gg.Node) bool { return !p.frozen[c] })
	p.frozen[node] = !p.net.model.Trains(o.learned...) && !trainedBefore
	return node, nil
}

// Do runs the kernel; Gorgonia calls it with the values of the inputs. The result shares the op's buffer, so it is valid only
// until the last consumer has run.
func (o *op) Do(values ...gg.Value) (gg.Value, error) {
	for i, v := range values {
		x, err := floats(v)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		o.inputValues[i] = x
	}
	o.release() // The op may still hold its output of an earlier run.
	// An idle op still needs an output of the right shape, for Gorgonia to pass on.
	o.buf = o.p.net.arena.get(o.out.TotalSize())
	o.pendingUses = o.uses
	y := o.buf
	if !o.idle {
		if err := o.run(y, o.inputValues); err != nil {
			return nil, err
		}
	}
	o.releaseInputs()
	return tensor.New(tensor.WithShape(o.out...), tensor.WithBacking(y)), nil
}

// releaseInputs tells the inputs that this op has run. An input whose last consumer it was returns its buffer to the arena.
func (o *op) releaseInputs() {
	for _, in := range o.inputs {
		if in == nil || in.uses < 0 {
			continue
		}
		in.pendingUses--
		if in.pendingUses == 0 {
			in.release()
		}
	}
}

// release gives the output's buffer back.
func (o *op) release() {
	if o.buf != nil {
		o.p.net.arena.put(o.buf)
		o.buf = nil
	}
}

// floats returns the values of a contiguous float32 tensor.
func floats(v gg.Value) ([]float32, error) {
	t, ok := v.(*tensor.Dense)
	if !ok {
		return nil, fmt.Errorf("the engine computes with dense tensors, not %T", v)
	}
	x, ok := t.Data().([]float32)
	if !ok || t.RequiresIterator() {
		return nil, fmt.Errorf("the engine computes with contiguous float32 tensors, not %v of %v", t.Shape(), t.Dtype())
	}
	return x, nil
}

// Arity is the number of inputs.
func (o *op) Arity() int { return len(o.inputTypes) }

// Type is the function type that Gorgonia unifies with the inputs' types.
func (o *op) Type() hm.Type {
	out := gg.TensorType{Dims: len(o.out), Of: tensor.Float32}
	// The limit on the capacity makes append copy the types.
	return hm.NewFnType(append(o.inputTypes[:len(o.inputTypes):len(o.inputTypes)], out)...)
}

// InferShape returns the output's shape.
func (o *op) InferShape(...gg.DimSizer) (tensor.Shape, error) { return o.out.Clone(), nil }

// ReturnsPtr says that the output is not a copy.
func (o *op) ReturnsPtr() bool { return true }

// CallsExtern says that nothing is batched for an external device.
func (o *op) CallsExtern() bool { return false }

// OverwritesInput returns the index of the input that the op overwrites. -1 stands for none.
func (o *op) OverwritesInput() int { return -1 }

// WriteHash makes every op distinct.
func (o *op) WriteHash(h hash.Hash) {
	_, _ = h.Write([]byte(o.name))
	_, _ = h.Write(binary.LittleEndian.AppendUint32(nil, o.id))
}

// Hashcode is the 32-bit form of WriteHash.
func (o *op) Hashcode() uint32 {
	h := fnv.New32a()
	o.WriteHash(h)
	return h.Sum32()
}

// String names the op in Gorgonia's errors.
func (o *op) String() string { return o.name }

// DiffWRT says by which inputs the op can be differentiated: all or none.
func (o *op) DiffWRT(int) []bool { return slices.Repeat([]bool{o.diff != nil}, len(o.inputTypes)) }

// SymDiff lets the op build its own gradient.
func (o *op) SymDiff(in gg.Nodes, out, grad *gg.Node) (gg.Nodes, error) {
	if o.diff == nil {
		return nil, fmt.Errorf("%s cannot be differentiated", o.name)
	}
	// The ops that diff adds for a frozen node must be in the graph, but compute nothing.
	o.p.addsIdleOps = o.p.frozen[out]
	defer func() { o.p.addsIdleOps = false }()
	return o.diff(in, out, grad)
}
