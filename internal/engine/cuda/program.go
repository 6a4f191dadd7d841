//go:build gpu

package cuda

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// programKey says what a program computes.
type programKey struct {
	stage  model.Stage
	mode   engine.Mode
	rows   int
	pixels pixelNorm
}

// pixelNorm says how images that are given as bytes are normalised; see engine.Input. It is zero if the input is floats.
type pixelNorm struct{ mean, deviation [3]float32 }

// program is one stage over n rows, forward and backward. It serves any number of tapes.
type program struct {
	programKey
	graph     *graph
	forward   *pass
	backward  *pass // built on first use, by backwardPass
	tapeBytes int64 // bytes of a tape
}

func newProgram(l *layout, k programKey) (*program, error) {
	g, err := newGraph(l, k.stage, k.mode)
	if err != nil {
		return nil, err
	}
	g.pixels = k.pixels
	p := &program{programKey: k, graph: g}
	if err := p.checkRows(); err != nil {
		return nil, err
	}
	b := &builder{graph: g, rows: k.rows}
	for _, o := range g.ops {
		o.forward(b)
	}
	p.forward, p.tapeBytes = b.finish(), b.tapeBytes
	return p, nil
}

// checkRows checks the number of rows. It refuses batch statistics over a single value, whose unbiased variance does not
// exist, and tensors with more elements than cuDNN can count.
func (p *program) checkRows() error {
	const most = 1 << 31
	for _, o := range p.graph.ops {
		n, ok := o.(*norm)
		if ok && n.live() && int64(p.rows)*int64(n.x.area()) < 2 {
			return fmt.Errorf("batch norm %s sees one value per channel: use more rows in a call, or frozen batch norm", n.name)
		}
	}
	for _, v := range p.graph.values {
		if v.numElements(p.rows) >= most {
			return fmt.Errorf("%d rows of %v are too many for one call: use fewer", p.rows, v.shape)
		}
	}
	return nil
}

// backwardPass returns the backward pass, which it builds on first use.
func (p *program) backwardPass() *pass {
	if p.backward == nil {
		b := &builder{graph: p.graph, rows: p.rows}
		for j := len(p.graph.ops) - 1; j >= 0; j-- {
			p.graph.ops[j].backward(b)
		}
		p.backward = b.finish()
	}
	return p.backward
}
