package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image/png"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/floats"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/runner/sweep"
	"github.com/metrixml/metrix/internal/testenv"
)

// sweep runs metrix sweep --json of the tiny recipe, shortened, and returns its object.
func (w workspace) sweep(t *testing.T, out string, args ...string) (report.Table, int, error) {
	t.Helper()
	trains(t)
	text, errs, code, err := execute(NewMetrix(), append(w.sweepArgs(out), append(args, "--json")...)...)
	var table report.Table
	if text != "" {
		require.NoError(t, json.Unmarshal([]byte(text), &table), text)
	}
	if err == nil {
		require.Contains(t, errs, "Run ", "progress goes to standard error")
	}
	return table, code, err
}

func (w workspace) sweepArgs(out string) []string {
	return []string{"sweep", w.recipe, "--data", w.data, "--out", out, "--workers", "1", "--set", "train.steps=6"}
}

// A sweep is the runs of metrix train, tabulated; the same command with more seeds adds what is new.
func TestSweep(t *testing.T) {
	essential(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "sweep")
	grid := []string{"--grid", "mix.level=none,embed"}
	_, code, err := w.sweep(t, out, append(grid, "--seeds", "1")...)
	require.NoError(t, err)
	require.Equal(t, cli.ExitOK, code)
	first := filepath.Join(out, "tiny-mix.level=embed-s1")
	before, err := os.Stat(filepath.Join(first, "result.json"))
	require.NoError(t, err)

	table, _, err := w.sweep(t, out, append(grid, "--seeds", "2", "--parallel", "2")...)
	require.NoError(t, err)
	after, err := os.Stat(filepath.Join(first, "result.json"))
	require.NoError(t, err)
	require.Equal(t, before.ModTime(), after.ModTime(), "a finished run is not run again")

	require.Len(t, table.Rows, 2)
	row := table.Rows[1]
	require.Equal(t, "tiny mix.level=embed", row.Name)
	require.Equal(t, map[string]string{"mix.level": "embed"}, row.Settings)
	require.EqualValues(t, 6, row.Steps)
	require.Equal(t, 2, row.Finished)
	require.Len(t, row.Recall, 4)
	a, b := row.Runs[0], row.Runs[1]
	require.NotEqual(t, a.ParameterHash, b.ParameterHash)
	require.InDelta(t, (a.Final.MAPAtR+b.Final.MAPAtR)/2, row.MAPAtR.Mean, 1e-12)
	require.Equal(t, 2, row.Difference.Pairs)
	require.InDelta(t, row.MAPAtR.Mean-table.Rows[0].MAPAtR.Mean, row.Difference.MAPAtR, 1e-6)
	require.InDelta(t, row.Recall[0].Mean-table.Rows[0].Recall[0].Mean, row.Difference.RecallAt1, 1e-6)
	require.Positive(t, row.Difference.MAPAtRError)
	single := w.train(t, "--out", filepath.Join(w.dir, "single"), "--set", "train.steps=6", "--set", "seed=2")
	require.Equal(t, single.ParameterHash, b.ParameterHash, "a run of a sweep is the run that train makes")
	require.Equal(t, single.Recipe, b.RecipeHash)
	requireSweepFiles(t, out, table)

	_, code, err = w.sweep(t, out, append(grid, "--set", "optimizer.lr=0.5")...)
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "another recipe")
	require.ErrorContains(t, err, "--out")
}

// requireSweepFiles checks the forms of a table.
func requireSweepFiles(t *testing.T, out string, want report.Table) {
	t.Helper()
	var stored report.Table
	object, err := os.ReadFile(report.TableFile(out, "json"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(object, &stored))
	require.Equal(t, want, stored)
	text, err := os.ReadFile(report.TableFile(out, "md"))
	require.NoError(t, err)
	for _, part := range []string{"| tiny mix.level=none | 2 of 2 |", "R@2", "MAP@R", " ± ", "SE(ΔR@1)", "(table.svg)"} {
		require.Contains(t, string(text), part)
	}
	for _, ext := range []string{"csv", "tex"} {
		text, err := os.ReadFile(report.TableFile(out, ext))
		require.NoError(t, err)
		require.Contains(t, string(text), report.Percent(want.Rows[1].Delivered.MAPAtR.Mean), ext)
	}
	svg, err := os.ReadFile(report.TableFile(out, "svg"))
	require.NoError(t, err)
	require.Contains(t, string(svg), "tiny mix.level=embed")
	picture, err := os.ReadFile(report.TableFile(out, "png"))
	require.NoError(t, err)
	_, err = png.Decode(bytes.NewReader(picture))
	require.NoError(t, err)
}

// A run that fails is noted, the others go on, and the exit code says so at the end.
func TestSweepGoesOnAfterAFailure(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "sweep")
	table, code, err := w.sweep(t, out, "--grid", "engine.name=cuda,gorgonia", "--seeds", "1", "--parallel", "2")
	require.Equal(t, cli.ExitFailure, code)
	require.ErrorContains(t, err, "1 of 2 runs failed")
	require.Equal(t, report.Failed, table.Rows[0].Runs[0].State)
	require.Contains(t, table.Rows[0].Runs[0].Error, "cuda")
	require.Nil(t, table.Rows[0].MAPAtR)
	require.Equal(t, 1, table.Rows[1].Finished)
	require.Nil(t, table.Rows[1].MAPAtR.Deviation, "one seed has no deviation")
	text, err := os.ReadFile(report.TableFile(out, "md"))
	require.NoError(t, err)
	require.Contains(t, string(text), "- tiny engine.name=cuda, seed 1, failed: ")
}

