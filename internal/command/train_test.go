package command

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// The whole path of a user: train with worker processes, look at the result, evaluate it.
func TestTrainEvaluateReport(t *testing.T) {
	essential(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	r := w.train(t, "--out", out, "--set", "compare=without_mixing")
	require.True(t, r.Finished)
	require.EqualValues(t, 20, r.Steps)
	require.Equal(t, 2, r.World)
	require.NotNil(t, r.WithoutMixing)
	require.NotEqual(t, r.ParameterHash, r.WithoutMixing.ParameterHash)
	require.Equal(t, r.Untrained.Metrics, r.WithoutMixing.Untrained.Metrics)
	for _, phase := range []string{"load", "forward", "gather", "loss", "scatter", "backward", "reduce", "update"} {
		require.Contains(t, r.PhaseSeconds, phase)
	}
	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.Len(t, records, 22, "20 steps and 2 evaluations")
	page, err := os.ReadFile(r.Report)
	require.NoError(t, err)
	require.Contains(t, string(page), "data:image/jpeg;base64,")
	require.Contains(t, string(page), r.ParameterHash)

	text, _, _, err := execute(NewMetrix(), "eval", "--checkpoint", out, "--data", w.data, "--json", "--nmi", "--geometry")
	require.NoError(t, err)
	var e evalReport
	require.NoError(t, json.Unmarshal([]byte(text), &e))
	require.Equal(t, r.Final.Metrics, e.Metrics, "eval of the checkpoint and evaluation in training agree to the bit")
	require.NotNil(t, e.NMI)
	require.Less(t, *e.Geometry.UtilisationMixed, e.Geometry.Utilisation)
	require.NotEqual(t, e.Geometry.Alignment, *e.Geometry.AlignmentMixed)
	require.NotEqual(t, e.Geometry.Uniformity, *e.Geometry.UniformityMixed)
	text, _, _, err = execute(NewMetrix(), "eval", "--checkpoint", r.BestCheckpoint, "--data", w.data, "--split", "train", "--recall", "1,5")
	require.NoError(t, err)
	require.Contains(t, text, "R@5")
}

// Ctrl-C stops with a checkpoint, and --resume goes on to the same bits.
func TestInterruptAndResume(t *testing.T) {
	essential(t)
	trains(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "parts")
	cmd := program(t, "metrix", "train", w.recipe, "--data", w.data, "--out", out, "--set", endless)
	require.NoError(t, cmd.Start())
	waitForStep(t, out, 5)
	text, _, _, err := execute(NewMetrix(), "status", out)
	require.NoError(t, err)
	require.Contains(t, text, "run tiny: running")
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	require.Error(t, cmd.Wait())
	require.Equal(t, cli.ExitInterrupted, cmd.ProcessState.ExitCode())
	_, _, code, err := execute(NewMetrix(), "status", out)
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "--resume continues the one that was stopped there")
	path, _, err := checkpoint.Find(rundir.Checkpoints(out))
	require.NoError(t, err)
	m, err := checkpoint.Verify(path)
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(out, "report.html"))
	require.NoError(t, err)
	require.Contains(t, string(page), fmt.Sprintf("Not finished: %d steps were done", m.Step))

	steps := fmt.Sprintf("train.steps=%d", m.Step+10)
	got := w.train(t, "--out", out, "--set", steps, "--resume", "--workers", "3")
	want := w.train(t, "--out", filepath.Join(w.dir, "whole"), "--set", steps, "--workers", "1")
	require.Equal(t, want.ParameterHash, got.ParameterHash)
	require.Equal(t, want.Final.Metrics, got.Final.Metrics)
	requireSameLosses(t, filepath.Join(w.dir, "whole"), out)
}

// requireSameLosses compares the step logs of two runs.
func requireSameLosses(t *testing.T, a, b string) {
	t.Helper()
	read := func(out string) (losses []scoring.Loss) {
		records, err := rundir.ReadJournal(out)
		require.NoError(t, err)
		for _, r := range records {
			if r.Loss != nil {
				losses = append(losses, *r.Loss)
			}
		}
		return losses
	}
	require.Equal(t, read(a), read(b))
}

func TestDefaultOutputFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	fill := func(dir string) { require.NoError(t, os.MkdirAll(filepath.Join(dir, "checkpoints"), 0o755)) }
	require.Equal(t, "runs/demo", rundir.Default("demo", false))
	require.Equal(t, "runs/demo", rundir.Default("demo", true))
	fill("runs/demo")
	require.Equal(t, "runs/demo-2", rundir.Default("demo", false))
	require.Equal(t, "runs/demo", rundir.Default("demo", true))
	fill("runs/demo-2")
	require.Equal(t, "runs/demo-3", rundir.Default("demo", false))
	require.Equal(t, "runs/demo-2", rundir.Default("demo", true))
}

// Weights that are not there, or are none, stop a run before anything is written.
func TestTrainWithoutItsWeights(t *testing.T) {
	w := newWorkspace(t)
	for pretrained, want := range map[string]string{
		filepath.Join(w.dir, "none"): "none is missing",
		w.recipe:                     "neither a safetensors file nor",
	} {
		out := filepath.Join(t.TempDir(), "run")
		_, _, code, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", out, "--set", "model.pretrained="+pretrained)
		require.Equal(t, cli.ExitUsage, code, "%v", err)
		require.ErrorContains(t, err, want)
		require.NoDirExists(t, out)
	}
}

// A run that is going on cannot be resumed, and hears nothing of the attempt.
func TestResumeOfALiveRun(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	c, err := launch.Start(t.Context(), launch.Options{Out: out})
	require.NoError(t, err)
	_, _, code, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", out, "--resume")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "a run is active in "+out)
	require.NoError(t, c.Close())
}

// Where the newest checkpoint is damaged, a run goes on from the one before and says so; nothing else takes another than it
// was given.
func TestDamagedCheckpoint(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	args := []string{"train", w.recipe, "--data", w.data, "--out", out, "--set", "train.checkpoint_every_steps=10", "--workers", "1"}
	_, _, _, err := execute(NewMetrix(), args...)
	require.NoError(t, err)
	newest, _, err := checkpoint.Find(rundir.Checkpoints(out))
	require.NoError(t, err)
	require.NoError(t, os.Truncate(filepath.Join(newest, "model.safetensors"), 99))
	_, _, code, err := execute(NewMetrix(), "eval", "--checkpoint", rundir.Checkpoints(out), "--data", w.data)
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, newest+" cannot be used")
	text, _, _, err := execute(NewMetrix(), append(args, "--resume")...)
	require.NoError(t, err)
	require.Contains(t, text, newest+" cannot be used: its file model.safetensors is incomplete")
	require.Contains(t, text, "continuing from "+filepath.Join(rundir.Checkpoints(out), "step-00000010"))
}

// More images of a class than there are can be trained on, by repeating them, but not without a word.
func TestBatchOfRepeatedImagesIsNoted(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	text, _, _, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "run"), "--workers", "1",
		"--set", "train.steps=1", "--set", "batch.images=6")
	require.NoError(t, err)
	require.Contains(t, text, "batch.images is 6, but no class has more than 5")
}
