package metrix_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// Every scalar function of every row has the derivative it states.
func TestScalarFunctionsStateTheirDerivatives(t *testing.T) {
	const h = 1e-6
	for caseName, c := range cases() {
		f := form(t, c.name, c.params)
		for _, part := range []metrix.Part{f.Positive, f.Negative} {
			for _, s := range []float64{-0.83, -0.2, 0.31, 0.94} {
				up, _ := part.Rho(s + h)
				down, _ := part.Rho(s - h)
				_, dy := part.Rho(s)
				require.InDelta(t, (up-down)/(2*h), dy, 1e-6, caseName)
			}
			for _, x := range []metrix.Sum{{Value: 0.3}, {Value: 7}, {Value: 1.5, Log: -40}, {Value: 2, Log: 30}, {Value: 1, Log: 900}} {
				if !part.Exponential && x.Log != 0 {
					continue
				}
				up, _ := part.Sigma(metrix.Sum{Value: x.Value + h, Log: x.Log})
				down, _ := part.Sigma(metrix.Sum{Value: x.Value - h, Log: x.Log})
				y, dy := part.Sigma(x)
				require.InDelta(t, (up-down)/(2*h), dy, 1e-6*(1+abs(y)), caseName)
			}
			y, _ := part.Sigma(metrix.Sum{})
			require.Zero(t, y, "%s: a missing part must add nothing", caseName)
		}
	}
}

func TestNewFormNamesWhatIsWrong(t *testing.T) {
	_, err := metrix.NewForm("triplets", nil)
	require.ErrorContains(t, err, `no loss form "triplets"; choose one of contrastive, multi_similarity,`)
	_, err = metrix.NewForm("multi_similarity", map[string]float64{"alpha": 2})
	require.ErrorContains(t, err, `has no parameter "alpha"; it has beta (18), gamma (75), margin (0.77), miner (0), epsilon (0.1)`)
	_, err = metrix.NewForm("multi_similarity", map[string]float64{"beta": 0})
	require.ErrorContains(t, err, "parameter beta of loss form multi_similarity is 0; it must lie in")
}

func TestNewRefusesIncompleteForms(t *testing.T) {
	_, err := metrix.New(metrix.Form{Name: "mine"}, 1)
	require.ErrorContains(t, err, `form "mine": the positive part lacks Rho or Sigma`)
	f := form(t, "contrastive", nil)
	f.Anchors, f.Candidates = metrix.Proxy, metrix.Proxy
	_, err = metrix.New(f, 1)
	require.ErrorContains(t, err, "compares proxies with proxies")
	f = form(t, "multi_similarity", nil)
	f.Reduction = metrix.MeanOverNonZero
	_, err = metrix.New(f, 1)
	require.ErrorContains(t, err, "plain sums over pairs")
}

// A form carries the numbers that it is made of: what was chosen, what was left out, what a reduction implies.
func TestFormsCarryTheirConstants(t *testing.T) {
	for _, c := range []struct {
		form, reduction string
		params, want    map[string]float64
	}{
		{"multi_similarity", "", map[string]float64{"beta": 2}, map[string]float64{"beta": 2, "gamma": 75, "margin": 0.77, "miner": 0, "epsilon": 0.1}},
		{"contrastive", "", nil, map[string]float64{"margin": 0.5, "positive_margin": 0, "hinge": 0}},
		{"contrastive", "mean", nil, map[string]float64{"margin": 0.5, "positive_margin": 1, "hinge": 1}},
		{"contrastive", "mean", map[string]float64{"positive_margin": 0.9}, map[string]float64{"margin": 0.5, "positive_margin": 0.9, "hinge": 1}},
	} {
		require.Equal(t, c.want, reduced(t, c.form, c.params, c.reduction).Constants)
	}
}

// A registered loss is named, checked and listed like the built-in losses.
func TestRegister(t *testing.T) {
	if slices.Contains(metrix.Forms(), "test_only") {
		return // an earlier round of this test has registered it
	}
	metrix.Register(metrix.Row{
		Name:      "test_only",
		Constants: []metrix.Constant{{Name: "scale", Default: 4, Min: 1, Max: 64}},
		Build: func(f *metrix.Form, c map[string]float64) {
			f.Positive = metrix.Part{Rho: metrix.Line(-c["scale"], 0), Sigma: metrix.Identity}
			f.Negative = metrix.Part{Rho: metrix.Line(c["scale"], 0), Sigma: metrix.Identity}
		},
	})
	require.Contains(t, metrix.Forms(), "test_only")
	f := form(t, "test_only", map[string]float64{"scale": 8})
	loss(t, f, 1)
	require.Equal(t, map[string]float64{"scale": 8}, f.Constants)
	_, err := metrix.NewForm("test_only", map[string]float64{"scale": 65})
	require.ErrorContains(t, err, "parameter scale of loss form test_only is 65; it must lie in [1, 64]")
	require.Panics(t, func() { metrix.Register(metrix.Row{Name: "nca"}) })
}
