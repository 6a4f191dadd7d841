package xla

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
)

// This file writes and caches the programs of a stage, which is the backbone or the head. A tape is the record of one forward pass
// (pass.go), and gets its programs from the cache of its replica.

// stageKey is all that the programs of a stage depend on, beside the replica's configuration.
type stageKey struct {
	stage          model.Stage
	mode           engine.Mode
	rows           int
	fusedAttention bool // attention uses cuDNN's fused kernels
	pooled         bool // the head begins after its pooling
}

// stage is the programs of one stage.
type stage struct {
	// forward takes the flat vectors of weights and running statistics, and the rows. It returns the output, the statistics
	// of live batch norms if there are any, and the values that it saves for the legs.
	forward       program
	savedNames    []string // names of the saved values
	savedElements int      // total number of elements of the saved values
	// statistics is the range that the live batch norms' statistics have in the vector of running statistics.
	statistics engine.Part
	legs       []leg // the programs of the backward pass, in the order in which they run
	isCompiled bool  // the programs of both passes have been compiled
	// slots says which loaded copies of the programs are in use by tapes; see copies.go.
	slots copySlots
}

// stage returns the programs for a key.
func (t *tape) stage(k stageKey) (*stage, error) {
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
	if s.isCompiled {
		return nil
	}
	s.isCompiled = true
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
		// Further loaded copies of a program (copies.go) are left out.
		if leg.copy == 0 && !slices.Contains(all, leg.program) {
			all = append(all, leg.program)
		}
	}
	return all
}

// newStage writes the programs of a stage. weights is the length of the vector of all weights, which begins with the network's parameters.
func newStage(m *model.Network, p engine.Precision, k stageKey, weights int) (*stage, error) {
	l := newLowering(m, p, k, weights)
	in := m.StageInput(k.stage)
	x := l.input("f32", k.rows*in.Size())
	hasBackwardPass := k.mode != engine.Eval
	if drops := len(m.Drops); drops > 0 && hasBackwardPass { // Stochastic depth takes a factor for each branch and row.
		l.dropFactors = l.input("f32", drops*k.rows)
	}
	activations := l.convert(l.dtype, l.channelsLast(l.reshape(x, k.rows, in.C, in.H, in.W)))
	// sections are the ranges of layers from which the legs are written.
	y, sections, err := l.forwardSections(k.stage, activations)
	if err != nil {
		return nil, err
	}
	s := &stage{}
	results := []tensor{l.flatFloats(l.channelsFirst(y))}
	if len(l.statistics) > 0 {
		// Frozen batch norms get zeros, so that the stage's statistics form one contiguous vector.
		l.zeroFrozen(m.Buffers, l.statistics, func(p model.Param) bool { return p.Stage == k.stage })
		var block tensor
		block, s.statistics = l.concatViews(m.Buffers, l.statistics)
		results = append(results, block)
	}
	// The forward program is finished only after the legs have been written, since they decide which values it must save: its
	// exports. Each leg begins another l.function, so that of the forward pass is kept here.
	forward := l.function
	if hasBackwardPass {
		s.legs = l.backwardLegs(k.stage, y, sections)
	}
	s.forward = forward.program(append(results, forward.exports...)...)
	s.savedNames = namesOf(forward.exports)
	s.forward.stableAddresses = hasBackwardPass
	for _, x := range forward.exports {
		s.savedElements += x.size()
	}
	return s, nil
}

// newLowering begins the forward function of a stage. Only the backbone keeps its values in bf16. allFrozen says that nothing so far needs
// a gradient. A backbone begins with it set, since images need none, whereas a head's input does.
func newLowering(m *model.Network, p engine.Precision, k stageKey, weights int) *lowering {
	l := &lowering{
		network: m, weightCount: weights, mode: k.mode, usesFusedAttention: k.fusedAttention, dtype: "f32", allFrozen: k.stage == model.Backbone,
		gradients: map[model.Ref]tensor{}, statistics: map[model.Ref]tensor{},
	}
	l.precision = defaultPrecision
	if p == engine.F32 {
		l.precision = highestPrecision
	}
	if p == engine.BF16 && k.stage == model.Backbone {
		l.dtype = "bf16"
	}
	l.beginFunction()
	return l
}

// beginFunction begins another function, whose first arguments are the vectors of weights and running statistics.
func (l *lowering) beginFunction() {
	l.function = &function{}
	l.params, l.buffers = l.input("f32", l.weightCount), l.input("f32", l.network.NumBuffers())
	// No function saves these two vectors for a later one, which takes its own arguments in their place.
	l.params.isStatic, l.buffers.isStatic = true, true
	l.params.recompute = func() tensor { return l.params }
	l.buffers.recompute = func() tensor { return l.buffers }
}

// flatFloats returns x in the form of a program's result: one vector in single precision.
func (l *lowering) flatFloats(x tensor) tensor { return l.convert("f32", l.reshape(x, x.size())) }

// concatViews joins values in the order of the views that they belong to, which must be adjacent. It also returns the range of these views.
// A view is the place of a parameter or a running statistic in its flat vector, and values is keyed by the index in views.
func (l *lowering) concatViews(views []model.Param, values map[model.Ref]tensor) (tensor, engine.Part) {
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
		parts = append(parts, l.flatFloats(v))
	}
	return l.concat(0, parts...), place
}
