package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// stopped turns the output folder of a finished run into the folder of a run that was stopped after some of its steps.
func stopped(t *testing.T, finished, out string) {
	t.Helper()
	require.NoError(t, os.CopyFS(out, os.DirFS(finished)))
	require.NoError(t, os.Remove(filepath.Join(out, "result.json")))
	log, err := os.ReadFile(filepath.Join(out, "steps.jsonl"))
	require.NoError(t, err)
	lines := strings.SplitAfter(string(log), "\n")
	require.NoError(t, os.WriteFile(filepath.Join(out, "steps.jsonl"), []byte(strings.Join(lines[:8], "")), 0o644))
}

// metrix compare reads finished runs and a stopped run. Runs that differ only in their seed share a row.
func TestCompare(t *testing.T) {
	essential(t)
	w := newWorkspace(t)
	path := func(name string) string { return filepath.Join(w.dir, name) }
	for name, set := range map[string]string{"one": "seed=1", "two": "seed=2", "plain": "mix.level=none"} {
		w.train(t, "--out", path(name), "--workers", "1", "--set", set)
	}
	stopped(t, path("one"), path("stopped"))
	require.NoError(t, os.Remove(filepath.Join(path("two"), "recipe.yaml"))) // The folder of a cluster's run lacks this file.
	page := path("page.html")
	out, _, _, err := execute(NewMetrix(), "compare", path("one"), path("two"), path("plain"), path("stopped"), "--page", page)
	require.NoError(t, err)
	require.Regexp(t, `seed +1 +2 +3 +1\n`, out)
	require.Regexp(t, `mix.level +embed +embed +none +embed\n`, out)
	require.Regexp(t, `one, two +2 of 2 +\d+\.\d ± \d+\.\d`, out)
	require.Regexp(t, `stopped: the run is not finished; .* after 7 steps`, out)
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	for _, want := range []string{"<h2>plain</h2>", "Not finished: 7 steps were done", "Nearest neighbours", ">mix.level</td>", "data:image/jpeg;base64"} {
		require.Contains(t, string(text), want)
	}
	require.Equal(t, 4, strings.Count(string(text), `<svg class="map"`), "a map of each run")
	require.Equal(t, 3, strings.Count(string(text), "<svg viewBox"), "loss, learning rate and speed; two evaluations make no curve")

	out, _, _, err = execute(NewMetrix(), "compare", path("one"), "--json")
	require.NoError(t, err)
	var table report.Table
	require.NoError(t, json.Unmarshal([]byte(out), &table))
	require.NotNil(t, table.Rows[0].Recall[0].Deviation)

	out, _, _, err = execute(NewMetrix(), "compare", path("one"), path("plain"), "--page", page, "--out", path("tables"))
	require.NoError(t, err)
	for _, ext := range []string{"md", "csv", "tex"} {
		require.FileExists(t, report.TableFile(path("tables"), ext))
	}
	require.Regexp(t, `plain +1 of 1 .* [-+]\d+\.\d +\d+\.\d +[-+]\d+\.\d +\d+\.\d\n`, out)
	for _, name := range []string{rundir.EvaluatedQueries, rundir.TestedQueries, rundir.InitialQueries} { // A run of an earlier release has none.
		require.NoError(t, os.RemoveAll(filepath.Join(path("plain"), name)))
	}
	out, _, _, err = execute(NewMetrix(), "compare", path("one"), path("plain"), "--page", page)
	require.NoError(t, err)
	require.Contains(t, out, "plain: no paired difference")

	for want, args := range map[string][]string{
		"is not the output folder of a run": {"compare", w.data},
		"is given twice":                    {"compare", path("one"), path("one") + "/"},
		"choose another folder with --out":  {"compare", path("one"), "--out", page},
		"requires at least 1 arg":           {"compare"},
		"choose another file with --page":   {"compare", path("one"), "--page", path("no/such/page.html")},
	} {
		_, _, _, err := execute(NewMetrix(), args...)
		require.ErrorContains(t, err, want)
	}
}
