package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// content is every file of a folder.
func content(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		found[path] = string(text)
		return err
	}))
	return found
}

// A finished run goes on with more steps, other evaluations and more workers to the bits of a run that had them from
// the begin. What would have changed the steps that were done is refused, and no file is touched.
func TestResumeWithAnotherRecipe(t *testing.T) {
	w := newWorkspace(t)
	longer := []string{"--set", "train.steps=30", "--set", "train.eval_every_steps=10", "--set", "eval.recall=[1,3]"}
	want := w.train(t, append(longer, "--out", filepath.Join(w.dir, "whole"), "--workers", "1")...)
	out := filepath.Join(w.dir, "run")
	w.train(t, "--out", out, "--workers", "1")

	before := content(t, out)
	for change, message := range map[string]string{
		"optimizer.lr=0.1":     "optimizer.lr is 0.1 instead of 0.001",
		"train.steps=10":       "has done more",
		"schedule.name=cosine": "schedule.name is cosine instead of constant",
	} {
		_, _, code, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", out, "--resume", "--set", change)
		require.Equal(t, cli.ExitUsage, code)
		require.ErrorContains(t, err, message)
		require.Equal(t, before, content(t, out))
	}
	got := w.train(t, append(longer, "--out", out, "--workers", "2", "--resume")...)
	require.EqualValues(t, 30, got.Steps)
	require.Equal(t, want.ParameterHash, got.ParameterHash)
	require.Equal(t, want.Final.Metrics, got.Final.Metrics)
}

// A run can be declared over at the step at which it was stopped, whose checkpoint is of the longer recipe.
func TestResumeToEndWhereItWasStopped(t *testing.T) {
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	w.train(t, "--out", out, "--workers", "1", "--set", "train.steps=12", "--set", "train.checkpoint_every_steps=10")
	for _, later := range []string{"checkpoints/step-00000012", "coordinator", "best", "result.json"} { // as if the run had been stopped before writing these
		require.NoError(t, os.RemoveAll(filepath.Join(out, later)))
	}
	got := w.train(t, "--out", out, "--workers", "1", "--resume", "--set", "train.steps=10")
	require.EqualValues(t, 10, got.Steps)
	require.NotNil(t, got.Final)
}

// A run that begins from the network of another holds its parent's hash, also when it is resumed.
func TestTrainFromACheckpoint(t *testing.T) {
	w := newWorkspace(t)
	parent := w.train(t, "--out", filepath.Join(w.dir, "parent"), "--workers", "1")
	out := filepath.Join(w.dir, "child")
	child := w.train(t, "--out", out, "--workers", "1", "--from", parent.Checkpoint, "--set", "optimizer.lr=1e-4")
	require.Equal(t, parent.Final.Metrics, child.Untrained.Metrics)
	hash, err := checkpoint.Hash(parent.Checkpoint)
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(out, "recipe.yaml"))
	require.NoError(t, err)
	require.Contains(t, string(text), "parent: "+hash)
	page, err := os.ReadFile(child.Report)
	require.NoError(t, err)
	require.Contains(t, string(page), "Began from "+parent.Checkpoint)

	again := w.train(t, "--out", out, "--workers", "1", "--set", "optimizer.lr=1e-4", "--set", "train.steps=25", "--resume")
	require.EqualValues(t, 25, again.Steps)
	_, _, code, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "other"),
		"--set", "model.pretrained="+parent.Checkpoint, "--set", "model.parent=0123")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "is not the checkpoint 0123")
}
