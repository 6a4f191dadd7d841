package command

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/recipe"
)

// withBF16 skips a test unless the processor has avx512_bf16. It makes the folder photos, and the pretrained model net.
func withBF16(t *testing.T) {
	inFolder(t)
	t.Setenv("ONEDNN_MAX_CPU_ISA", "AVX512_CORE_BF16")
	if !devices.FastBF16(recipe.Default(), "onednn") {
		t.Skip("needs a processor with AVX-512 and bf16, and oneDNN")
	}
	tiled(t, "photos/%d/%d.png", 0, 8, 0, 7)
	writePretrainedNet(t)
}

// writePretrainedNet makes the pretrained model net in the working directory.
func writePretrainedNet(t *testing.T) {
	r, err := recipe.Parse("net", []byte("{model: {arch: resnet18, head: none}, data: {size: 32}}"), nil)
	require.NoError(t, err)
	network, err := r.NewNetwork()
	require.NoError(t, err)
	blocks := engine.NewBlocks(network, 0)
	network.Init(blocks.Weights, blocks.Buffers, 1)
	require.NoError(t, os.Mkdir("net", 0o755))
	file, err := os.Create("net/model.safetensors")
	require.NoError(t, err)
	require.NoError(t, checkpoint.WriteTensors(file, weights.Tensors(network, blocks.Weights, blocks.Buffers)))
	require.NoError(t, file.Close())
	config := `{"architecture": "resnet18", "pretrained_cfg": {"input_size": [3, 32, 32], "mean": [0.5, 0.5, 0.5], "std": [0.2, 0.2, 0.2]}}`
	require.NoError(t, os.WriteFile("net/config.json", []byte(config), 0o644))
}

// Instruction sets for onProcessor.
const (
	hasBF16   = "AVX512_CORE_BF16"
	emulating = "AVX512_CORE"
	onlyAVX2  = "AVX2"
)

