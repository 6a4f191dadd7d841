package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// dryRun runs metrix train --dry-run --json.
func (w workspace) dryRun(t *testing.T, args ...string) dryrun.Plan {
	t.Helper()
	out, errs, _, err := execute(NewMetrix(), append([]string{"train", w.recipe, "--dry-run", "--json"}, args...)...)
	require.NoError(t, err, errs)
	var d dryrun.Plan
	require.NoError(t, json.Unmarshal([]byte(out), &d), out)
	return d
}

// What a dry run says is what the run then does, to the byte or about.
func TestDryRunTellsWhatHappens(t *testing.T) {
	w := newWorkspace(t)
	t.Chdir(w.dir)
	set := []string{
		"--data", w.data, "--workers", "2", "--set", "train.steps=12", "--set", "train.eval_every_steps=6",
		"--set", "loss.form=proxy_anchor", "--set", "mix.level=feature", "--set", "mix.pairs=positive_negative",
	}
	d := w.dryRun(t, set...)
	require.NoDirExists(t, "runs", "nothing is done")
	require.EqualValues(t, 12, d.Steps)
	require.Equal(t, dataset.Count{Images: 48, Classes: 12}, d.Data.Train)
	require.Equal(t, 12*16, d.Proxies)

	out := filepath.Join(w.dir, "run")
	r := w.train(t, append(set, "--out", out)...)
	require.Equal(t, d.Hash, r.Recipe)
	whole, err := recipe.Parse("settings", []byte(d.Settings), nil)
	require.NoError(t, err)
	require.Equal(t, d.Hash, whole.Hash())

	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.Len(t, records, int(d.Evaluations+d.Steps))
	last := records[len(records)-2]
	require.InEpsilon(t, last.SentBytes, dryrun.Total(d.Sent), 0.3)
	size := int64(0)
	for _, file := range []string{"model", "optimizer"} {
		info, err := os.Stat(filepath.Join(r.Checkpoint, file+".safetensors"))
		require.NoError(t, err)
		size += info.Size()
	}
	require.InDelta(t, size, d.Checkpoint, 6000, "the files' headers come on top")
}

// Without its images a plan is made from the expected or published numbers, and says so.
func TestDryRunWithoutData(t *testing.T) {
	w := newWorkspace(t)
	t.Setenv("XDG_CACHE_HOME", filepath.Join(w.dir, "cache"))
	synth := []string{"--set", "data.synth={classes: 12, images: 5, side: 24}"}
	assumed := w.dryRun(t, synth...)
	require.Contains(t, assumed.Data.Assumed, "expected")
	cached, err := filepath.Glob(filepath.Join(w.dir, "cache", "metrix", "*"))
	require.NoError(t, err)
	require.Empty(t, cached, "images were made")
	require.Equal(t, dataset.Count{Images: 48, Classes: 12}, assumed.Data.Train)
	r, err := recipe.Load(w.recipe, synth[1])
	require.NoError(t, err)
	dir, cfg, err := job.SynthFolder(r.Data.Synth)
	require.NoError(t, err)
	require.NoError(t, dataset.Synth(t.Context(), dir, cfg))
	made := w.dryRun(t, synth...)
	require.Empty(t, made.Data.Assumed)
	require.Equal(t, assumed.Steps, made.Steps)

	published := w.dryRun(t, "--set", "data.layout=sop")
	require.Contains(t, published.Data.Assumed, "Stanford Online Products")
	require.Equal(t, 11318, published.Data.Train.Classes)
	_, _, code, err := execute(NewMetrix(), "train", w.recipe, "--dry-run")
	require.Equal(t, cli.ExitUsage, code)
	require.ErrorContains(t, err, "--data")
}

func TestDryRunForPeople(t *testing.T) {
	w := newWorkspace(t)
	text, _, _, err := execute(NewMetrix(), "train", w.recipe, "--dry-run", "--data", w.data, "--workers", "3",
		"--set", "mix.level=random", "--set", "compare=without_mixing", "--set", "batch.gradient_cache=on")
	require.NoError(t, err)
	for _, part := range []string{
		"multi_similarity, without mixing, then multi_similarity, with Metrix (random) (dry run, nothing is trained)",
		"8 classes x 3 images = 24 rows, in 4 shards; a worker owns at most 2", "a worker needs about", "a worker writes at most", "in a step: gradients",
	} {
		require.Contains(t, text, part)
	}
	t.Log("\n" + text)
}

