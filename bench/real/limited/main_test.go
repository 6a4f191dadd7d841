package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/metrix"
)

func TestOnlyEverySecondNegativeGetsAGradient(t *testing.T) {
	l := loss{beta: 2, gamma: 50, margin: 0.5, every: 2}
	n := metrix.Neighbors{S: []float64{0.7, 0.6, 0.55, 0.5, 0.52}, Y: []float32{1, 0, 0, 0, 0}, Positives: 1, Class: 1, DS: make([]float64, 5)}
	value, _ := l.of(n)
	gradient := n.DS
	n.DS = nil
	for k, seen := range []bool{true, false, true, false, true} {
		const h = 1e-7
		n.S[k] += h
		moved, _ := l.of(n)
		n.S[k] -= h
		assert.InDelta(t, (moved-value)/h, gradient[k], 1e-5)
		assert.Equal(t, seen, gradient[k] != 0)
	}
}
