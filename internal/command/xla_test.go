package command

import (
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
)

// onXLA makes XLA's plugin for the CPU the one that is installed.
func onXLA(t *testing.T) {
	t.Helper()
	folder, err := filepath.Abs("../../.gpu/xla")
	require.NoError(t, err)
	if _, err := os.Stat(folder); err != nil {
		t.Skip("needs XLA's plugin for the CPU, which 'make test' fetches")
	}
	t.Setenv(xla.EnvPlugin, folder)
}

// On the GPU whose plugin METRIX_XLA_PLUGIN names, a run follows the reference engine's run, and two workers compute the same bits
// as one. On XLA's CPU plugin, package enginetest compares steps with PyTorch's, and the test of a lost GPU compares runs.
func TestXLARuns(t *testing.T) {
	if os.Getenv(xla.EnvPlugin) == "" {
		t.Skip("METRIX_XLA_PLUGIN names no plugin for a card")
	}
	w := newWorkspace(t)
	train := func(engine, workers string) (string, trainReport) {
		out := filepath.Join(w.dir, engine+workers)
		return out, w.train(t, "--out", out, "--workers", workers, "--set", "engine.name="+engine, "--set", "engine.precision=f32", "--set", "train.steps=5", "--set", "model.norm=batch", "--set", "data.augment.color=0")
	}
	reference, _ := train("gorgonia", "1")
	one, want := train("xla", "1")
	two, got := train("xla", "2")
	require.Equal(t, "xla", got.Engine)
	require.Equal(t, want.ParameterHash, got.ParameterHash)
	require.Equal(t, want.Final.Metrics, got.Final.Metrics)
	requireSameLosses(t, one, two)
	expected, err := rundir.ReadJournal(reference)
	require.NoError(t, err)
	losses, err := rundir.ReadJournal(one)
	require.NoError(t, err)
	require.Len(t, losses, len(expected))
	for i, r := range losses {
		if r.Loss != nil {
			require.Less(t, math.Abs(r.Loss.Total/expected[i].Loss.Total-1), 1e-2, "step %d", i)
		}
	}
}

// The engine xla resumes from a checkpoint that does not name its engine, as in version 0.1.0, and says so in one line.
func TestXLAResumesAnEarlierCheckpoint(t *testing.T) {
	testenv.Long(t)
	trains(t)
	onXLA(t)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	train := func(flags ...string) string {
		text, _, _, err := execute(NewMetrix(), append([]string{"train", w.recipe, "--data", w.data, "--out", out, "--workers=1", "--set=engine.name=xla"}, flags...)...)
		require.NoError(t, err)
		return text
	}
	train("--set=train.steps=1")
	require.NotContains(t, train("--resume", "--set=train.steps=2"), checkpoint.OtherEngine)
	path := filepath.Join(rundir.Checkpoints(out), "step-00000002", "manifest.json")
	manifest, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, regexp.MustCompile(`"(engine|arithmetic)": "[^"]*",`).ReplaceAll(manifest, nil), 0o644))
	require.Equal(t, 1, strings.Count(train("--resume", "--set=train.steps=3"), checkpoint.OtherEngine))
	path = strings.Replace(path, "step-00000002", "step-00000003", 1)
	manifest, err = os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, regexp.MustCompile(`revision \d+`).ReplaceAll(manifest, []byte("revision 2")), 0o644))
	require.Equal(t, 1, strings.Count(train("--resume", "--set=train.steps=4"), checkpoint.OtherEngine))
}

// A run for GPUs can be planned on a machine without any.
func TestDryRunForGPUs(t *testing.T) {
	if _, err := xla.Look(); err == nil {
		t.Skip("a plugin is installed")
	}
	plan := func(flags ...string) string {
		text, _, _, err := execute(NewMetrix(), append([]string{"train", "cub/multi_similarity_metrix_feature", "--dry-run", "--set=model.pretrained="}, flags...)...)
		require.NoError(t, err)
		return text
	}
	require.Contains(t, plan(), "in 2 shards")
	text := plan("--set=engine.name=xla", "--devices=8")
	require.Contains(t, text, "in 1 shards")
	require.Contains(t, text, "7 of 8 GPUs are idle")
	require.NotContains(t, text, "tensor cores")
	require.Contains(t, plan("--set=engine.name=xla", "--set=engine.precision=f32"), "tensor cores")
}

// The plugin for the CPU is named by doctor, and not what auto takes.
func TestXLAOnTheCPUIsOnlyTakenByName(t *testing.T) {
	onXLA(t)
	text, _, code, err := execute(NewMetrix(), "doctor")
	require.NoError(t, err)
	require.Equal(t, cli.ExitOK, code)
	require.Contains(t, text, "pjrt_c_api_cpu_plugin.so")
	require.NotContains(t, text, "computes on xla")
}

// A worker whose GPU fails leaves the run with code 1, and the other worker goes on to the same bits. The GPU is simulated by XLA's
// CPU plugin, behind a library that refuses to run programs after some time.
func TestXLAWorkerWithALostCardLeaves(t *testing.T) {
	testenv.Long(t)
	trains(t)
	onXLA(t)
	if _, err := exec.LookPath("gcc"); err != nil {
		t.Skip("needs gcc, which 'make setup' installs")
	}
	installed, err := xla.Look()
	require.NoError(t, err)
	w := newWorkspace(t)
	require.NoError(t, os.WriteFile(w.recipe, []byte(strings.NewReplacer("gorgonia", "xla", "norm: group", "norm: batch").Replace(tinyRecipe)), 0o644))
	failing := filepath.Join(w.dir, filepath.Base(installed.Path)) // part of the engine's description
	text, err := exec.Command("gcc", "-shared", "-fPIC", "-o", failing, "testdata/failing_plugin.c", "-DPLUGIN=\""+installed.Path+"\"", "-ldl").CombinedOutput()
	require.NoError(t, err, "%s", text)

	c, out := startByHand(t, w, 1), filepath.Join(w.dir, "run")
	flags := []string{"--set", endless, "--min-workers", "2"}
	survivor := c.worker("w0", out, flags...)
	t.Setenv(xla.EnvPlugin, failing)
	victim := c.worker("w1", out, flags...)
	t.Setenv(xla.EnvPlugin, installed.Path)
	require.Error(t, victim.Wait())
	require.Equal(t, cli.ExitFailure, victim.ProcessState.ExitCode(), "a Job would not retry wrong usage")
	log, err := os.ReadFile(filepath.Join(w.dir, "w1.log"))
	require.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(string(log)), "\n")
	require.Regexp(t, `^worker: step \d+: .*xla: `, lines[len(lines)-1])
	waitForWorkers(t, out, 1)
	c.requireUndisturbed(out, survivor)
}
