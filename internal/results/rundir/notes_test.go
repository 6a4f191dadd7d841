package rundir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

func TestOnlyLastingNotesOutliveAResume(t *testing.T) {
	folder := t.TempDir()
	leak := event.Event{Kind: event.Warning, Text: "leak", Lasting: true}
	var first, resumed Notes
	first.Add(event.Warn("few steps"))
	first.KeepIn(folder)
	for _, e := range []event.Event{leak, leak, event.About("data", "a detail")} {
		first.Add(e)
	}
	require.Len(t, ReadNotes(folder), 2)
	resumed.KeepIn(folder)
	require.Equal(t, []event.Event{leak}, ReadNotes(folder))
}
