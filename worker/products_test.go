package worker

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// A newcomer receives what is not stored yet, and of the stored log only what a checkpoint and the result need.
func TestProductsAreHandedOver(t *testing.T) {
	t.Parallel()
	holder := newTestTrainer(t, t.TempDir())
	holder.step = 2
	best := &scoring.Evaluation{Step: 2}
	require.NoError(t, holder.addLine(scoring.StepRecord{Step: 2, Evaluation: best}))
	require.NoError(t, holder.holdBest(best))
	holder.best = scoring.Selection{Best: 0.5, BestAt: 2}
	holder.addFile(rundir.File{Name: rundir.TestedQueries, Text: []byte("{}")})
	for holder.step < 1000 {
		holder.step++
		require.NoError(t, holder.addLine(scoring.StepRecord{Step: holder.step, Loss: &scoring.Loss{}}))
	}
	holder.loggedStep = 900
	newcomer := newTestTrainer(t, t.TempDir())
	meetAll(t, holder, newcomer)
	require.True(t, newcomer.lines.Has(2, true))
	require.Len(t, newcomer.lines, 1+rundir.RecentSteps+101)
	require.Equal(t, holder.files, newcomer.files)
	require.Equal(t, holder.bestNetwork.tensors, newcomer.bestNetwork.tensors)
}

func TestALongRunKeepsItsUnstoredLines(t *testing.T) {
	t.Parallel()
	var s state
	for s.step = trimEvery; s.step <= 2*keptStoredSteps; s.step += trimEvery {
		require.NoError(t, s.addLine(scoring.StepRecord{Step: s.step}))
	}
	require.True(t, s.lines.Has(trimEvery, false))
	s.loggedStep = s.step
	require.NoError(t, s.addLine(scoring.StepRecord{Step: s.step}))
	require.Len(t, s.lines, keptStoredSteps/trimEvery+1)
}

// A checkpoint of an earlier release has no lines, and may say that its step is evaluated although the log has lost that line.
func TestACheckpointWithoutLinesTakesThoseOfTheLog(t *testing.T) {
	t.Parallel()
	tr := newTestTrainer(t, t.TempDir())
	tr.evaluated = true
	store(t, tr, 2)
	for log, evaluated := range map[string]bool{`{"step":2}`: false, `{"step":2,"evaluation":{}}`: true} {
		require.NoError(t, os.WriteFile(rundir.JournalFile(tr.cfg.Out), []byte(log+"\n"+`{"step":3}`+"\n"), 0o644))
		require.NoError(t, tr.restore(t.Context()))
		require.Equal(t, evaluated, tr.evaluated)
		require.Len(t, tr.lines, 1)
	}
}
