package enginetest

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/model"
)

// newReference returns an engine of plain loops in double precision.
func newReference() engine.Engine { return reference{} }

// reference implements engine.Engine.
type reference struct{}

func (reference) Name() string { return "reference" }

func (reference) Description() string { return "reference: plain loops in double precision" }

func (reference) Open(c engine.Config) (engine.Replica, error) {
	return host.Open(c, func(m *model.Network, mem *host.Memory, _ int) (host.Net, error) {
		return &net{model: m, mem: mem}, nil
	})
}

type net struct {
	model *model.Network
	mem   *host.Memory
}

// tape keeps a computation for its backward.
type tape struct {
	eval *evaluation
	out  []float32
}

func (t *tape) Out() []float32 { return t.out }

func (t *tape) Release() {}

// Forward implements host.Net.
func (n *net) Forward(stage model.Stage, mode engine.Mode, x []float32, rows int) (host.Tape, error) {
	e, err := evaluate(n.model, stage, mode, widen(n.mem.Params), widen(n.mem.Buffers), widen(x), rows, n.mem.Keep)
	if err != nil {
		return nil, fmt.Errorf("reference: forward of the %v: %w", stage, err)
	}
	if mode == engine.Train {
		for i, v := range e.sums {
			n.mem.BufferSums[i] += float32(v)
		}
	}
	return &tape{eval: e, out: narrow(e.y.v)}, nil
}

// Backward implements host.Net.
func (n *net) Backward(t host.Tape, dOut []float32, ready func(lo, hi int)) ([]float32, error) {
	e := t.(*tape).eval
	dx, grads := e.backward(widen(dOut))
	n.accumulate(e.stage, grads, ready)
	if e.stage == model.Backbone {
		return nil, nil
	}
	return narrow(dx), nil
}

func (n *net) accumulate(stage model.Stage, grads []float64, ready func(lo, hi int)) {
	for i := len(n.model.Params) - 1; i >= 0; i-- {
		p := n.model.Params[i]
		if p.Stage != stage {
			continue
		}
		for j := p.Offset; j < p.Offset+p.Size; j++ {
			n.mem.Grads[j] += float32(grads[j])
		}
		if ready != nil {
			ready(p.Offset, p.Offset+p.Size)
		}
	}
}

// Close implements host.Net.
func (n *net) Close() error { return nil }

func widen(x []float32) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = float64(v)
	}
	return y
}

func narrow(x []float64) []float32 {
	y := make([]float32, len(x))
	for i, v := range x {
		y[i] = float32(v)
	}
	return y
}