// onProcessor runs metrix in a process of its own, whose oneDNN is limited to an instruction set, and returns all that it prints.
func onProcessor(t *testing.T, isa string, args ...string) (string, error) {
	cmd := program(t, "metrix", args...)
	cmd.Env = append(cmd.Env, "ONEDNN_MAX_CPU_ISA="+isa, "CUDA_VISIBLE_DEVICES=-1")
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// computesIn is onProcessor for a command that must succeed in a precision.
func computesIn(t *testing.T, precision, isa string, args ...string) {
	t.Helper()
	output, err := onProcessor(t, isa, args...)
	require.NoError(t, err, output)
	require.Contains(t, output, "with onednn in "+precision, args)
}

// dropPrecision rewrites an index as release 0.7.0 wrote it.
func dropPrecision(t *testing.T, index string) {
	set, err := vectors.Read(index)
	require.NoError(t, err)
	set.Precision = ""
	target, err := vectors.OpenTarget(t.Context(), index, parts.Task{})
	require.NoError(t, err)
	defer target.Close()
	partial, err := target.Scratch(set.Maker, set.Dim)
	require.NoError(t, err)
	defer partial.Close()
	require.NoError(t, partial.Add(set.Contents, set.X))
	require.NoError(t, target.Publish(t.Context(), partial, set.Table))
}

func TestAnIndexOfAPretrainedModelKeepsItsPrecision(t *testing.T) {
	withBF16(t)
	computesIn(t, "bf16", hasBF16, "embed", "net", "photos", "--out", "new.npy")
	computesIn(t, "f32", emulating, "embed", "net", "photos", "--out", "old.npy")
	dropPrecision(t, "old.npy")
	tiled(t, "photos/%d/%d.png", 0, 1, 7, 8)
	for index, precision := range map[string]string{"new.npy": "bf16", "old.npy": "f32"} {
		computesIn(t, precision, hasBF16, "search", "net", "--index", index, "photos/0/0.png")
		computesIn(t, precision, hasBF16, "embed", "net", "photos", "--out", index, "--update")
		computesIn(t, "f32", onlyAVX2, "embed", "net", "photos", "--out", index, "--update")
		computesIn(t, "f32", hasBF16, "embed", "net", "photos", "--out", index, "--update", "--precision", "f32")
		computesIn(t, precision, hasBF16, "search", "net", "--index", index, "photos/0/0.png")
	}
	output, err := onProcessor(t, hasBF16, "eval", "net", "photos", "--engine", "gorgonia")
	require.NoError(t, err, output)
	require.NotContains(t, output, "bf16")
}

func TestAnUnfinishedIndexNeverMixesPrecisions(t *testing.T) {
	withBF16(t)
	read := func(index string) *vectors.Set {
		set, err := vectors.Read(index)
		require.NoError(t, err)
		return set
	}
	computesIn(t, "f32", hasBF16, "embed", "net", "photos", "--out", "whole.npy", "--precision", "f32")
	want := read("whole.npy")
	interrupt := func(index, precision string, firstRow []float32) {
		partial, err := vectors.Begin(index, want.Maker, want.Dim, precision)
		require.NoError(t, err)
		require.NoError(t, partial.Add(want.Contents[:1], firstRow))
		require.NoError(t, partial.Close())
	}
	marked := slices.Clone(want.X)
	marked[0]++
	interrupt("kept.npy", "f32", marked[:want.Dim])
	computesIn(t, "f32", hasBF16, "embed", "net", "photos", "--out", "kept.npy")
	require.Equal(t, marked, read("kept.npy").X)

	interrupt("anew.npy", "bf16", marked[:want.Dim])
	computesIn(t, "f32", hasBF16, "embed", "net", "photos", "--out", "anew.npy", "--precision", "f32")
	require.Equal(t, want.X, read("anew.npy").X)

	require.NoError(t, os.Mkdir("parts.parquet", 0o777))
	computesIn(t, "f32", hasBF16, "embed", "net", "photos", "--out", "parts.parquet", "--precision", "f32")
	require.NoError(t, os.Remove(filepath.Join("parts.parquet", parts.ManifestName)))
	computesIn(t, "f32", hasBF16, "embed", "net", "photos", "--out", "parts.parquet")
	require.Equal(t, want.X, read("parts.parquet").X)
}

func TestAPretrainedModelSharesTheFeaturesOfARunInBF16(t *testing.T) {
	withBF16(t)
	embedded := func(file string) []float32 {
		computesIn(t, "bf16", hasBF16, "embed", "net", "photos", "--out", file)
		set, err := vectors.Read(file)
		require.NoError(t, err)
		return set.X
	}
	files := func() []string {
		all, err := filepath.Glob(filepath.Join(featurecache.Folder(), "*", "*"))
		require.NoError(t, err)
		return all
	}
	cold := embedded("cold.npy")
	require.Empty(t, files())
	n, err := trained.Open(t.Context(), "net", nil)
	require.NoError(t, err)
	computesIn(t, "bf16", hasBF16, "train", "photos", "--model", "net", "--out", "run",
		"--set=model.search=whitening", "--set=model.pool=mean", "--set=data.decoder="+n.Recipe.Data.Decoder) // the decoder for JPEG files
	filled := files()
	require.Equal(t, cold, embedded("warm.npy"))
	require.Equal(t, filled, files(), "nothing is computed again")
	tiled(t, "photos/%d/%d.png", 0, 1, 7, 8)
	computesIn(t, "bf16", hasBF16, "eval", "net", "photos", "--split", "all")
	require.Greater(t, len(files()), len(filled), "the cache gets the new image")
	computesIn(t, "f32", onlyAVX2, "embed", "run", "photos", "--out", "elsewhere.npy")
}

func TestARunInBF16NeedsItsProcessor(t *testing.T) {
	withBF16(t)
	train := []string{"train", "finetune", "--data", "photos", "--model", "net", "--set=train.steps=1", "--set=schedule.name=constant", "--set=data.refit=no"}
	computesIn(t, "bf16", hasBF16, slices.Concat(train, []string{"--out", "run"})...)
	r, err := rundir.Begun("run")
	require.NoError(t, err)
	require.Equal(t, []string{"bf16", "avx512_core_bf16", "paired"}, []string{r.Engine.Precision, r.Engine.ISA, r.Engine.Kernels})
	for _, isa := range []string{emulating, onlyAVX2} {
		output, err := onProcessor(t, isa, "train", "run/recipe.yaml", "--data", "photos", "--out", "again")
		require.Error(t, err)
		require.Contains(t, output, "--set engine.isa="+strings.ToLower(isa))
	}
	lower := slices.Concat(train, []string{"--out", "lower", "--resume=auto"})
	computesIn(t, "f32", onlyAVX2, lower...)
	output, err := onProcessor(t, hasBF16, lower...)
	require.NoError(t, err, "the same command on another processor: %s", output)
}

func TestOnlyAModelWithoutARunTakesTheDefaultPrecision(t *testing.T) {
	withBF16(t)
	computesIn(t, "f32", hasBF16, "train", "photos", "--model", "net", "--out", "run", "--set=model.search=whitening", "--set=engine.precision=f32")
	output, err := onProcessor(t, hasBF16, "export", "run", "--format", "huggingface", "--out", "exported")
	require.NoError(t, err, output)
	for model, precision := range map[string]string{"net": "bf16", "run": "f32", "exported": "f32"} {
		computesIn(t, precision, hasBF16, "embed", model, "photos", "--out", model+".npy")
	}
}

// workspaceInBF16 has the recipe.yaml of a run that began on a processor with bf16. It skips a test unless oneDNN can compute with AVX2.
func workspaceInBF16(t *testing.T) workspace {
	trains(t)
	if _, err := onednn.Find(engine.F32); err != nil || runtime.GOARCH != "amd64" {
		t.Skip("needs a processor with AVX2, and oneDNN")
	}
	w := newWorkspace(t)
	inBF16, err := recipe.Parse("tiny", []byte(tinyRecipe),
		[]string{"engine.name=onednn", "engine.used=onednn", "engine.precision=bf16", "engine.isa=avx512_core_bf16"})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(w.recipe, inBF16.Canonical(), 0o644))
	return w
}

