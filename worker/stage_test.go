package worker

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/eval/split"
	phase "github.com/metrixml/metrix/internal/message/progress"
)

func TestHeartbeatsHaveTheStageAndTheTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told api.Stage
		tr := &trainer{state: state{times: timetable{total: 100}}, onProgress: func(p api.Progress) { told = p.Stage }}
		tr.log = slog.New(slog.DiscardHandler)
		tr.phases = newPhases(nil)
		ctx := monitor{tr}.WithProgress(t.Context())

		phase.Enter(ctx, phase.FeatureExtraction)
		add := phase.BeginShare(ctx, "images", 4)
		time.Sleep(time.Second)
		add(1)
		require.Equal(t, api.Stage{Name: phase.FeatureExtraction, Unit: "images", Done: 1, Total: 4, SecondsLeft: 3, Shared: true}, told)

		tr.enter(phase.Training)
		tr.activity.stepped(90) // after a resume
		tr.step = 92
		add = tr.beginWriting("MiB", 2)
		time.Sleep(4 * time.Second)
		add(1)
		require.Equal(t, phase.Writing, told.Name)
		add(1)
		require.Equal(t, api.Stage{Name: phase.Training, Unit: phase.Steps, Done: 92, Total: 100, SecondsLeft: 16, RunSecondsLeft: 16}, told)

		tr.enter(phase.Evaluation)
		require.Equal(t, api.Stage{Name: phase.Evaluation, RunSecondsLeft: 16}, told)
		tr.times.refits = (&split.Plan{Final: make([]int, 30), Test: split.Fold{Train: make([]int, 10)}}).RefitSteps
		tr.report()
		require.Equal(t, 2.*(8+300), told.RunSecondsLeft, "the refit has three times the images")
	})
}
