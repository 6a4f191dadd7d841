package rundir

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

func TestLinesOfAnotherWorkerFillTheGaps(t *testing.T) {
	received, err := ParseLines(logged(t, 2, 1, 2, 3, 5, 6).Excerpt(2, 0).UpTo(5).Text())
	require.NoError(t, err)
	want := slices.Concat(logged(t, 1, 1), logged(t, 2, 2, 3), logged(t, 1, 4), logged(t, 2, 5))
	require.Equal(t, want, logged(t, 1, 1, 2, 4).With(received))
}

// The excerpt of a long log is as small as that of a short one, has the reported scores, and does not depend on timings.
func TestTheExcerptOfACheckpoint(t *testing.T) {
	excerpt := func(steps run.Step, workers int) checkpoint.Manifest {
		var log Lines
		for s := range steps + 1 {
			require.NoError(t, log.Add(scoring.StepRecord{Step: s, Workers: workers, Loss: &scoring.Loss{}}))
			if s%300 == 0 {
				require.NoError(t, log.Add(scoring.StepRecord{Step: s, Evaluation: &scoring.Evaluation{Seconds: float64(workers)}}))
			}
		}
		m := checkpoint.Manifest{Step: int64(steps), Extra: map[string]string{}}
		require.NoError(t, writeExcerpt(&m, log, 300))
		return m
	}
	for _, steps := range []run.Step{899, 8999} {
		lines, err := readExcerpt(excerpt(steps, 1))
		require.NoError(t, err)
		require.Len(t, lines, 3+RecentSteps)
		require.Equal(t, []run.Step{0, 300, steps - 299}, stepsOf(lines[:3].Records()))
	}
	require.Equal(t, excerpt(899, 1), excerpt(899, 2))
}

func FuzzReadExcerpt(f *testing.F) {
	seed := checkpoint.Manifest{Extra: map[string]string{}}
	require.NoError(f, writeExcerpt(&seed, Lines{{text: []byte(`{"step":0}`)}}, 0))
	f.Add(seed.Extra[excerptKey])
	f.Fuzz(func(t *testing.T, text string) {
		lines, _ := readExcerpt(checkpoint.Manifest{Extra: map[string]string{excerptKey: text}})
		require.Len(t, lines.With(nil), len(lines), "no line stands twice")
	})
}

func FuzzParseLines(f *testing.F) {
	f.Add([]byte("{\"step\":2}\n{\"step\":1,\"evaluation\":{}}\n\x00\n{\"step\":2}\n{\"step\":0}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		lines, err := ParseLines(text)
		if err != nil {
			return
		}
		again, err := ParseLines(lines.Text())
		require.NoError(t, err)
		require.Equal(t, lines, again)
	})
}

func TestLinesGiveTheHistoryOfTheirRecords(t *testing.T) {
	var lines Lines
	var want history.Run
	for _, rec := range []scoring.StepRecord{
		{Step: 1, Loss: &scoring.Loss{Total: 4}, Reason: "start"},
		{Step: 2, Loss: &scoring.Loss{Total: 3}, LearningRate: 0.1, ImagesPerSecond: 7},
		{Step: 3, Loss: &scoring.Loss{Total: 2}, Replaced: 1},
		{Step: 4, Loss: &scoring.Loss{Total: 1}},
		{Step: 4, Evaluation: &scoring.Evaluation{Images: "test"}},
	} {
		require.NoError(t, lines.Add(rec))
		AddTo(&want, &rec)
	}
	require.Equal(t, want, lines.History())
	require.Equal(t, []run.Step{1, 3, 4, 4}, stepsOf(lines.Notable()))
}
