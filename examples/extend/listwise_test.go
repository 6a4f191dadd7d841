package main

import (
	"math"
	"slices"
	"testing"

	"github.com/metrixml/metrix/metrix"
)

// TestDerivative compares the derivative with finite differences, since metrix does not check it.
//
// The circle loss's paper treats the weights as constants in the backward pass. To test such a stop-gradient, hold the weights fixed in
// the finite differences too.
func TestDerivative(t *testing.T) {
	loss := circleOfAnchor(4, 0.25)
	n := metrix.Neighbors{S: []float64{0.7, 0.5, 0.4, -0.6}, Y: []float32{1, 0.3, 0, 0}, DS: make([]float64, 4)}
	loss(n)
	moved := func(i int, by float64) float64 {
		s := slices.Clone(n.S)
		s[i] += by
		value, _ := loss(metrix.Neighbors{S: s, Y: n.Y})
		return value
	}
	for i, got := range n.DS {
		want := (moved(i, 1e-6) - moved(i, -1e-6)) / 2e-6
		if math.IsNaN(got) || math.Abs(got-want) > 1e-6 {
			t.Errorf("similarity %d has the derivative %g, but finite differences give %g", i, got, want)
		}
	}
}
