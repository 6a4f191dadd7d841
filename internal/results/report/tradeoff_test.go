package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/watch"
)

func TestTheTradeOffIsOfValidationWhereThereIsOne(t *testing.T) {
	r := &scoring.Result{Tested: &scoring.Tested{}}
	_, rows := TradeOff(r)
	require.Nil(t, rows)

	r.Tested.TradeOff = []scoring.Effect{{Threshold: 0.5, Lost: scoring.Rate{Count: 1, Of: 10}}}
	caption, rows := TradeOff(r)
	require.Contains(t, caption, "test images")
	require.Equal(t, []string{"0.5000", "10.0", "0.0", "-", "-"}, rows[1])

	r.Best = &scoring.Evaluation{TradeOff: []scoring.Effect{{Threshold: 0.6, Lost: scoring.Rate{Count: 1, Of: 5}, Accepted: scoring.Rate{Count: 1, Of: 4}}}}
	run, page := new(watch.Run), new(strings.Builder)
	run.TradeOffCaption, run.TradeOff = TradeOff(r)
	require.NoError(t, (&watch.Page{Runs: []*watch.Run{run}}).Write(page))
	require.Contains(t, page.String(), "validation images")
	require.Regexp(t, `>0.6000<.*>20.0<.*>0.0<.*>25.0<`, page.String())

	r.Tested.AtValidation = []scoring.Effect{{Threshold: 0.6, Lost: scoring.Rate{Count: 7, Of: 10}}}
	caption, rows = TradeOff(r)
	require.Contains(t, caption, "20.0 % of the correct matches in validation, but 70.0 % in the test")
	require.Equal(t, [][]string{{"0.5000", "-", "-", "10.0", "0.0", "-", "-", "-", "-"}, {"0.6000", "20.0", "0.0", "70.0", "0.0", "25.0", "0.0", "-", "-"}}, rows[1:])
}