// The recipe.yaml of a run states its precision, so a lower engine.isa alone does not give f32.
func TestTheRemedyForAProcessorWithoutBF16Works(t *testing.T) {
	w := workspaceInBF16(t)
	for isa, cause := range map[string]string{"avx512_core_bf16": "this machine has only avx2", "avx2": "which engine.isa=avx2 does not have"} {
		train := []string{"train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, isa), "--workers=1", "--set=train.steps=1", "--set=engine.isa=" + isa}
		refusal, err := onProcessor(t, onlyAVX2, train...)
		require.Error(t, err)
		require.Contains(t, refusal, cause)
		_, advice, _ := strings.Cut(refusal, "or start a new run")
		remedy := strings.Join(regexp.MustCompile(`--set engine\.\w+=\w+`).FindAllString(advice, -1), " ")
		computesIn(t, "f32", onlyAVX2, slices.Concat(train, strings.Fields(remedy))...)
	}
}

// A login node has the plugin for GPUs, but sees none.
func TestAPlanForGPUsIgnoresTheProcessorOfItsRecipe(t *testing.T) {
	w := workspaceInBF16(t)
	plugin := filepath.Join(w.dir, "xla_cuda_plugin.so")
	require.NoError(t, os.WriteFile(plugin, nil, 0o644))
	t.Setenv("METRIX_XLA_PLUGIN", plugin)
	for _, flags := range []string{"--devices=4", "--devices=4 --set=engine.isa=avx2", "--set=engine.isa=avx2"} {
		plan := []string{"train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "run"), "--dry-run", "--set=engine.name=auto"}
		output, err := onProcessor(t, onlyAVX2, slices.Concat(plan, strings.Fields(flags))...)
		require.NoError(t, err, "%s: %s", flags, output)
	}
}

// A replacement on another machine may be admitted, so the worker must not end with a usage error.
func TestAStandaloneWorkerWithoutBF16NamesTheRemedy(t *testing.T) {
	w := workspaceInBF16(t)
	c := startByHand(t, w, 1)
	worker := program(t, "worker", "--nats", c.url, "--recipe", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "run"))
	worker.Env = append(worker.Env, "ONEDNN_MAX_CPU_ISA="+onlyAVX2)
	refusal, err := worker.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(refusal), "--set engine.isa=avx2 --set engine.precision=f32")
	require.Equal(t, cli.ExitFailure, worker.ProcessState.ExitCode())
}

func TestTheNewRowsOfASweepInF32TakeF32(t *testing.T) {
	withBF16(t)
	sweep := []string{"sweep", "finetune", "--data", "photos", "--out", "rows", "--seeds=1",
		"--set=model.pretrained=net", "--set=train.steps=1", "--set=data.refit=no"}
	for _, step := range [][2]string{{emulating, "optimizer.lr=0.001"}, {hasBF16, "optimizer.lr=0.001,0.002"}} {
		output, err := onProcessor(t, step[0], slices.Concat(sweep, []string{"--grid", step[1]})...)
		require.NoError(t, err, output)
	}
	r, err := rundir.Begun("rows/finetune-optimizer.lr=0.002-s1")
	require.NoError(t, err)
	require.Equal(t, "f32", r.Engine.Precision)
}
