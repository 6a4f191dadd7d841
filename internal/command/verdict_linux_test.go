package command

import (
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/report"
)

func TestAllOutputsHaveTheSameVerdict(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	t.Chdir(w.dir)
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	everywhere := func(result, page string, args ...string) {
		_, screen := onTerminal(t, w.dir, args...)
		log, err := program(t, "metrix", args...).Output()
		require.NoError(t, err)
		for _, text := range []string{strings.Join(screen, " "), string(log)} {
			require.True(t, strings.HasSuffix(words(text), "result "+result), "%s\nshould end with %s", text, result)
		}
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		require.Contains(t, html.UnescapeString(string(text)), result)
	}
	flags := []string{"--out", filepath.Join(w.dir, "run"), "--workers", "1", "--set", "compare=without_mixing", "--set", "mix.level=embed", "--set", "train.steps=6", "--set", "train.eval_every_steps=1"}
	s := w.train(t, flags...).Summary
	gain := s.Scores[0].MixupGain
	require.True(t, gain.Paired && s.Scores[0].TrainingGain.Paired)
	require.Contains(t, s.Verdict, gain.Sentence())
	everywhere(s.Verdict, "run/report.html", append([]string{"train", w.recipe, "--data", w.data, "--resume"}, flags...)...)

	table := answers[report.Table](t, "compare", "run/plain", "run")
	gain.Baseline.Name, gain.Candidate.Name = "plain", "run"
	require.Equal(t, gain, table.Rows[1].Comparison)
	require.Contains(t, table.Result, fmt.Sprintf("%.1f points", math.Abs(gain.Points())))
	everywhere(table.Result, "compare.html", "compare", "run/plain", "run")
}
