package kube

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

// Of two running pods, demo-1 leads. With no time between the looks, a pod that is missing is overdue at once.
func TestOnlyPodsThatHaveJoinedCount(t *testing.T) {
	unreachable := "echo '" + event.Event{Code: event.LeaderUnreachable, Text: "in any words"}.Tagged() + "\ncommand terminated with exit code 1' >&2; exit 1"
	for name, test := range map[string]struct {
		members, other, text string // other is what metrix status does in demo-0
		reported             int
	}{
		"both train":                  {`{"worker": "demo-0-7-0"}, {"worker": "demo-1-7-0"}`, "status", "training on 2 pod(s)", 0},
		"one over an old connection":  {`{"worker": "demo-0-7-0"}, {"worker": "demo-1-7-0"}`, unreachable, "training on 2 pod(s)", 0},
		"one still reads its dataset": {`{"worker": "demo-1-7-0"}`, "status", "training on 1 of 2 pods", 0},
		"one is cut off":              {`{"worker": "demo-1-7-0"}`, unreachable, "training on 1 of 2 pods", 1},
	} {
		scripted(t, `status() { echo '{"runs": [{"phase": "finished"}, {"phase": "running", "members": [`+test.members+`]}]}'; }
case "$1 $2" in
"logs "*) echo '2026-01-02T03:04:09Z `+event.Event{Code: event.Progress, Text: "step 7 of 90"}.Tagged()+`' ;;
"exec demo-0-x") `+test.other+` ;;
"exec demo-1-x") status ;;
esac`)
		pods := make([]object, 2)
		for i, host := range []string{"demo-0", "demo-1"} {
			pods[i].Metadata.Name, pods[i].Spec.Hostname = host+"-x", host
		}
		var out strings.Builder
		f := Follower{Out: &out}
		f.reset()
		job := &Job{Pods: &Pods{}, Name: "demo"}
		var state jobState
		for range 6 {
			state = f.stateFromLogs(t.Context(), job, pods)
		}
		require.Equal(t, test.text, state.text, name)
		require.Equal(t, test.reported, strings.Count(out.String(), "demo: the pod demo-0-x cannot reach the leader"), name)
	}
}
