package kube

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
)

func TestProgressIsWrittenOnlyWhenItIsNew(t *testing.T) {
	var out strings.Builder
	f := &Follower{Out: &out}
	f.reset()
	for _, figures := range []string{", step 1", ", step 1", "", ", step 1", ", step 2", ", step 2"} {
		f.writeState("demo", jobState{text: "training", figures: figures, running: true})
	}
	require.Equal(t, "demo: training, step 1\ndemo: training, step 2\n", out.String())
}

// A terminal labels a pod's warnings and notes, and a pipe gets the pod's own words.
func TestThePodsNotesKeepTheirKind(t *testing.T) {
	var log string
	for i, e := range []event.Event{event.Warn("few steps"), event.Advice("small classes"), event.Note("a new split")} {
		log += string(rune('0'+i)) + " " + e.InPod().Tagged() + "\n"
	}
	scripted(t, `if [ "$1" = logs ]; then echo '`+log+`'; fi`)
	var piped strings.Builder
	var labelled []string
	toTerminal := func(e event.Event) {
		line := output.FromEvent(e)
		labelled = append(labelled, line.Label+"|"+line.Short)
	}
	for _, f := range []*Follower{{Out: &piped}, {Out: &piped, PodNotes: toTerminal}} {
		f.reset()
		job := &Job{Pods: &Pods{}, Name: "demo"}
		f.stateFromLogs(t.Context(), job, make([]object, 1))
		f.stateFromLogs(t.Context(), job, make([]object, 1))
	}
	require.Equal(t, "Warning: few steps\nNote: small classes\nNote: a new split\n", piped.String())
	require.Equal(t, []string{"warning|Few steps", "warning|Small classes", "note|A new split"}, labelled)
}
