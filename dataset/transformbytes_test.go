package dataset

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/raster"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/random"
)

func TestColoursTakeFloats(t *testing.T) {
	tr := defaultTransform()
	require.True(t, tr.TakesBytes())
	tr.Color = 0.1
	require.False(t, tr.TakesBytes())
}

// Images that wait as bytes are resized with the same filter.
func TestBytesAreThoseOfTrain(t *testing.T) {
	src := raster.Of(formula(90, 70))
	for _, filter := range []string{FilterBilinear, FilterExact, FilterBicubic, FilterLanczos} {
		tr := plain(31, 31)
		tr.Filter = filter
		whole, waiting := make([]float32, 3*31*31), make([]byte, 3*31*31)
		tr.train(whole, src, random.Of(1, random.Test))
		require.False(t, tr.trainBytes(waiting, src, random.Of(1, random.Test)))
		for i, v := range waiting {
			require.InDelta(t, float32(v), whole[i%3*31*31+i/3], 1e-3, filter)
		}
	}
}

func TestEvalBytesAreThoseOfEval(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, Synth(t.Context(), dir, SynthConfig{Classes: 4, Images: 3, Side: 40, Seed: 1}))
	set, err := Open(dir, "")
	require.NoError(t, err)
	for i, filter := range []string{FilterBilinear, FilterExact, FilterBicubic, FilterLanczos} {
		for _, fit := range []string{FitCrop, FitCropDown, FitSqueeze} {
			tr := defaultTransform()
			tr.Size, tr.Width, tr.Resize, tr.Filter, tr.Fit = 19, 13, 24, filter, fit
			want, got := make([]float32, 3*19*13), make([]float32, 3*19*13)
			require.NoError(t, set.Test.Eval(want, i, &tr))
			x := engine.Input{Pixels: make([]byte, len(want)), Mirrored: []bool{false}, Mean: tr.Mean, Deviation: tr.Std}
			require.NoError(t, set.Test.EvalBytes(x.Pixels, i, &tr))
			x.Write(got, tr.Width)
			require.Equal(t, want, got, "%s, %s", filter, fit)
		}
	}
	require.ErrorContains(t, set.Test.EvalBytes(nil, -1, new(Transform)), "the split has images 0 to")
}
