package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"image"
	"image/jpeg"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv/browsertest"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// awkward is a name that is long, and that a page must not take for HTML.
var awkward = `"></script><em>` + strings.Repeat("Milk", 15)

const fourQuestions = `(?s)How good is the model.*Where does it fail.*What does the embedding look like.*How did it train`

func store(t testing.TB, out, name string, v any) {
	text, err := json.Marshal(v)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(out, name), text, 0o644))
}

// analysed writes the folder of a finished run that has all parts of a report.
func analysed(t testing.TB, out string) {
	require.NoError(t, rundir.Make(out))
	require.NoError(t, rundir.WriteRecipe(out, recipe.Default()))
	m := retrieval.Metrics{Queries: 100, MAPAtR: 0.4, MAP: 0.5}
	for k := range 6 {
		m.Recall = append(m.Recall, retrieval.RecallAt{K: 1 << k, Value: 0.6})
	}
	tally := scoring.Tally{Queries: 9}
	sizes := []scoring.Size{{Dim: 8, Jobs: scoring.Jobs{Known: tally, New: tally}}}
	last := &scoring.Evaluation{Step: 1, Metrics: m, Known: &m, New: &m, Sizes: sizes, Candidates: []scoring.Candidate{{Shrinkage: 0.1, Chosen: true, Jobs: scoring.Jobs{Known: tally, New: tally}}}}
	store(t, out, "result.json", scoring.Result{
		Finished: true, Steps: 1, Untrained: &scoring.Evaluation{Metrics: m, Known: &m, New: &m}, Final: last, Best: last, Checkpoint: awkward,
		Tested: &scoring.Tested{Description: "9 images of 3 new classes", Warnings: []string{awkward}, Drawn: true, TradeOff: make([]scoring.Effect, 2)},
	})
	var pixels bytes.Buffer
	require.NoError(t, jpeg.Encode(&pixels, image.NewGray(image.Rect(0, 0, 96, 8)), nil))
	picture := &history.Thumbnail{Path: awkward + ".jpg", Class: awkward, JPEG: pixels.Bytes()}
	store(t, out, "analysis.json", history.Analysis{
		Step: 1, Errors: 1, ByClass: []history.ClassScore{{Class: awkward, Example: picture}},
		Confusions: []history.Confusion{{Query: picture, Nearest: picture}},
		Worst:      []history.Miss{{Query: picture, Nearest: slices.Repeat([]history.Retrieved{{Image: picture}}, 6)}},
		Mistakes:   []history.Mistake{{Query: picture, Nearest: picture}, {Query: &history.Thumbnail{Class: "unreadable"}, Nearest: picture}},
		Framing:    []history.Framed{{Whole: picture, Input: picture}},
		Map:        []history.Placed{{Image: picture, X: 1, Y: 1}, {Image: &history.Thumbnail{Class: "unreadable"}}},
	})
}

// written writes the report of a folder, and returns its text.
func written(t *testing.T, out string) string {
	page, _, err := WriteOwn(t.Context(), nil, out, []string{out})
	require.NoError(t, err)
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	return string(text)
}

func TestTheReportAnswersFourQuestionsInOneFile(t *testing.T) {
	out := t.TempDir()
	analysed(t, out)
	page := written(t, out)
	require.Regexp(t, fourQuestions, page)
	require.NotContains(t, page, "<em>", "names are text")
	require.NotContains(t, page, "ZgotmplZ", "the template refused something")
	require.NotRegexp(t, `(src="|href="|url\()[^d]`, page, "only data URLs")
	require.Contains(t, page, "9 images of 3 unseen classes")
	require.Empty(t, regexp.MustCompile(`\b(known|new) (classes|R@1|MAP@R)`).FindAllString(page, -1), "pages use the glossary's terms")

	store(t, out, "result.json", scoring.Result{Finished: true, Steps: 9})
	require.NotContains(t, written(t, out), "Worst classes", "training has gone on since the analysis")
}

func TestRunsOfEarlierReleasesGetAReport(t *testing.T) {
	for _, release := range []string{"4c8ddad", "23867ca"} {
		out := t.TempDir()
		require.NoError(t, os.CopyFS(out, os.DirFS(filepath.Join("../../command/testdata", release, "run"))))
		result, err := rundir.ReadResult(out)
		require.NoError(t, err)
		require.Contains(t, written(t, out), `<span class="big">`+Percent(result.Best.RecallAt1()), release)
	}
}

func TestReportsInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	failed := t.TempDir()
	require.NoError(t, rundir.WriteRecipe(failed, recipe.Default()))
	_, err := WriteFailed(t.Context(), failed, []string{failed}, errors.New(awkward))
	require.NoError(t, err)
	finished := filepath.Join(failed, "finished")
	analysed(t, finished)
	written(t, finished)
	const hover = `for (const dot of document.querySelectorAll(".dot:first-child")) {
		document.getElementById("as-images").click();
		const box = dot.getBoundingClientRect();
		dot.dispatchEvent(new PointerEvent("pointermove", {bubbles: true, clientX: box.x + 10, clientY: box.y + 10}));
		if (!document.querySelector(".tip img").checkVisibility()) throw new Error("the image is not shown");
	}
	for (const opener of document.querySelectorAll("[data-opens]")) {
		opener.click();
		const shown = [...document.querySelectorAll("#mistakes .pair")].filter(pair => pair.checkVisibility());
		if (shown.length !== 1) throw new Error(shown.length + " errors are shown");
	}`
	views := browser.RequireWhole(t, http.FileServer(http.Dir(failed)), hover, "/finished/report.html", "/report.html")
	require.Contains(t, views[0].Text, awkward+"\n"+awkward+".jpg", "the class and the file under the pointer")
	require.Contains(t, views[2].Text, "The run failed before training began.\n\nError\n"+awkward)
}

// A damaged analysis does not cost the rest of the report.
func FuzzAnalysis(f *testing.F) {
	for _, seed := range []string{`{"step":1,"map":[{}]}`, `{"step":1,"confusions":[{}]}`, `{"step":1,"worst_queries":[{"query":{},"nearest":[{}]}]}`, `{"step":1,"mistakes":[{}],"framing":[{}]}`, `{"format":9}`, `{"st`} {
		f.Add([]byte(seed))
	}
	out := f.TempDir()
	analysed(f, out)
	f.Fuzz(func(t *testing.T, text []byte) {
		require.NoError(t, os.WriteFile(filepath.Join(out, "analysis.json"), text, 0o644))
		require.Contains(t, written(t, out), "How did it train")
	})
}
