package command

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/scoring"
)

func TestTheVerdictOnAnIndexHasTheRatesOfThePipe(t *testing.T) {
	rate := func(count, of int) scoring.Rate { return scoring.Rate{Count: count, Of: of} }
	r := indexReport{Errors: &scoring.Effect{Threshold: 0.5, Rejected: rate(3, 10), Lost: rate(1, 8), Accepted: rate(2, 10)}}
	r.Accuracy = new(rate(8, 10))
	verdict := func() string {
		lines := r.thresholdLines().Only(output.Summary)
		return lines[len(lines)-1].Text
	}
	require.Contains(t, r.thresholdLines().String(), `at the threshold 0.5000:
  queries of known classes rejected  3 of 10 (30.0 %, SE 0.0)
  correct matches rejected           1 of 8 (12.5 %, SE 0.0)
  strangers accepted                 2 of 10 (20.0 %, SE 0.0)
`)
	require.Equal(t, "80.0 % of the queries get their class. The threshold rejects 12.5 % of the correct matches, and accepts 20.0 % of the simulated impostors.", verdict())

	r.Accuracy, r.Strangers = nil, 10
	r.Errors.Rejected, r.Errors.Lost = scoring.Rate{}, scoring.Rate{}
	require.NotContains(t, r.thresholdLines().String(), "rejected")
	require.Equal(t, "The index has the class of no query. The threshold accepts 20.0 % of the impostors.", verdict())
}
