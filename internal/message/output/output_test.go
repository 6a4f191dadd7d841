package output

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

func TestAPipeGetsAllButTheSummaryInItsOrder(t *testing.T) {
	lines := Report{
		Conclusion("It fits."),
		Aligned("model", "conv4").Abridged("small"),
		Aligned("disk", "1 GiB").For(Summary),
		Aligned("evaluations", "2").For(Detail),
		{},
		{Text: "a\tb"},
		{Table: &Table{Rows: [][]string{{"", "R@1"}, {"run", "9.5"}, {"longer", "100.0"}}}},
		FromEvent(event.Warn("it is slow")),
	}
	var out strings.Builder
	require.NoError(t, Pipe(&out).Show(lines...))
	require.Equal(t, "result      It fits.\nmodel        conv4\nevaluations  2\n\na\tb\n"+
		"              R@1\n    run       9.5\n    longer  100.0\nWarning: it is slow\n", out.String())
}

func TestTheAudienceOfAnEvent(t *testing.T) {
	for _, e := range []event.Event{event.Warn("a"), event.Advice("a"), event.Info("a"), event.Notice("a"), event.About("data", "a")} {
		require.Equal(t, Everyone, FromEvent(e).Audience, e)
	}
	for _, e := range []event.Event{event.Note("a"), {Text: "Warning: only its kind makes it one"}} {
		require.Equal(t, Detail, FromEvent(e).Audience, e)
	}
}
