package gorgonia

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/registry"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// Builder adds a user's layer to the graph of its input x. The public package engine/gorgonia documents the contract.
type Builder func(x *gg.Node, params map[string]*gg.Node, mode engine.Mode) (*gg.Node, error)

type namedBuilder struct {
	name  string
	build Builder
}

// added holds the builders that Register has been given.
var added registry.List[namedBuilder]

// Register makes build the graph of the model.External layer with the given name, in all engines that New makes afterwards. It
// implements the function of that name in the public package engine/gorgonia.
func Register(name string, build Builder) {
	var taken []string
	for _, b := range added.All() {
		taken = append(taken, b.name)
	}
	added.Add("layer", name, taken, namedBuilder{name, build})
}

// external lets the user's builder continue the graph. Its parameters pass through an op each, so
// that their gradients can be collected where they arise.
func (p assembler) external(l *model.External, x *gg.Node) (*gg.Node, error) {
	params := map[string]*gg.Node{}
	for i, declared := range l.Params {
		n, err := p.tapParam(l.Refs[i])
		if err != nil {
			return nil, err
		}
		params[declared.Name] = n
	}
	y, err := p.net.custom[l.Name](x, params, p.mode)
	if err != nil {
		return nil, fmt.Errorf("layer %s: %w", l.Name, err)
	}
	if y == nil || y.Shape().TotalSize() != p.n*l.Out.Size() {
		return nil, fmt.Errorf("layer %s: the graph must return %d rows of %v", l.Name, p.n, l.Out)
	}
	for _, declared := range l.Params {
		if p.graph.To(params[declared.Name].ID()).Len() == 0 {
			return nil, fmt.Errorf("parameter %s of layer %s is not used in its graph", declared.Name, l.Name)
		}
	}
	return p.reshape(l.Name, y, l.Out)
}

// tapParam copies a parameter into the graph: Gorgonia's operations may overwrite what they read.
// The gradient that comes back is added to Grads.
func (p assembler) tapParam(ref model.Ref) (*gg.Node, error) {
	v := p.net.model.Params[ref]
	o := &op{name: v.Name, out: v.Shape}
	o.run = func(dst []float32, in [][]float32) error {
		copy(dst, in[0])
		return nil
	}
	// The backward op only adds the gradient that arrives to the caller's block of gradients.
	o.diff = func(_ gg.Nodes, _, grad *gg.Node) (gg.Nodes, error) {
		d := &op{name: v.Name + "'", out: tensor.Shape{1}} // nothing reads this op's output
		d.run = func(_ []float32, in [][]float32) error {
			if len(in[0]) != v.Size {
				return fmt.Errorf("the gradient with respect to %s has %d values, not %d", v.Name, len(in[0]), v.Size)
			}
			p.addGradient(ref, func(dst []float32) { addTo(dst, in[0]) })
			return nil
		}
		node, err := p.apply(d, grad)
		return gg.Nodes{node}, err
	}
	value := tensor.New(tensor.WithShape(v.Shape...), tensor.WithBacking(p.net.param(ref)))
	n := gg.NewTensor(p.graph, gg.Float32, len(v.Shape), gg.WithShape(v.Shape...), gg.WithName(v.Name), gg.WithValue(value))
	// Gorgonia derives a gradient for each node in tapped, which makes it call diff.
	p.tapped = append(p.tapped, n)
	p.frozen[n] = v.Frozen
	return p.apply(o, n)
}

// reshape copies the user's output into rows of the declared shape.
func (p assembler) reshape(name string, y *gg.Node, out model.Shape) (*gg.Node, error) {
	return p.unary(name+".out", y, out, func(dst, src []float32) { copy(dst, src) }, func(dx, _, dy []float32) { copy(dx, dy) })
}
