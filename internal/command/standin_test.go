package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/standin"
)

// The programs run on NVIDIA's real plugin, on a machine with eight GPUs whose system has a cuDNN that is too old for it.
func TestNVIDIAOnAStandInDriver(t *testing.T) {
	machine, w := standin.New(t), newWorkspace(t)
	metrix := func(args ...string) (string, error) {
		cmd := program(t, "metrix", args...)
		cmd.Env = append(cmd.Env, machine.Env...)
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
	run := filepath.Join(w.dir, "run")
	require.NoError(t, os.WriteFile(w.recipe, []byte(`
data: {size: 16, resize: 18}
model: {arch: conv4, width: 8, dim: 16}
mix: {level: feature}
batch: {classes: 8, images: 2, shards: 8}
train: {steps: 2, eval_every_epochs: 0}
eval: {recall: [1]}
`), 0o644))
	train := []string{"train", w.recipe, "--data", w.data, "--out"}
	const headOnly = "--set=model.frozen=block4" // compiles the least, where only the choice of GPUs matters
	requirePipCuDNN := func(trace standin.Trace) {
		require.NotEmpty(t, trace["convolution"])
		require.Equal(t, []int{standin.PipCuDNN}, slices.Compact(slices.Concat(trace["cudnn"]...)))
	}

	t.Run("doctor runs a convolution with the libraries of training", func(t *testing.T) {
		output, err := metrix("doctor", "--device", "3")
		require.NoError(t, err, output)
		require.Contains(t, output, "computes on xla")
		require.Regexp(t, `device +GPU 3 \(NVIDIA H100`, output)
		require.Contains(t, output, fmt.Sprintf("9.%d.2", standin.PipCuDNN))
		trace := machine.Trace(t)
		requirePipCuDNN(trace)
		require.Equal(t, [][]int{{3}}, trace["launch"])
	})
	t.Run("each worker trains on its own GPUs", func(t *testing.T) {
		output, err := metrix(append(train, run, "--workers", "2", "--devices", "4")...)
		require.NoError(t, err, output)
		trace := machine.Trace(t)
		requirePipCuDNN(trace)
		require.Equal(t, [][]int{{0, 1, 2, 3}, {4, 5, 6, 7}}, trace["launch"])
		require.Equal(t, trace["launch"], trace["sum"], "they sum among themselves")
		require.NotContains(t, output, "the host adds up")
		require.Contains(t, output, "computing on GPUs 4, 5, 6, 7 (NVIDIA H100 80GB HBM3) with xla in bf16")
		begun, err := rundir.Begun(run)
		require.NoError(t, err)
		require.Equal(t, "bf16", begun.Engine.Precision, "the run records that it takes tensor cores")
	})
	t.Run("weights reach the GPUs without page-locked copies", func(t *testing.T) {
		output, err := metrix(append(train, run+"-wide", "--devices", "8", "--set", "model.width=128", "--set", "mix.level=none")...)
		require.NoError(t, err, output)
		const weightsMiB = 14
		require.Less(t, slices.Max(slices.Concat(machine.Trace(t)["pool"]...)), weightsMiB)
	})
	t.Run("each run of a parallel sweep has its own GPU", func(t *testing.T) {
		output, err := metrix("sweep", w.recipe, "--data", w.data, "--out", run+"-sweep", "--seeds", "2", "--parallel", "8", headOnly, "--set", "mix.level=none")
		require.NoError(t, err, output)
		require.Equal(t, [][]int{{0}, {1}}, machine.Trace(t)["launch"])
	})
	t.Run("the run of a broken GPU moves to another", func(t *testing.T) {
		t.Setenv("STANDIN_BROKEN", "0")
		output, err := metrix("sweep", w.recipe, "--data", w.data, "--out", run+"-broken", "--seeds", "3", "--parallel", "2", headOnly, "--max-restarts", "0", "--set", "mix.level=none")
		require.NoError(t, err, output)
		require.Contains(t, output, "the sweep goes on without GPU 0")
		require.Equal(t, [][]int{{1}, {1}, {1}}, machine.Trace(t)["launch"])
	})
	onFour := strings.Fields("--devices 8 --set batch.shards=4 --set batch.classes=4 --set loss.form=contrastive_euclidean --set mix.hardest=0")
	t.Run("a worker opens no more GPUs than there are shards", func(t *testing.T) {
		output, err := metrix(slices.Concat(train, []string{run + "-few"}, onFour)...)
		require.NoError(t, err, output)
		require.Contains(t, output, "4 of 8 GPUs are idle")
		require.Equal(t, [][]int{{0, 1, 2, 3}}, machine.Trace(t)["launch"])
	})
	t.Run("a GPU that fails ends its worker", func(t *testing.T) {
		for _, fault := range []string{"launch 0 1", "launch 2 200", "launch 1 215", "completion 2 230"} { // faults in an evaluation, and across a step
			t.Setenv("STANDIN_FAULT", fault)
			output, err := metrix(slices.Concat(train, []string{t.TempDir(), "--max-restarts=0", "--set=train.steps=50"}, onFour)...)
			require.Error(t, err, output)
			require.Regexp(t, "GPU "+strings.Fields(fault)[1]+` \(NVIDIA H100.*\) has failed: .*(CUDA_ERROR|cudnn status)`, output, fault)
		}
		_ = machine.Trace(t)
	})
	t.Run("the other worker continues", func(t *testing.T) {
		t.Setenv("STANDIN_FAULT", "launch 5 200")
		output, err := metrix(append(train, t.TempDir(), "--workers=2", "--devices=4", "--max-restarts=0", "--set=train.steps=20")...)
		require.NoError(t, err, output)
		require.Regexp(t, `GPU 5 \(NVIDIA H100.*\) has failed`, output)
		_ = machine.Trace(t)
	})
	t.Run("virtual GPUs train, and are the same engine as others", func(t *testing.T) {
		t.Setenv("STANDIN_VIRTUAL", "yes")
		output, err := metrix(append(train, run, "--resume", "--set", "train.steps=3")...)
		require.NoError(t, err, output)
		require.Contains(t, output, "computing on GPU 0 ")
		require.Equal(t, [][]int{{0}}, machine.Trace(t)["launch"])
	})
	t.Run("batch.gpus uses all GPUs", func(t *testing.T) {
		output, err := metrix(append(train, run+"-sized", "--devices", "3", "--set", "batch.gpus=3", headOnly, "--set", "mix.level=none")...)
		require.NoError(t, err, output)
		require.NotContains(t, output, "of 3 GPUs are idle")
		require.Equal(t, [][]int{{0, 1, 2}}, machine.Trace(t)["launch"])
	})
	t.Run("fused attention trains a ViT with several blocks in a program", func(t *testing.T) {
		cmd := program(t, "metrix", append(train, run+"-fused", "--max-restarts=0", "--set=engine.attention=cudnn",
			"--set=model={arch: vit4, width: 64, frozen: blocks.1}", "--set=batch.shards=1", "--set=mix.level=none")...)
		cmd.Env = slices.Concat(cmd.Env, machine.Env, []string{standin.WithoutGraphs})
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
		log, err := os.ReadFile(filepath.Join(rundir.Logs(run+"-fused"), "worker-0.log"))
		require.NoError(t, err)
		require.Contains(t, string(log), "fused attention")
		machine.Trace(t)
	})
	t.Run("embed has a replica on each GPU", func(t *testing.T) {
		images := filepath.Join(w.dir, "many")
		require.NoError(t, dataset.Synth(t.Context(), images, dataset.SynthConfig{Classes: 400, Images: 5, Side: 16, Seed: 1}))
		output, err := metrix("embed", run, images, "--out", filepath.Join(w.dir, "vectors.npy"))
		require.NoError(t, err, output)
		require.Equal(t, [][]int{{0, 1, 2, 3, 4, 5, 6, 7}}, machine.Trace(t)["launch"])
		require.Contains(t, output, "computing on GPUs 0, 1, 2, 3, 4, 5, 6, 7 ")

		output, err = metrix("embed", run, images, "--out", filepath.Join(w.dir, "fewer.npy"), "--devices", "2")
		require.NoError(t, err, output)
		require.Equal(t, [][]int{{0, 1}}, machine.Trace(t)["launch"])
		output, err = metrix("eval", run, images, "--devices", "8")
		require.NoError(t, err, output)
		require.Equal(t, [][]int{{0, 1, 2, 3, 4, 5, 6, 7}}, machine.Trace(t)["launch"])
		output, err = metrix("eval", run, images, "--devices", "9")
		require.Error(t, err)
		require.Contains(t, output, "--devices is 9, but there are 8 GPUs")
	})
	t.Run("with the old cuDNN alone, doctor and train name the cause", func(t *testing.T) {
		require.NoError(t, os.Remove(machine.PipCuDNN))
		for _, args := range [][]string{{"doctor"}, append(train, run+"-2")} {
			output, err := metrix(args...)
			require.Error(t, err, output)
			lines := strings.Split(strings.TrimSpace(output), "\n")
			require.Contains(t, lines[len(lines)-1], "Loaded runtime CuDNN library: 9.1.2", output)
		}
	})
}

// A command that computes on the CPU beside GPUs says so once, with the reason, and keeps its standard output for the JSON object.
func TestNVIDIAUnusedGPUsAreExplained(t *testing.T) {
	machine, w := standin.New(t), newWorkspace(t)
	damaged := filepath.Join(t.TempDir(), "xla_cuda_plugin.so")
	require.NoError(t, os.WriteFile(damaged, nil, 0o644))
	for reason, variable := range map[string]string{
		"there is no plugin":         "METRIX_XLA_PLUGIN=" + t.TempDir(),
		"start nvidia-fabricmanager": "STANDIN_INIT=802",
		"loading the plugin":         "METRIX_XLA_PLUGIN=" + damaged,
	} {
		run := filepath.Join(t.TempDir(), "run")
		train := []string{w.recipe, "--data", w.data, "--set", "engine={name: auto, precision: f32}", "--set", "train.steps=2", "--out"}
		for _, args := range [][]string{
			slices.Concat([]string{"train", "--json"}, train, []string{run}),
			slices.Concat([]string{"sweep", "--json", "--seeds", "1", "--workers", "1"}, train, []string{run + "-sweep"}),
			{"eval", "--json", run, w.data},
			{"embed", run, w.data, "--out", run + ".npy"},
		} {
			var said bytes.Buffer
			cmd := program(t, "metrix", args...)
			cmd.Env, cmd.Stderr = slices.Concat(cmd.Env, machine.Env, []string{variable}), &said
			output, err := cmd.Output()
			require.NoError(t, err, said.String())
			require.True(t, json.Valid(output) || args[0] == "embed", "%s", output)
			require.Equal(t, 1, strings.Count(said.String(), "computing on the CPU with "), said.String())
			require.Len(t, regexp.MustCompile("Note: no GPU is used.*"+reason).FindAllString(said.String(), -1), 1, said.String())
		}
	}
}
