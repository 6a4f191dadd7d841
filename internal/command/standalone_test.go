package command

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// shortOfSteps are the flags of a run with too few steps for its batch.
var shortOfSteps = []string{"--set=train.steps=4", "--set=optimizer.lr_batch_size=12", "--set=data.refit=no"}

const fewSteps = "the run has only 4 steps"

// standaloneLogs runs so many workers of a workspace's recipe to their end, and returns their logs.
func standaloneLogs(t *testing.T, c *byHand, workers int, flags ...string) []string {
	t.Helper()
	logs := make([]string, workers)
	errs := make([]error, workers)
	var all sync.WaitGroup
	for i := range workers {
		worker := program(t, "worker", append([]string{"--nats", c.url, "--recipe", c.w.recipe, "--data", c.w.data, "--threads=1"}, flags...)...)
		all.Go(func() {
			log, err := worker.CombinedOutput()
			logs[i], errs[i] = string(log), err
		})
	}
	all.Wait()
	for i, err := range errs {
		require.NoError(t, err, logs[i])
	}
	return logs
}

func TestAStandaloneRunEndsAsALocalOne(t *testing.T) {
	w := newWorkspace(t)
	local := filepath.Join(w.dir, "local")
	want := w.train(t, append(shortOfSteps, "--out", local)...)
	c := startByHand(t, w, 1)
	for name, scheme := range map[string]string{"folder": "", "bucket": "file://"} {
		t.Run(name, func(t *testing.T) {
			out := filepath.Join(w.dir, name)
			flags := append([]string{"--out", scheme + out, "--run", name}, shortOfSteps...)
			requireConcluded := func(logs []string) os.FileInfo {
				t.Helper()
				for _, log := range logs {
					lines := strings.Split(strings.TrimSpace(log), "\n")
					require.Contains(t, lines[len(lines)-1], want.Summary.Verdict)
					require.Contains(t, lines[len(lines)-1], "report="+scheme+rundir.ReportFile(out))
				}
				require.Equal(t, contentsOf(t, rundir.RecipeFile(local)), contentsOf(t, rundir.RecipeFile(out)))
				require.Contains(t, contentsOf(t, rundir.ReportFile(out)), fewSteps)
				require.Subset(t, rundir.ReadNotes(local), rundir.ReadNotes(out))
				info, err := os.Stat(rundir.ReportFile(out))
				require.NoError(t, err)
				return info
			}
			logs := standaloneLogs(t, c, 2, flags...)
			first := requireConcluded(logs)
			require.Equal(t, 1, strings.Count(logs[0], fewSteps))
			require.True(t, os.SameFile(first, requireConcluded(standaloneLogs(t, c, 1, flags...))), "a late worker leaves the report alone")

			// So does the folder look if the writer of the result is killed, and an earlier stop has left a report.
			require.NoError(t, os.WriteFile(rundir.ReportFile(out), []byte("not finished"), 0o644))
			require.NoError(t, os.Remove(rundir.RecipeFile(out)))
			require.NoError(t, os.Remove(filepath.Join(out, rundir.NotesName)))
			requireConcluded(standaloneLogs(t, c, 1, flags...))
		})
	}
}

func TestAStandaloneRunThatEndsEarlyHasAReport(t *testing.T) {
	w := newWorkspace(t)
	c := startByHand(t, w, 1)
	out := filepath.Join(w.dir, "stopped")
	flags := []string{"--run=stopped", "--set", endless, "--min-workers=2"}
	first, last := c.worker("w0", out, flags...), c.worker("w1", out, flags...)
	waitForStep(t, out, 1)
	require.NoError(t, first.Process.Signal(os.Interrupt))
	require.Error(t, first.Wait())
	require.NoFileExists(t, rundir.ReportFile(out), "the run goes on")
	require.NoError(t, last.Process.Signal(os.Interrupt))
	require.Error(t, last.Wait())
	require.Contains(t, contentsOf(t, rundir.ReportFile(out)), "stopped after step")
	require.FileExists(t, rundir.RecipeFile(out))

	diverging := []string{"--set=train.steps=200", "--set=optimizer.name=sgd", "--set=optimizer.lr=1000", "--set=optimizer.weight_decay=0.9", "--set=schedule.name=constant"}

	for name, scheme := range map[string]string{"folder": "", "bucket": "file://"} {
		out := filepath.Join(w.dir, name)
		require.Error(t, c.worker(name, scheme+out, append(diverging, "--run", name, "--min-workers=1")...).Wait())
		require.Contains(t, contentsOf(t, rundir.ReportFile(out)), "The run failed")
	}
}

// As after metrix train --resume, the folder must not pass for that of a finished run.
func TestAnExtendedStandaloneRunThatStopsLosesItsResult(t *testing.T) {
	w := newWorkspace(t)
	for name, scheme := range map[string]string{"folder": "", "bucket": "file://"} {
		t.Run(name, func(t *testing.T) {
			c := startByHand(t, w, 1)
			out := filepath.Join(w.dir, name)
			flags := []string{"--set=schedule.name=constant", "--set=data.refit=no", "--min-workers=1"}
			require.NoError(t, c.worker("short", scheme+out, append(flags, "--run", name, "--set=train.steps=4")...).Wait())
			require.FileExists(t, rundir.ResultFile(out))

			longer := c.worker("long", scheme+out, append(flags, "--run", name+"-longer", "--set", endless, "--checkpoint-every=1s")...)
			waitForStep(t, out, 5)
			require.NoFileExists(t, rundir.ResultFile(out), "a kill would leave it")
			require.NoError(t, longer.Process.Signal(os.Interrupt))
			require.Error(t, longer.Wait())
			require.NoFileExists(t, rundir.ResultFile(out))
			require.Contains(t, contentsOf(t, rundir.ReportFile(out)), "stopped after step")
			require.Contains(t, contentsOf(t, rundir.RecipeFile(out)), "steps: 1000000")
		})
	}
}

func TestAFinishedRunKeepsItsResult(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	flags := append([]string{"--out", out}, shortOfSteps...)
	first := w.train(t, flags...)
	require.Positive(t, first.TrainSeconds)
	result := contentsOf(t, rundir.ResultFile(out))

	c := startByHand(t, w, 1)
	require.Contains(t, standaloneLogs(t, c, 1, flags...)[0], "nothing is trained")
	require.Equal(t, result, contentsOf(t, rundir.ResultFile(out)))
	s, err := c.client.Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, api.Finished, s.Runs[0].Phase)

	w.train(t, append(flags, "--resume")...)
	require.Equal(t, result, contentsOf(t, rundir.ResultFile(out)))
}

func contentsOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

func TestAJobHasTheWarningsOfALocalRun(t *testing.T) {
	w := newWorkspace(t)
	pack := "file://" + filepath.Join(w.dir, "pack")
	says(t, "data", "pack", w.data, pack)
	args := append([]string{w.recipe, "--data", pack, "--set=batch.images=8"}, shortOfSteps...)
	plan := answers[struct{ Advice []string }](t, append([]string{"train", "--dry-run"}, args...)...)
	require.Contains(t, strings.Join(plan.Advice, "\n"), fewSteps)
	require.Contains(t, strings.Join(plan.Advice, "\n"), "no class has more than")
	_, notes, _, err := execute(NewMetrix(), append([]string{"job", "--out=s3://b/runs"}, args...)...)
	require.NoError(t, err)
	for _, advice := range plan.Advice {
		require.Equal(t, 1, strings.Count(notes, advice), advice)
	}
}