func TestDryRunWarnsOfTooLittleMemory(t *testing.T) {
	w := newWorkspace(t)
	d := w.dryRun(t, "--data", w.data)
	require.Empty(t, d.OutOfMemory(1, uint64(d.MemoryBytes)))
	require.Len(t, d.OutOfMemory(2, uint64(d.MemoryBytes)), 1)
	require.NotContains(t, strings.Join(d.Advice, "\n"), "out of memory")

	terabytes := w.dryRun(t, "--data", w.data, "--set=model={arch: resnet50}", "--set=data.size=1024", "--set=data.resize=1024", "--set=batch={classes: 8, images: 2048}")
	require.Regexp(t, "out of memory.*activations: set a small batch.micro", strings.Join(terabytes.Advice, "\n"))
}

func TestDryRunPlansForTasksAndDevices(t *testing.T) {
	inFolder(t)
	args := func(flags string) []string {
		return strings.Fields("train sop/metrix_32gpu --set model.pretrained= --set model.batchnorm=frozen --set batch.classes=1024 --set batch.images=4 --dry-run " + flags)
	}
	plan := func(flags string) dryrun.Plan { return answers[dryrun.Plan](t, args(flags)...) }
	gpus := plan("--tasks 4 --devices 8")
	require.Equal(t, 8, gpus.Batch.Own)
	require.Contains(t, gpus.Settings, "bf16")
	require.Equal(t, plan("--workers 4 --devices 8").Memory, gpus.Memory)
	require.Equal(t, 4, plan("--tasks 4 --workers 2").Batch.Own, "workers are those of a task")
	require.Equal(t, 1, plan("--tasks 40").Batch.Own, "spares")
	require.Regexp(t, "(?s)each GPU needs .* activations 5.07 GiB.*a node with H100s needs an estimated .* at 10 Gbit/s; --set train.wire=byte", says(t, args("--tasks 4 --devices 8")...))

	const embeddings = 12 * 4096 * 512 * 3 / 4
	require.EqualValues(t, embeddings, gpus.Sent[1].Bytes, "a fused step sends no mixes")
	require.EqualValues(t, 125*embeddings, plan("--tasks 4 --devices 8 --set loss.shards=4").Sent[1].Bytes)
	require.Regexp(t, "(?s)124 mixes for each image.*ignores --devices", says(t, args("--tasks 4 --devices 8 --set engine.name=gorgonia")...))

	nccl := plan("--tasks 4 --devices 8 --transport nccl")
	require.Greater(t, nccl.Sent[0].Bytes, gpus.Sent[0].Bytes)
	t.Setenv("METRIX_TRANSPORT", "nccl")
	require.Equal(t, nccl.Sent, plan("--tasks 4 --devices 8").Sent, "the workers inherit the variable")
	require.Equal(t, gpus.Sent, plan("--tasks 4 --devices 8 --transport tls").Sent)
}

func TestDryRunCountsTrainableParameters(t *testing.T) {
	inFolder(t)
	args := strings.Fields("train sop/metrix_8gpu --set model.pretrained= --dry-run")
	require.Regexp(t, `\(1049088 trainable\)`, says(t, append(args, "--set", "model.frozen=layer4")...), "2048 x 512 weights and 512 biases")
}

func TestDryRunCountsEveryImageOnce(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 10)
	search := says(t, append([]string{"train", "photos", "--dry-run"}, tinyBackbone...)...)
	require.Contains(t, search, "128 images of 16 classes for training and validation, 72 images of 20 classes for testing")
	require.Contains(t, search, "72 queries in a gallery of 168")
	require.NotContains(t, search, "in an epoch")
	require.Contains(t, says(t, "train", w.recipe, "--data", "photos", "--dry-run"),
		"72 images of 12 classes for training, 56 images of 16 classes for validation, 72 images of 20 classes for testing")
}

func TestTheBatchThatIsAdvisedForIdleGPUsFitsThem(t *testing.T) {
	w := workspace{recipe: "sop/vit_l14_8gpu"}
	args := strings.Fields("--devices=8 --set=model.pretrained= --set=batch.classes=512 --set=batch.micro=256")
	advice := regexp.MustCompile(`6 of 8 GPUs are idle.*`).FindString(strings.Join(w.dryRun(t, args...).Advice, "\n"))
	require.Contains(t, advice, "on 24 GB, that also needs")
	for _, set := range regexp.MustCompile(`batch\.\w+=\d+`).FindAllString(advice, -1) {
		args = append(args, "--set", set)
	}
	d := w.dryRun(t, args...)
	require.Contains(t, d.GPUFit[0], "24 GB: fits")
	require.NotRegexp(t, "idle|emulated", strings.Join(d.Advice, "\n"))
}
