package rundir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

func TestTheLossesOfAnOldCheckpointAreFoundInTheLog(t *testing.T) {
	const old, now = 300, 300 + 2*RecentSteps
	logOf := func(unusual run.Step) (l Lines) {
		for s := run.Step(1); s <= now; s++ {
			loss := &scoring.Loss{Total: float64(s)}
			if s == unusual {
				loss.Total++
			}
			require.NoError(t, l.Add(scoring.StepRecord{Step: s, Loss: loss}))
		}
		return l
	}
	manifestAt := func(l Lines, step run.Step) checkpoint.Manifest {
		m := checkpoint.Manifest{Step: int64(step), Extra: map[string]string{}}
		require.NoError(t, writeExcerpt(&m, l.UpTo(step), 0))
		return m
	}
	own, other := logOf(0), logOf(old-100)
	want, otherWant := digestLosses(own.Records(), old), digestLosses(other.Records(), old)
	require.NotEmpty(t, want)
	require.NotEqual(t, want, otherWant)
	require.NotEqual(t, digestLosses(own.Records(), 0), digestLosses(logOf(1).Records(), 0))

	for name, c := range map[string]struct {
		log, segment Lines
		at           run.Step
		want         string
	}{
		"in the log":                {own, nil, now, want},
		"partly in a segment":       {own[:old-10], own[old-10:], now, want},
		"partly in the checkpoint":  {own[:old-10], nil, old + 10, want},
		"wholly in the checkpoint":  {nil, nil, old, want},
		"ahead of the checkpoint":   {own, nil, 1, want},
		"in the log of another run": {other, nil, now, otherWant},
		"of a shorter run":          {own[:20], nil, 10, digestLosses(own.Records(), 20)},
		"with a gap":                {own[:old-10], nil, now, ""},
		"without a log":             {nil, nil, now, ""},
	} {
		out := Refit(t.TempDir())
		require.NoError(t, os.MkdirAll(filepath.Join(out, segmentsName), 0o755))
		if c.log != nil {
			require.NoError(t, os.WriteFile(JournalFile(out), c.log.Text(), 0o644))
		}
		if c.segment != nil {
			require.NoError(t, os.WriteFile(filepath.Join(out, newSegment(c.segment[0])), c.segment.Text(), 0o644))
		}
		for _, folder := range []string{out, "file://" + out} {
			got, err := LossDigest(t.Context(), folder+"/"+stepName(bestName, int64(c.at)), manifestAt(own, c.at), old)
			require.NoError(t, err, name)
			require.Equal(t, c.want, got, "%s, at %s", name, folder)
		}
	}
}
