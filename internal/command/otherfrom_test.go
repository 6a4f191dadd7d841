package command

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
)

func TestASweepOutlivesItsParentButTakesNoOther(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	t.Chdir(w.dir)
	common := []string{w.recipe, "--data", w.data, "--workers=1", "--set=schedule.name=constant"}
	command := func(name, flags string) []string { return slices.Concat([]string{name}, common, strings.Fields(flags)) }
	sweep := command("sweep", "--seeds=1 --set=train.steps=1 --set=model.pretrained=parent")
	says(t, command("train", "--out=parent --set=train.steps=1")...)
	says(t, sweep...)
	says(t, command("train", "--out=parent --set=train.steps=20 --resume")...)
	says(t, sweep...)
	require.NoError(t, os.RemoveAll("parent"))
	says(t, sweep...)
	says(t, command("train", "--out=parent --set=train.steps=20 --set=seed=2")...)
	_, _, _, err := execute(NewMetrix(), sweep...)
	require.ErrorContains(t, err, "model.parent is")
}

// The parent is trained again from the start, for longer, and only a test image has changed. So its losses equal those of a parent
// whose training was merely continued.
func TestOnlyARequeuedJobContinuesTheRunOfAReplacedParent(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	in := func(name string) string { return filepath.Join(w.dir, name) }
	photos := in("photos/train")
	require.NoError(t, dataset.Synth(t.Context(), in("photos"), dataset.SynthConfig{Layout: "folder", Classes: 32, Images: 6, Side: 16, Seed: 2}))
	common := []string{"--workers", "1", "--set", "schedule.name=constant", "--set", "batch.classes=4", "--set", "batch.images=2"}
	run := func(args ...string) (string, error) {
		out, errs, _, err := execute(NewMetrix(), append(args, common...)...)
		return out + errs, err
	}
	parent := func(steps string, more ...string) {
		text, err := run(append([]string{"train", w.recipe, "--data", photos, "--out", in("parent"), "--set", "train.steps=" + steps}, more...)...)
		require.NoError(t, err, text)
		require.DirExists(t, in("parent/refit/best"))
	}
	job := func(restarts string) (string, error) {
		t.Setenv("SLURM_JOB_ID", "1")
		t.Setenv("SLURM_RESTART_COUNT", restarts)
		defer os.Unsetenv("SLURM_JOB_ID")
		return run("train", w.recipe, "--data", w.data, "--from", in("parent"), "--out", in("tuned"), "--set", "train.steps=2")
	}
	parent("20")
	text, err := job("0")
	require.NoError(t, err, text)
	parent("60", "--resume")
	text, err = job("0")
	require.NoError(t, err, "the parent was lengthened: %s", text)
	require.Contains(t, text, "The run began from "+in("parent/refit/best/step-"))
	require.NotContains(t, text, "although")

	queries, err := os.ReadFile(in("parent/predictions.csv"))
	require.NoError(t, err)
	query, _, _ := strings.Cut(strings.Split(string(queries), "\n")[1], ",")
	others, err := filepath.Glob(in("photos/test/*/*"))
	require.NoError(t, err)
	require.NoError(t, os.Rename(others[0], filepath.Join(photos, query)))
	require.NoError(t, os.RemoveAll(in("parent")))
	parent("60")
	_, err = job("0")
	require.ErrorContains(t, err, "is another model")
	text, err = job("1")
	require.NoError(t, err, text)
	require.Contains(t, text, "The run began from "+in("parent/refit/best/step-"))
	require.Contains(t, text, "although it began from other weights")
}
