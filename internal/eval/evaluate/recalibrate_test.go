package evaluate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

func TestARunDeliversNoThresholdThatItsTestRefutes(t *testing.T) {
	delivered := func(validated, impostors float64) (*float64, *scoring.Tested) {
		test := drawn(1, 400, impostors)
		r := scoring.Result{
			Best:   &scoring.Evaluation{Threshold: &retrieval.OperatingPoint{Threshold: validated}},
			Tested: &scoring.Tested{Threshold: test.Effect(validated)},
		}
		test.recalibrate(r.Tested)
		return scoring.CalibratedThreshold(&r), r.Tested
	}
	sound, tested := delivered(0.55, 0.4)
	require.Equal(t, 0.55, *sound)
	require.Empty(t, tested.Advice)
	for _, wrong := range []float64{0.75, 0.2} {
		replaced, tested := delivered(wrong, 0.4)
		require.InDelta(t, 0.56, *replaced, 0.02)
		require.Equal(t, scoring.CalibratedOnTest, tested.Advice[0].Code)
	}
	none, tested := delivered(0.75, 0.7)
	require.Nil(t, none)
	require.Contains(t, tested.NoThreshold, "rejects")
}

func TestAThresholdFromTheTestHasNoRatesOfItsOwnSearches(t *testing.T) {
	// All low similarities are of one class, which a threshold from the other classes rejects whole.
	test := drawn(1, 400, 0.1)
	for i := range test.known {
		test.known[i].Class = int32(i % 5)
		if i%5 == 0 {
			test.known[i].similarity -= 0.6
		}
	}
	tested := &scoring.Tested{Threshold: test.Effect(0.9)}
	test.recalibrate(tested)
	threshold, _ := test.Threshold()
	require.Equal(t, threshold, tested.Threshold.Threshold)
	require.LessOrEqual(t, test.Effect(threshold).Lost.Share(), MostLost)
	require.InDelta(t, 0.2, tested.Threshold.Lost.Share(), 0.01)
	require.Contains(t, tested.Warnings[0], "cross-validated")

	for i := range test.known {
		test.known[i].Class = 0
	}
	tested = &scoring.Tested{Threshold: test.Effect(0.9)}
	test.recalibrate(tested)
	require.Equal(t, &scoring.Effect{Threshold: threshold}, tested.Threshold, "a single class gives no estimate")
	require.NotContains(t, tested.Warnings[0], "cross-validated")
}
