package metrix_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

// If a program has replaced a form's functions, its PairLoss no longer describes it, and no engine may evaluate that data instead.
func TestPairLossIsWhatTheFunctionsCompute(t *testing.T) {
	for _, name := range builtIn() {
		f := form(t, name, nil)
		_, isData := f.PairLoss()
		require.Equal(t, f.Listwise == nil, isData, name)
	}
	for name, edit := range map[string]func(f *metrix.Form){
		"rho":         func(f *metrix.Form) { f.Negative.Rho = metrix.Line(75, 0.7) },
		"sigma":       func(f *metrix.Form) { f.Positive.Sigma = metrix.Log(1) },
		"exponential": func(f *metrix.Form) { f.Positive.Exponential = false },
		"tau":         func(f *metrix.Form) { f.Tau = metrix.Hinge(1, 0) },
		"miner":       func(f *metrix.Form) { f.Miner = metrix.MultiSimilarityMiner(0) },
	} {
		f := form(t, "multi_similarity", nil)
		edit(&f)
		_, isData := f.PairLoss()
		require.False(t, isData, name)
	}
}
