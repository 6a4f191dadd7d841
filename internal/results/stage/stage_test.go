package stage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/progress"
)

func running(stages ...api.Stage) *api.RunStatus {
	s := &api.RunStatus{Phase: api.Running}
	for _, stage := range stages {
		s.Members = append(s.Members, api.MemberStatus{Progress: api.Progress{Stage: stage}})
	}
	return s
}

func TestOnlySharedWorkIsSummed(t *testing.T) {
	fast := api.Stage{Name: progress.Evaluation, Unit: "images", Done: 8, Total: 10, SecondsLeft: 1, Shared: true}
	slow := api.Stage{Name: progress.Evaluation, Unit: "images", Done: 2, Total: 10, SecondsLeft: 16, Shared: true}
	require.Equal(t, "10 of 20 images, 16s left in this stage", Of(running(fast, slow)).String())

	steps := api.Stage{Name: progress.Training, Unit: progress.Steps, Done: 3, Total: 9}
	s := running(steps, steps)
	require.Equal(t, "3 of 9 steps", Of(s).String())
	s.Run = "photos-refit-0123abcd"
	require.Equal(t, progress.Refit, Of(s).Stage)
}

func TestARunWithoutStages(t *testing.T) {
	require.Zero(t, Of(nil))
	require.Zero(t, Of(&api.RunStatus{Phase: api.Failed}))
	require.Equal(t, "0 of 2 workers have joined", Of(&api.RunStatus{Phase: api.Waiting, MinWorkers: 2}).String())
	require.Equal(t, progress.Starting, Of(running(api.Stage{})).Stage)
}
