package report

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv/browsertest"
	"github.com/metrixml/metrix/run"
)

// trained returns a run that validates after each third of its steps. Its best checkpoint is the first of these, and worse than the
// initial model.
func trained(t *testing.T, name string, steps run.Step, s scores) StoredRun {
	stored := scoredRow(t, name, onValidation, s).Runs[0]
	stored.Recipe.Train.Steps = int64(steps)
	result := stored.Result
	result.Steps = steps
	result.Untrained = evaluation(0, 9)
	result.Best.Step = steps / 3
	result.Tested.Step = steps / 3
	result.Final.Step = steps
	var log []byte
	for _, e := range []*scoring.Evaluation{result.Untrained, result.Best, evaluation(2*steps/3, 0), result.Final} {
		e.Images = onValidation
		line, err := json.Marshal(scoring.StepRecord{Step: e.Step, Evaluation: e, Loss: &scoring.Loss{Total: 1}, Workers: 1})
		require.NoError(t, err)
		log = fmt.Appendf(log, "%s\n", line)
	}
	require.NoError(t, os.WriteFile(filepath.Join(stored.Out, "steps.jsonl"), log, 0o644))
	return StoredRun{Name: name, out: stored.Out, Recipe: stored.Recipe, result: result}
}

// pointAt moves the pointer to a share of the width of the chart of Recall@1, and returns what the page then says.
func pointAt(tab *browsertest.Tab, share float64) any {
	return tab.Eval(fmt.Sprintf(`{
		const svg = document.querySelector('svg[aria-label^="Recall@1"]'), box = svg.getBoundingClientRect();
		svg.dispatchEvent(new PointerEvent("pointermove", {bubbles: true, clientX: box.left + %g * box.width}));
		svg.parentNode.querySelector("output").textContent
	}`, share))
}

func TestTheComparisonInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	runs := []StoredRun{trained(t, awkward, 120, scores{4, 3, 6}), trained(t, "w", 7200, scores{7, 2, 5})}
	table := Tabulate(GroupSeeds(runs))
	dir := t.TempDir()
	require.NoError(t, table.WritePage(filepath.Join(dir, "index.html"), runs))
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	tab := browser.NewTab(t, server.URL)
	tab.RequireWhole()

	require.Equal(t, table.Result, strings.TrimSpace(tab.Text("h1 + #verdict")))
	require.Equal(t, "Test scores", strings.TrimSpace(tab.Text("#verdict + h2")))
	var cells []string
	for _, row := range table.Cells() {
		cells = append(cells, row...)
	}
	require.Equal(t, strings.Join(cells, "\n"), strings.TrimSpace(tab.Text("#scores th, #scores td")))
	require.Equal(t, "w\n1 of 1\n50.0", strings.TrimSpace(tab.Text("#scores .marked td:nth-child(-n+3)")), "validation chooses, and the score is of the test")
	require.Contains(t, tab.Text("body"), "The run keeps the model of step 2400")
	require.NotContains(t, tab.Text("body"), "keeps the initial model")

	require.Equal(t, "step 4800: w 0", pointAt(tab, 0.63), "the short run has ended")
	require.Equal(t, "step 7200: w 20", pointAt(tab, 1))
	require.Equal(t, "step 120: "+awkward+" 30; step 0: w 90", pointAt(tab, 0.125))
}
