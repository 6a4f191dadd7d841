package command

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/results/rundir"
)

func TestResumeAutoBeginsARunAndContinuesIt(t *testing.T) {
	w := newWorkspace(t)
	trains(t)
	t.Chdir(t.TempDir())
	train := []string{"train", w.recipe, "--data", w.data, "--workers=1", "--set=schedule.name=constant"}
	for _, c := range []struct {
		flags []string
		want  string
	}{{[]string{"--out=run", "--resume"}, "--resume=auto"}, {[]string{"--resume", "auto"}, "equals sign"}, {[]string{"--resume=run"}, "takes no path"}} {
		_, _, code, err := execute(NewMetrix(), append(train, c.flags...)...)
		require.Equal(t, cli.ExitUsage, code)
		require.ErrorContains(t, err, c.want)
	}
	require.NotContains(t, says(t, append(train, "--resume=auto", "--set=train.steps=1")...), "continuing from")
	require.Contains(t, says(t, append(train, "--resume=auto", "--set=train.steps=2")...), "continuing from")
	require.Contains(t, says(t, append(train, "--resume=auto", "--set=train.steps=3", "--out=runs/tiny")...), "continuing from")
	require.NoDirExists(t, "runs/tiny-2")
	_, _, _, err := execute(NewMetrix(), append(train, "--out=runs/tiny")...)
	require.ErrorContains(t, err, "--resume=auto")
}

// A job copies its inputs to a folder with the job's number. The run is named after the images, and its last stage reloads the model.
func TestARunGoesOnAfterItsModelAndImagesHaveMoved(t *testing.T) {
	w := newWorkspace(t)
	trains(t)
	t.Chdir(w.dir)
	require.NoError(t, os.Mkdir("job.1", 0o755))
	w.train(t, "--out=job.1/model", "--workers=1", "--set=train.steps=1")
	require.NoError(t, os.Rename(w.data, "job.1/photos"))
	flags := strings.Fields("--resume=auto --workers=1 --set=engine.name=gorgonia --set=schedule.name=constant --set=train.eval_every_epochs=0 --set=batch.shards=1")
	train := func(images, model, out string, steps int) []string {
		return append([]string{"train", images, "--from", model, "--out", out, fmt.Sprint("--set=train.steps=", steps)}, flags...)
	}
	whole := answers[trainReport](t, train("job.1/photos", "job.1/model", "whole", 2)...)
	says(t, train("job.1/photos", "job.1/model", "run", 1)...)
	require.NoError(t, os.Rename("job.1/photos", "job.1/images"))
	require.NoError(t, os.Rename("job.1", "job.2"))

	_, _, code, err := execute(NewMetrix(), append([]string{"train", "finetune", "--data=job.2/images", "--set=name=photos", "--model=whole", "--out=run"}, flags...)...)
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "not from whole", "other weights are still refused")

	require.Equal(t, whole.ParameterHash, answers[trainReport](t, train("job.2/images", "job.2/model", "run", 2)...).ParameterHash)
	r, err := rundir.ReadRecipe("run")
	require.NoError(t, err)
	require.Equal(t, "photos", r.Name)
	require.Contains(t, r.Model.Pretrained, "job.2")
}

// The identity of the parent passes through the workers.
func TestAParentIsRecognisedByItsRunAndNotByItsPlace(t *testing.T) {
	w := newWorkspace(t)
	trains(t)
	t.Chdir(w.dir)
	base := []string{"train", w.recipe, "--data", w.data, "--workers=1", "--set=schedule.name=constant"}
	train := func(flags string) []string { return append(slices.Clone(base), strings.Fields(flags)...) }
	says(t, train("--out=parent --set=train.steps=1 --set=data.protocol=all")...)
	child := train("--out=child --from=parent --set=train.steps=1 --resume=auto")
	says(t, child...)
	says(t, "export", "parent", "--out=exported.safetensors")

	asJob := func(from string) task {
		return w.startTask(t, []string{"SLURM_JOB_ID=1"}, "child", "--workers=1", "--set=train.steps=1", "--from", from)
	}
	says(t, train("--out=other --set=train.steps=2 --set=data.protocol=all --set=seed=2")...)
	require.Contains(t, asJob("other").ends(cli.ExitUsage), "--from other is another model")
	require.NotContains(t, asJob("exported.safetensors").ends(0), "another model")

	says(t, train("--out=parent --set=train.steps=3 --resume")...)
	require.Contains(t, says(t, child...), "Nothing was trained")
	require.NoError(t, os.RemoveAll("parent"))
	require.NoError(t, os.Rename("other", "parent"))
	_, _, _, err := execute(NewMetrix(), child...)
	require.ErrorContains(t, err, "other weights than parent has now")
}

// The new parents have more steps, the old class names, and a recipe that a resume could have given the old parent.
func TestAParentIsRecognisedByItsLosses(t *testing.T) {
	w := newWorkspace(t)
	trains(t)
	t.Chdir(w.dir)
	base := []string{"train", w.recipe, "--data", w.data, "--workers=1", "--set=schedule.name=constant"}
	train := func(flags string) []string { return append(slices.Clone(base), strings.Fields(flags)...) }
	const parent = "--out=parent --set=data.protocol=all --set=train.keep=1 "
	child := train("--out=child --from=parent --set=train.steps=1 --resume=auto")
	says(t, train(parent+"--set=train.steps=3")...)
	says(t, child...)
	says(t, train(parent+"--resume --set=train.steps=4 --set=train.wire=byte")...)
	says(t, child...)

	require.NoError(t, os.RemoveAll("parent"))
	says(t, train(parent+"--set=train.steps=4 --set=train.wire=byte")...)
	_, _, _, err := execute(NewMetrix(), child...)
	require.ErrorContains(t, err, "began from other weights")
}