// Ctrl-C stops the run in flight with a checkpoint, and the same command ends with the same bits.
func TestSweepStopsAndGoesOn(t *testing.T) {
	testenv.Long(t)
	trains(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "sweep")
	args := []string{"--set", "train.steps=300", "--seeds", "1"}
	cmd := program(t, "metrix", append(w.sweepArgs(out), args...)...)
	require.NoError(t, cmd.Start())
	folder := filepath.Join(out, "tiny-s1")
	waitForStep(t, folder, 5)
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.Error(t, cmd.Wait())
	require.Equal(t, cli.ExitInterrupted, cmd.ProcessState.ExitCode())
	_, err := rundir.ReadResult(folder)
	require.Error(t, err, "it was to be stopped on the way")
	text, err := os.ReadFile(report.TableFile(out, "md"))
	require.NoError(t, err)
	require.Contains(t, string(text), "tiny, seed 1, has not been trained yet")

	table, _, err := w.sweep(t, out, args...)
	require.NoError(t, err)
	want := w.train(t, "--out", filepath.Join(w.dir, "whole"), "--set", "train.steps=300", "--set", "seed=1", "--workers", "1")
	require.Equal(t, want.ParameterHash, table.Rows[0].Runs[0].ParameterHash)
	require.Equal(t, &want.Final.Metrics, table.Rows[0].Runs[0].Final)
}

func TestSweepRefusesWhatCannotBeRun(t *testing.T) {
	w := newWorkspace(t)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--seeds", "0"}, "--seeds"},
		{[]string{"--grid", "mix.weight"}, "key=a,b,c"},
		{[]string{"--grid", "mix.weight=1,,2"}, "key=a,b,c"},
		{[]string{"--grid", "seed=1,2"}, "--seeds N"},
		{[]string{"--grid", "mix.weight=1", "--grid", "mix.weight=2"}, "twice"},
		{[]string{"--grid", "mix.weight=1,1"}, "share the folder"},
		{[]string{"--grid", "mix.wait=1"}, "wait"},
		{[]string{"--grid", "batch.classes=8,40"}, "40"},
		{[]string{"paper/mnist"}, "paper/sop"},
		{[]string{w.recipe}, "share the folder"},
	} {
		_, code, err := w.sweep(t, filepath.Join(w.dir, "none"), c.args...)
		require.Equal(t, cli.ExitUsage, code, "%v: %v", c.args, err)
		require.ErrorContains(t, err, c.want)
	}
	require.NoDirExists(t, filepath.Join(w.dir, "none"), "nothing was begun")
}

// The paper's table: planned, refused for a damaged image, and trained two rows at a time.
func TestSweepOfThePaper(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	inFolder(t)
	paper := []string{"sweep", "paper/sop", "--set=model.pretrained="}
	one, all := answers[sweep.Estimate](t, append(paper, "--dry-run")...), answers[sweep.Estimate](t, append(paper, "--dry-run", "--parallel=12")...)
	var hours []float64
	for _, row := range one.Rows {
		hours = append(hours, row.H100)
	}
	require.Equal(t, 12, one.Total.Runs)
	require.InEpsilon(t, floats.Sum(hours), one.Total.H100, 1e-9)
	require.Equal(t, slices.Max(hours), all.Total.H100)

	for _, setting := range small {
		paper = append(paper, "--set", setting)
	}
	paper = append(paper, "--data", w.data, "--parallel=2")
	files, err := filepath.Glob(filepath.Join(w.data, "*", "*.JPG"))
	require.NoError(t, err)
	require.NoError(t, os.Rename(files[0], files[0]+".away"))
	_, _, _, err = execute(NewMetrix(), paper...)
	require.ErrorContains(t, err, "1 image is missing or damaged")
	require.NoDirExists(t, "runs")

	require.NoError(t, os.Rename(files[0]+".away", files[0]))
	table := answers[report.Table](t, paper...)
	own, _ := table.Rows[0].Runs[0].Test.RecallAt(1)
	require.Equal(t, []string{"sop_contrastive_baseline", "1 of 1", fmt.Sprintf("%.1f", 100*own)}, table.Cells()[1][:3])
	require.Equal(t, "74.9", table.Cells()[1][slices.Index(table.Cells()[0], "published R@1")])
	require.Zero(t, answers[sweep.Estimate](t, append(paper, "--dry-run")...).Total.Runs)
}

// Of two tasks, the second is killed in its first run. The other one resumes that, and writes the table of a sweep on one machine.
func TestASweepOutlivesATask(t *testing.T) {
	testenv.Long(t)
	trains(t)
	w := newWorkspace(t)
	out, flags := filepath.Join(w.dir, "shared"), []string{"--seeds=2", "--set=train.steps=40", "--json"}
	start := func(rank int, stdout io.Writer) *exec.Cmd {
		cmd := program(t, "metrix", append(w.sweepArgs(out), flags...)...)
		cmd.Env, cmd.Stdout = append(cmd.Env, ofSlurm(1, rank, 2)...), stdout
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		return cmd
	}
	var printed bytes.Buffer
	first, second := start(0, &printed), start(1, io.Discard)
	waitForStep(t, filepath.Join(out, "tiny-s2"), 1)
	require.NoError(t, second.Process.Kill())
	require.NoError(t, first.Wait())

	var got report.Table
	require.NoError(t, json.Unmarshal(printed.Bytes(), &got))
	want, _, err := w.sweep(t, filepath.Join(w.dir, "alone"), flags...)
	require.NoError(t, err)
	for seed, run := range want.Rows[0].Runs {
		require.Equal(t, run.ParameterHash, got.Rows[0].Runs[seed].ParameterHash)
	}
}
