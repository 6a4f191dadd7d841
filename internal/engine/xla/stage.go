package xla

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
)

// This file writes and caches the XLA programs of a stage, which is the backbone or the head. A stage has one program for its forward
// pass, and one or more, the legs, for its backward pass. A lowering (layers.go) translates the layers into the text of these programs.
// A tape (pass.go) is the record of one forward pass, and gets its programs from the cache of its replica.
//
// A batch norm is live if it uses the statistics of the batch, and frozen if it uses its running statistics.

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

// stage returns the programs for a key, and writes them if the replica has not cached them yet.
func (t *tape) stage(k stageKey) (*stage, error) {
	if s := t.replica.stages[k]; s != nil {
		return s, nil
	}
	s, err := newStage(t.network, t.precision, k, len(t.blocks.Weights))
	if err != nil {
		return nil, err
	}
	t.replica.stages[k] = s
	return s, nil
}

// compileBothPasses compiles the forward and the backward programs of a stage in parallel, once.
func (t *tape) compileBothPasses(s *stage) error {
	if s.isCompiled {
		return nil
	}
	programs := s.programs()
	err := parallel.Each(context.Background(), t.threads, len(programs), func(i int) error {
		_, err := t.compile(programs[i])
		return err
	})
	s.isCompiled = err == nil
	return err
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

// newStage writes the programs of a stage. weightCount is the length of the vector of all weights, which begins with the network's
// parameters.
func newStage(network *model.Network, precision engine.Precision, key stageKey, weightCount int) (*stage, error) {
	l := newLowering(network, precision, key, weightCount)
	hasBackwardPass := key.mode != engine.Eval
	input := l.declareStageInputs(key, hasBackwardPass)
	// The sections are the ranges of layers from which the legs are written.
	output, sections, err := l.forwardSections(key.stage, input)
	if err != nil {
		return nil, err
	}
	s := &stage{}
	results := []tensor{l.flatFloats(l.channelsFirst(output))}
	if len(l.statistics) > 0 {
		// Frozen batch norms get zeros, so that the stage's statistics form one contiguous vector.
		l.zeroFrozen(network.Buffers, l.statistics, func(p model.Param) bool { return p.Stage == key.stage })
		var statistics tensor
		statistics, s.statistics = l.concatViews(network.Buffers, l.statistics)
		results = append(results, statistics)
	}

	// Writing the legs replaces l.function, and adds the values that they read to the exports of the forward function. So that
	// function is kept here, and is finished last.
	forward := l.function
	if hasBackwardPass {
		s.legs = l.backwardLegs(key.stage, output, sections)
	}
	saved := forward.exports
	s.forward = forward.program(append(results, saved...)...)
	s.forward.stableAddresses = hasBackwardPass
	s.savedNames = namesOf(saved)
	for _, value := range saved {
		s.savedElements += value.size()
	}
	return s, nil
}

// declareStageInputs adds the arguments of a forward pass: the rows and, in training, the factors of stochastic depth for each branch
// and row. It returns the rows as the layers take them, with channels last and in l.dtype.
func (l *lowering) declareStageInputs(key stageKey, hasBackwardPass bool) tensor {
	shape := l.network.StageInput(key.stage)
	flatRows := l.input("f32", key.rows*shape.Size())
	if branches := len(l.network.Drops); branches > 0 && hasBackwardPass {
		l.dropFactors = l.input("f32", branches*key.rows)
	}
	rows := l.reshape(flatRows, key.rows, shape.C, shape.H, shape.W)
	return l.convert(l.dtype, l.channelsLast(rows))
}

// newLowering begins the forward function of a stage.
func newLowering(network *model.Network, precision engine.Precision, key stageKey, weightCount int) *lowering {
	isBackbone := key.stage == model.Backbone
	l := &lowering{
		network:            network,
		weightCount:        weightCount,
		mode:               key.mode,
		usesFusedAttention: key.fusedAttention,
		dtype:              "f32",
		allFrozen:          isBackbone, // Images need no gradient, whereas the head's input does.
		gradients:          map[model.Ref]tensor{},
		statistics:         map[model.Ref]tensor{},
	}
	l.precision = defaultPrecision
	if precision == engine.F32 {
		l.precision = highestPrecision
	}
	if precision == engine.BF16 && isBackbone {
		l.dtype = "bf16"
	}
	l.beginFunction()
	return l
}

// beginFunction begins another function, whose first arguments are the vectors of weights and running statistics.
func (l *lowering) beginFunction() {
	l.function = &function{}
	l.params = l.input("f32", l.weightCount)
	l.buffers = l.input("f32", l.network.NumBuffers())
	// No function saves these two vectors for a later one, which takes its own arguments in their place.
	l.params.isStatic = true
	l.buffers.isStatic = true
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
