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
