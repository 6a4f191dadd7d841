package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// small leaves a recipe its method, loss, mixing and schedule and makes it a matter of seconds: another
// network, smaller images and batches, two steps.
var small = []string{
	"model.arch=conv4", "model.width=8", "model.dim=16", "model.pretrained=", "data.size=16", "data.resize=18",
	"data.validation=0", "batch.micro=0", "batch.classes=4", "batch.images=3", "batch.shards=2", "schedule.head_only_epochs=0",
	"train.steps=2", "train.eval_every_epochs=0", "train.checkpoint_every_steps=0", "eval.recall=[1, 2]", "engine.name=gorgonia", "workers=1",
}

// positive is any number but 0, which is often a feature that is off.
var positive = regexp.MustCompile(`[0-9.]*[1-9][0-9.e+-]*`)

// planned returns the plan of a dry run, without the seconds that the command takes to time a large network.
func planned(t *testing.T, file, data string, set ...string) *dryrun.Plan {
	t.Helper()
	datasets := new(split.Opener)
	defer datasets.Close()
	j, err := job.Prepare(t.Context(), job.Request{Purpose: job.DryRun, File: file, Data: data, Set: set, Datasets: datasets})
	require.NoError(t, err)
	require.NoError(t, j.Fault)
	require.NoError(t, j.Close(t.Context()))
	return j.Needs
}

// Every recipe of the paper's experiments can be planned. On a small dataset in the layout of its data, it starts, takes steps with
// its own loss, mixup and schedule, and is evaluated (In-Shop by its queries). Of recipes that then differ only in positive numbers
// or in their layout, only one is trained, but every layout is trained at least once.
func TestEveryExperimentStepsOnItsFixture(t *testing.T) {
	testenv.Long(t)
	trains(t)
	trained, loaded := map[string]bool{}, map[string]bool{"facebook/dinov2-large": true} // too large to download
	for _, layout := range []string{dataset.LayoutSOP, dataset.LayoutInShop, dataset.LayoutCUB, dataset.LayoutCars} {
		dir := filepath.Join(t.TempDir(), layout)
		require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 8, Images: 5, Side: 24, Seed: 1, Layout: layout}))
		opened, err := dataset.Open(dir, layout)
		require.NoError(t, err)
		recipes, err := filepath.Glob("../../recipes/" + layout + "/*.yaml")
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(recipes), 12)
		for i, file := range recipes {
			r, err := recipe.Load(file)
			require.NoError(t, err)
			require.Equal(t, layout, r.Data.Layout)
			var withoutWeights []string
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			ofOthers := strings.Contains(string(text), "\n# Settings: ") && !strings.Contains(file, "_metrix_")
			if loaded[r.Model.Pretrained] || ofOthers { // each plan would read and hash the same weights again, or download further ones
				withoutWeights = []string{"model.pretrained="}
			}
			loaded[r.Model.Pretrained] = loaded[r.Model.Pretrained] || !ofOthers
			plan := planned(t, file, "", withoutWeights...)
			if ofOthers { // These recipes count epochs as their authors' samplers do.
				require.LessOrEqual(t, 10*r.Train.CheckpointEverySteps, plan.Steps, "%s: checkpoints are timed, or ten and more", file)
			} else if strings.HasSuffix(file, "gpu.yaml") { // whose epochs take seconds
				require.Zero(t, int(r.Train.CheckpointEverySteps)%plan.PerEpoch, "%s: checkpoints are written after whole epochs of %d steps", file, plan.PerEpoch)
			} else {
				require.EqualValues(t, r.Train.CheckpointEverySteps, plan.PerEpoch, "%s: a checkpoint is written after every epoch", file)
			}
			settings := small
			if strings.HasPrefix(r.Model.Arch, "vit") {
				settings = append(slices.Clone(small), "model.arch=vit4")
			}
			if r.Model.Head == "none" || r.Model.Head == "plain_norm" {
				settings = append(slices.Clone(settings), "model.head=linear")
			}
			if ofOthers { // The small network lacks their layers, and the small batch has no room for their super classes.
				settings = append(slices.Clone(settings), "model.frozen=", "batch.super_classes=0")
			}
			r, err = recipe.Load(file, settings...)
			require.NoError(t, err)
			r.Name, r.Data.Layout = "", ""
			method := positive.ReplaceAllString(string(r.Canonical()), "n")
			if trained[method] && i > 0 {
				continue
			}
			trained[method] = true
			t.Run(strings.TrimPrefix(file, "../../recipes/"), func(t *testing.T) {
				t.Parallel()
				args := []string{"train", file, "--data", dir, "--json", "--out", t.TempDir() + "/run"}
				for _, kv := range settings {
					args = append(args, "--set", kv)
				}
				out, errs, _, err := execute(NewMetrix(), args...)
				require.NoError(t, err, errs)
				var report trainReport
				require.NoError(t, json.Unmarshal([]byte(out), &report), out)
				require.Equal(t, opened.Test.Queries(), report.Final.Metrics.Queries+report.Final.Metrics.Skipped)
			})
		}
	}
}

// The recipes of other publications need their name and a folder, however few its classes are. Only the network is made small here.
func TestPublishedRecipesStartFromANameAndAFolder(t *testing.T) {
	testenv.Long(t)
	trains(t)
	dir := filepath.Join(t.TempDir(), "images")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 8, Images: 5, Side: 24, Seed: 1}))
	for name, side := range map[string]string{"rsk": "32", "hyp_vit": "32", "oml": "32", "unicom": "28"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, errs, _, err := execute(NewMetrix(), "train", name, "--data", dir, "--json", "--out", t.TempDir()+"/run", "--set=model.pretrained=",
				"--set=model.width=16", "--set=data.size="+side, "--set=data.resize="+side, "--set=train.steps=2")
			require.NoError(t, err, errs)
			var report trainReport
			require.NoError(t, json.Unmarshal([]byte(out), &report), out)
			require.EqualValues(t, 2, report.Final.Step)
		})
	}
}

// A batch of theirs fits the memory of a laptop, and who has less can say so without knowing how many classes there are.
func TestPublishedRecipesFitTheMemory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "images")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 36, Images: 2, Side: 24, Seed: 1}))
	for _, name := range []string{"rsk", "hyp_vit", "oml", "unicom"} {
		usual := planned(t, name, dir, "model.pretrained=").MemoryBytes
		require.Less(t, usual, int64(8<<30), name)
		require.Less(t, planned(t, name, dir, "model.pretrained=", "batch.micro=6").MemoryBytes, usual, name)
	}
}

// A run whose batches were made smaller goes on with the command that began it, but not in smaller shards: they give other bits.
func TestAPublishedRecipeGoesOnWithItsMicroBatches(t *testing.T) {
	trains(t)
	t.Parallel()
	dir, out := filepath.Join(t.TempDir(), "images"), filepath.Join(t.TempDir(), "run")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 4, Images: 4, Side: 24, Seed: 1}))
	train := func(flags ...string) error {
		_, _, _, err := execute(NewMetrix(), append([]string{"train", "rsk", "--data", dir, "--out", out, "--set=model.pretrained=",
			"--set=model.arch=conv4", "--set=model.width=8", "--set=data.size=16", "--set=data.resize=16"}, flags...)...)
		return err
	}
	require.NoError(t, train("--set=batch.micro=12", "--set=train.steps=1"))
	require.NoError(t, train("--set=batch.micro=12", "--set=train.steps=2", "--resume"))
	require.ErrorContains(t, train("--set=batch.micro=4", "--set=train.steps=3", "--resume"), "batch.shards")
}
