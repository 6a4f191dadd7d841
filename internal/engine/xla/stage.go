package xla

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
)

// key is all that the programs of a stage depend on, beside the replica's configuration.
type key struct {
	stage  model.Stage
	mode   engine.Mode
	rows   int
	fused  bool // attention uses cuDNN's fused kernels
	pooled bool // the head begins after its pooling
}

// stage is the programs of one stage.
type stage struct {
	// forward takes the flat vectors of weights and running statistics, and the rows. It returns the output, the statistics
	// of live batch norms if there are any, and the values that it saves for the legs.
	forward program
	left    []string // names of the saved values
	saved   int      // total number of elements of the saved values
	// statistics is the range that the live batch norms' statistics have in the vector of running statistics.
	statistics engine.Part
	legs       []leg // the programs of the backward pass, in the order in which they run
	compiled   bool  // the programs of both passes have been compiled
	// slots says which loaded copies of the programs are in use by tapes; see copies.go.
	slots slots
}

// stage returns the programs for a key.
func (t *tape) stage(k key) (*stage, error) {
	if s := t.replica.stages[k]; s != nil {
		return s, nil
	}
	s, err := newStage(t.network, t.precision, k, len(t.blocks.Weights))
	if err == nil {
		t.replica.stages[k] = s
	}
	return s, err
}

// compileBothPasses compiles the forward and the backward programs of a stage in parallel, once.
func (t *tape) compileBothPasses(s *stage) error {
	if s.compiled {
		return nil
	}
	s.compiled = true
	programs := s.programs()
	return parallel.Each(context.Background(), t.threads, len(programs), func(i int) error {
		_, err := t.compile(programs[i])
		return err
	})
}

// programs returns the distinct programs of both passes.
func (s *stage) programs() []program {
	all := []program{s.forward}
	for _, leg := range s.legs {
		if leg.copy == 0 && !slices.Contains(all, leg.program) {
			all = append(all, leg.program)
		}
	}
	return all
}

// newStage writes the programs of a stage. weights is the length of the vector of all weights, which begins with the network's parameters.
func newStage(m *model.Network, p engine.Precision, k key, weights int) (*stage, error) {
	l := newLowering(m, p, k, weights)
	in := m.StageInput(k.stage)
	x := l.input("f32", k.rows*in.Size())
	if drops := len(m.Drops); drops > 0 && k.mode != engine.Eval {
		l.keep = l.input("f32", drops*k.rows)
	}
	y, sections, err := l.sections(k.stage, l.as(l.kind, l.channelsLast(l.reshape(x, k.rows, in.C, in.H, in.W))))
	if err != nil {
		return nil, err
	}
	s := &stage{}
	results := []tensor{l.flat(l.channelsFirst(y))}
	if len(l.statistics) > 0 {
		// Frozen batch norms get zeros, so that the stage's statistics form one contiguous vector.
		l.zeros(m.Buffers, l.statistics, func(p model.Param) bool { return p.Stage == k.stage })
		var block tensor
		block, s.statistics = l.block(m.Buffers, l.statistics)
		results = append(results, block)
	}
	// The forward program is finished only after the legs have been written, since they decide which values it must save (left).
	forward := l.function
	if k.mode != engine.Eval {
		s.legs = l.backwardLegs(k.stage, y, sections)
	}
	s.forward, s.left = forward.program(append(results, forward.left...)...), names(forward.left)
	s.forward.stableAddresses = k.mode != engine.Eval
	for _, x := range forward.left {
		s.saved += x.size()
	}
	return s, nil
}

// newLowering begins the forward function of a stage. HIGHEST asks XLA for true float32 products, and DEFAULT allows TF32. Only the
// backbone keeps its values in bf16. A backbone begins with allFrozen set, since images need no gradient, whereas a head's input does.
func newLowering(m *model.Network, p engine.Precision, k key, weights int) *lowering {
	l := &lowering{network: m, weights: weights, mode: k.mode, fused: k.fused, kind: "f32", allFrozen: k.stage == model.Backbone, gradients: map[model.Ref]tensor{}, statistics: map[model.Ref]tensor{}}
	l.precision = "DEFAULT"
	if p == engine.F32 {
		l.precision = "HIGHEST"
	}
	if p == engine.BF16 && k.stage == model.Backbone {
		l.kind = "bf16"
	}
	l.begin()
	return l
}

// begin begins another function, whose first arguments are the vectors of weights and running statistics.
func (l *lowering) begin() {
	l.function = &function{}
	l.params, l.buffers = l.input("f32", l.weights), l.input("f32", l.network.NumBuffers())
	l.params.stored, l.buffers.stored = true, true
	l.params.again = func() tensor { return l.params }
	l.buffers.again = func() tensor { return l.buffers }
}

// flat returns x in the form of a program's result: one vector in single precision.
func (l *lowering) flat(x tensor) tensor { return l.as("f32", l.reshape(x, x.size())) }

// block joins values in the order of the views that they belong to, which must be adjacent. It also returns the range of these views.
func (l *lowering) block(views []model.Param, values map[model.Ref]tensor) (tensor, engine.Part) {
	var parts []tensor
	var place engine.Part
	for i, view := range views {
		v, ok := values[model.Ref(i)]
		if !ok {
			continue
		}
		if len(parts) == 0 {
			place.Lo = view.Offset
		}
		place.Hi = view.Offset + view.Size
		parts = append(parts, l.flat(v))
	}
	return l.join(0, parts...), place
}
