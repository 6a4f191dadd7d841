//go:build gpu

package cuda

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// key says what a program computes.
type key struct {
	stage  model.Stage
	mode   engine.Mode
	n      int
	pixels pixels
}

// pixels says how images that are given as bytes are normalised; see engine.Input. It is zero if the input is floats.
type pixels struct{ mean, deviation [3]float32 }

// program is one stage over n rows, forward and backward. It serves any number of tapes.
type program struct {
	key
	graph    *graph
	forward  *half
	backward *half // built on first use
	tape     int64 // bytes of a tape
}

func newProgram(l *layout, k key) (*program, error) {
	g, err := newGraph(l, k.stage, k.mode)
	if err != nil {
		return nil, err
	}
	g.pixels = k.pixels
	p := &program{key: k, graph: g}
	if err := p.enoughRows(); err != nil {
		return nil, err
	}
	b := &builder{g: g, n: k.n}
	for _, o := range g.ops {
		o.forward(b)
	}
	p.forward, p.tape = b.finish(), b.tape
	return p, nil
}

// enoughRows checks the number of rows. It refuses batch statistics over a single value, whose unbiased variance does not
// exist, and tensors with more elements than cuDNN can count.
func (p *program) enoughRows() error {
	const most = 1 << 31
	for _, o := range p.graph.ops {
		n, ok := o.(*norm)
		if ok && n.live() && int64(p.n)*int64(n.x.area()) < 2 {
			return fmt.Errorf("batch norm %s sees one value per channel: use more rows in a call, or frozen batch norm", n.name)
		}
	}
	for _, v := range p.graph.values {
		if v.size(p.n) >= most {
			return fmt.Errorf("%d rows of %v are too many for one call: use fewer", p.n, v.shape)
		}
	}
	return nil
}

// back returns the backward pass, which it builds on first use.
func (p *program) back() *half {
	if p.backward == nil {
		b := &builder{g: p.graph, n: p.n}
		for j := len(p.graph.ops) - 1; j >= 0; j-- {
			p.graph.ops[j].backward(b)
		}
		p.backward = b.finish()
	}
	return p.backward
}
