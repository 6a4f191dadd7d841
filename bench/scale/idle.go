package main

import (
	"github.com/metrixml/metrix/internal/engine"
)

// idle is an engine that computes nothing: its embeddings are constant, and its loss and gradients are zero. A step on it
// consists only of the communication between workers.
type idle struct{}

func (idle) Name() string        { return "idle" }
func (idle) Description() string { return "idle" }

func (idle) Open(c engine.Config) (engine.Replica, error) { return replica{c}, nil }

type replica struct{ engine.Config }

func (r replica) Begin(int) error {
	clear(r.Blocks.Exact)
	return nil
}

func (r replica) Forward(_ engine.Input, n int, _ engine.Forward) (engine.Tape, error) {
	rows := make(tape, n*r.Network.Dim)
	for i := 0; i < len(rows); i += r.Network.Dim {
		rows[i] = 1
	}
	return rows, nil
}

func (r replica) Compare(c engine.Comparison) ([]engine.Value, error) {
	return make([]engine.Value, c.Count), nil
}

func (r replica) Backward(_ engine.Tape, _ []float32, b engine.Backward) ([]float32, error) {
	if b.Ready != nil {
		b.Ready(r.Blocks.Backbone.Lo, r.Blocks.Backbone.Hi)
	}
	return nil, nil
}

func (r replica) Reduce(_ engine.Part, sum func(engine.Summands) error) error {
	return sum(zeroSummands{})
}
func (r replica) Update(float64, bool) error { return nil }
func (r replica) Fetch() error               { return nil }
func (r replica) Close() error               { return nil }

type tape []float32

func (t tape) Embeddings() []float32 { return t }
func (t tape) Maps() []float32       { return nil }
func (t tape) Release()              {}

// zeroSummands are the gradients of the idle engine. They add nothing to the sums of other workers.
type zeroSummands struct{}

func (zeroSummands) Load(dst []int64, _ int) error {
	clear(dst)
	return nil
}
func (zeroSummands) Add([]int64, int) error    { return nil }
func (zeroSummands) Finish([]int64, int) error { return nil }
