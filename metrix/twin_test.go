package metrix_test

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// twinCase is one loss with one way of mixing: what goes in and what the PyTorch twin makes of it.
type twinCase struct {
	Name, Form, Reduction, Level string
	Params                       map[string]float64
	AnchorNegative               bool
	Hardest                      int
	Lambda                       float64

	Dim                  int
	Labels               []int32
	Rows, Proxies, Mixed []float32 // Mixed: embeddings of the mixed rows, below the embedding level
	First, Second        []int32   // the two partners of each mixed row

	Loss                           float64
	ByRows, ByProxies, ByMixedRows []float64
}

// Values and gradients match the PyTorch twin, bench/peers/icons_train.py, on the same rows. They were recorded with PyTorch 2.10:
//
//	python3 bench/peers/icons_losses.py >metrix/testdata/twin.json
//
// Gradients with respect to unit rows are compared in the tangent plane. The normalisation removes the component along a row
// anyway, and s(a, a) is a constant in one implementation and a product in the other.
func TestTwin(t *testing.T) {
	src, err := os.ReadFile("testdata/twin.json")
	require.NoError(t, err)
	var cases []twinCase
	require.NoError(t, json.Unmarshal(src, &cases))
	require.NotEmpty(t, cases)
	for _, c := range cases {
		f := reduced(t, c.Form, c.Params, c.Reduction)
		b := metrix.Batch{Embeddings: c.Rows, Labels: c.Labels, Dim: c.Dim, Proxies: c.Proxies}
		grad := metrix.Gradient{Embeddings: make([]float32, len(c.Rows)), Proxies: make([]float32, len(c.Proxies)), Mixed: make([]float32, len(c.Mixed))}
		v, err := loss(t, f, 1).Evaluate(grad, b, c.mix(t, b), 0, metrix.NumAnchors(f, b))
		require.NoError(t, err)
		require.InEpsilon(t, c.Loss, v.Total, 1e-5, c.Name)
		apart := max(distance(c.tangent(c.ByRows, c.Rows), narrow(c.tangent(widen(grad.Embeddings), c.Rows))),
			distance(c.tangent(c.ByMixedRows, c.Mixed), narrow(c.tangent(widen(grad.Mixed), c.Mixed))),
			distance(c.ByProxies, grad.Proxies))
		t.Logf("%-52s ours %11.6f  twin %11.6f  gradients apart %.1e", c.Name, v.Total, c.Loss, apart)
		require.Less(t, apart, 1e-5, c.Name)
	}
}

// mix returns the Mix of the case. Pairs that go through the network must be the pairs that ChoosePairs chooses.
func (c twinCase) mix(t *testing.T, b metrix.Batch) metrix.Mix {
	if c.Level == metrix.LevelNone {
		return metrix.Mix{}
	}
	m := metrix.Mix{Level: c.Level, Weight: 0.4, Lambda: c.Lambda, Hardest: c.Hardest}
	if c.AnchorNegative {
		m.Pairs = metrix.AnchorNegative
	}
	if len(c.Mixed) > 0 {
		first, second, err := metrix.ChoosePairs(b, metrix.PairChoice{Hardest: c.Hardest, Threads: 1})
		require.NoError(t, err)
		require.Equal(t, c.First, first, c.Name)
		require.Equal(t, c.Second, second, c.Name)
		m.Rows = &metrix.MixedRows{Embeddings: c.Mixed, First: first, Second: second, Lambda: m.Lambdas(len(c.Labels), first, second)}
	}
	return m
}

// tangent is a gradient without what points along the unit rows.
func (c twinCase) tangent(grad []float64, rows []float32) []float64 {
	out := make([]float64, len(grad))
	for at := 0; at < len(grad); at += c.Dim {
		along := inner(grad[at:at+c.Dim], widen(rows[at:at+c.Dim]))
		for k := range c.Dim {
			out[at+k] = grad[at+k] - along*float64(rows[at+k])
		}
	}
	return out
}

func narrow(x []float64) []float32 {
	out := make([]float32, len(x))
	for i, v := range x {
		out[i] = float32(v)
	}
	return out
}
