package command

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

// A short --timeout also shortens the wait for the first sum.
func TestNVIDIAAFirstSumThatHangs(t *testing.T) {
	f := newFaulty(t, headOnlyRecipe)
	const flags, again = "--devices=2 --timeout=5s", "once more without peer-to-peer transfers"
	train := func(t *testing.T, env string, code int) (said, last string) {
		said = f.start(t, filepath.Join(t.TempDir(), "run"), env, flags).ends(code)
		lines := strings.Split(strings.TrimSpace(said), "\n")
		return said, lines[len(lines)-1]
	}

	t.Run("the worker starts once more without peer-to-peer transfers", func(t *testing.T) {
		said, _ := train(t, "STANDIN_HANG=p2p", cli.ExitOK)
		require.Equal(t, 1, strings.Count(said, again), said)
		trace := f.Trace(t)
		require.Equal(t, [][]int{{0, 1}}, trace["sum"])
		require.Empty(t, trace["peer"])
	})
	t.Run("if that hangs too, the error names the sum, ACS and the remedy", func(t *testing.T) {
		said, last := train(t, "STANDIN_HANG=sum", cli.ExitFailure)
		require.Equal(t, 1, strings.Count(said, again), said)
		require.Regexp(t, "worker-1 .*the first sum among the GPUs has hung.*ACS.*NCCL_P2P_DISABLE=1 has not helped.*--workers", last)
	})
	t.Run("NCCL's start is no sum", func(t *testing.T) {
		said, last := train(t, "STANDIN_HANG=start", cli.ExitFailure)
		require.NotContains(t, said, again)
		require.Contains(t, last, "NCCL's start has not ended within 5s (--timeout)")
	})
	t.Run("a worker without a supervisor ends with the error", func(t *testing.T) {
		c := startByHand(t, f.workspace, 1)
		args := []string{"--nats", c.url, "--recipe", f.recipe, "--data", f.data, "--out", filepath.Join(t.TempDir(), "run")}
		cmd := program(t, "worker", append(args, strings.Fields(flags)...)...)
		cmd.Env = slices.Concat(cmd.Env, f.Env, []string{"STANDIN_HANG=p2p"})
		said, _ := cmd.CombinedOutput()
		require.Equal(t, cli.ExitFailure, cmd.ProcessState.ExitCode(), "%s", said)
		require.Regexp(t, "the first sum among the GPUs has hung.*ACS.*set NCCL_P2P_DISABLE=1", string(said))
	})
}

func TestNVIDIAACuBLASThatCorruptsResultsIsRefused(t *testing.T) {
	f := newFaulty(t, headOnlyRecipe)
	run := filepath.Join(f.dir, "run")
	text, err := os.ReadFile(f.recipe)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(f.recipe, []byte(strings.Replace(string(text), "name: xla", "name: auto", 1)), 0o644))
	f.start(t, run, "", "--set=engine.name=gorgonia").ends(cli.ExitOK)
	train := []string{"train", f.recipe, "--data", f.data, "--out"}
	for _, args := range [][]string{
		append(train, run+"-one"),
		append(train, run+"-two", "--devices=2"),
		{"eval", run, f.data, "--engine=auto"},
		{"embed", run, f.data, "--out", run + ".npy"},
		{"doctor"},
	} {
		cmd := program(t, "metrix", args...)
		cmd.Env = slices.Concat(cmd.Env, f.Env, []string{"STANDIN_CUBLAS=12.9.1"})
		said, err := cmd.CombinedOutput()
		require.Error(t, err, "%v: %s", args, said)
		require.Regexp(t, `cuBLAS 12.9.1 has a known fault on GPU 0 .*"make install-gpu CUDA=13"`, string(said), args)
	}
	cmd := program(t, "metrix", "doctor")
	cmd.Env = slices.Concat(cmd.Env, f.Env, []string{"STANDIN_CUBLAS=13.4.1"})
	said, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", said)
	require.Contains(t, string(said), "computes on xla")
}
