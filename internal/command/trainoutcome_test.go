package command

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// bothLayouts stores a made-up run, and returns the words of its report on a terminal and in a pipe.
func bothLayouts(t *testing.T, recipeText string, result *scoring.Result) (terminal, pipe string) {
	t.Helper()
	r, err := recipe.Parse("test", []byte(recipeText), nil)
	require.NoError(t, err)
	result.Finished, result.Steps = true, 10
	stored, err := json.Marshal(result)
	require.NoError(t, err)
	out := t.TempDir()
	require.NoError(t, rundir.WriteRecipe(out, r))
	require.NoError(t, os.WriteFile(rundir.ResultFile(out), stored, 0o644))
	runs, err := report.ReadOwn(t.Context(), nil, []string{out})
	require.NoError(t, err)
	lines, err := runReport(job.Run{Recipe: r, Out: out, Steps: 10, Result: result}, job.Outline{}, runs, report.Summarize(runs))
	require.NoError(t, err)
	var digest bytes.Buffer
	for _, l := range lines.Only(output.Summary) {
		digest.WriteString(l.Text + "\n")
	}
	blanks := regexp.MustCompile(` +`)
	return blanks.ReplaceAllString(digest.String(), " "), blanks.ReplaceAllString(lines.String(), " ")
}

// Every model has other scores, so that a layout cannot show those of another model unnoticed.
func TestBothLayoutsShowTheSameModelOfARun(t *testing.T) {
	scored := func(images string, step run.Step, recall float64) *scoring.Evaluation {
		m := retrieval.Metrics{Queries: 400, Recall: []retrieval.RecallAt{{K: 1, Value: recall}}, MAPAtR: recall / 2}
		return &scoring.Evaluation{Step: step, Images: images, Metrics: m}
	}
	const validation, test = scoring.OnValidation, scoring.OnTest
	unvalidated := scored(test, 1, 0.5)
	unvalidated.Candidates = []scoring.Candidate{{Chosen: true}, {Shrinkage: 0.5}}

	for name, c := range map[string]struct {
		recipe         string
		result         scoring.Result
		terminal, pipe []string
	}{
		"validation selects": {
			recipe: "data: {validation: 0.1}",
			result: scoring.Result{
				Untrained: scored(validation, 0, 0.1), Best: scored(validation, 5, 0.9), Final: scored(validation, 10, 0.8),
				Test: &scored(test, 5, 0.6).Metrics, Tested: &scoring.Tested{Step: 5, Validated: true, Initial: scored(test, 0, 0.2)},
			},
			terminal: []string{"step 5 of 10\n", "Recall@1 20.0 60.0 2.4\n", "MAP@R 10.0 30.0"},
			pipe:     []string{"that of step 5,", "untrained 20.0 10.0 ", "mixing 60.0 30.0 0.0 400 2.4 "},
		},
		"the test selects": {
			recipe:   "eval: {select_on_test: yes}",
			result:   scoring.Result{Untrained: scored(test, 0, 0.2), Best: scored(test, 5, 0.6), Final: scored(test, 10, 0.4)},
			terminal: []string{"step 5 of 10 on the test images", "Recall@1 20.0 60.0 2.4\n", "MAP@R 10.0 30.0"},
			pipe:     []string{"untrained 20.0 10.0 ", "(best, step 5) 60.0 30.0 0.0 400 2.4 "},
		},
		"nothing selects": {
			recipe:   "eval: {select_on_test: no}",
			result:   scoring.Result{Untrained: scored(test, 0, 0.6), Best: scored(test, 10, 0.4), Final: scored(test, 10, 0.4)},
			terminal: []string{"since it is the last", "Recall@1 60.0 40.0 2.4\n", "last checkpoint is no better"},
			pipe:     []string{"no evaluation has selected it", "mixing 40.0 20.0 0.0 400 2.4 ", "last checkpoint is no better"},
		},
		"too few images for a head search": {
			recipe:   "model: {pretrained: facebook/dinov2-small, features: keep, search: auto}",
			result:   scoring.Result{Final: unvalidated},
			terminal: []string{"too few images to validate a head", "Recall@1 50.0 2.5\n"},
			pipe:     []string{"too few images to validate a head", "chosen: pretrained 50.0 25.0 0.0 400 2.5 "},
		},
	} {
		t.Run(name, func(t *testing.T) {
			terminal, pipe := bothLayouts(t, "mix: {level: none}\n"+c.recipe, &c.result)
			for _, want := range c.terminal {
				require.Contains(t, terminal, want)
			}
			for _, want := range c.pipe {
				require.Contains(t, pipe, want)
			}
			require.NotContains(t, terminal, "Validation, which selects the head")
		})
	}
}
