package command

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/command/selfcheck"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// Processes train through the stand-in for NCCL, which kills each of them at some point. Their replacements join.
func TestTheTransportNCCLKeepsTheHash(t *testing.T) {
	testenv.Long(t)
	trains(t)
	t.Setenv(xla.EnvPlugin, standin.NewNCCL(t, "../..").Plugin)
	w := newWorkspace(t)
	train := func(name, fault string, flags ...string) (said, hash string) {
		out := filepath.Join(w.dir, name)
		cmd := program(t, "metrix", slices.Concat([]string{"train", w.recipe, "--data", w.data, "--out", out, "--set=engine.name=xla"}, flags)...)
		cmd.Env = append(cmd.Env, "STANDIN_NCCL_FAULT="+fault)
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
		result, err := rundir.ReadResult(out)
		require.NoError(t, err)
		return string(output), result.ParameterHash
	}
	_, want := train("one", "", "--workers=1")

	said, hash := train("killed", "kill-summing 45", "--workers=2", "--transport=nccl")
	require.Equal(t, want, hash)
	require.Contains(t, said, "signal: killed")
	require.Equal(t, 1, strings.Count(said, "NCCL 2.29.7 sums the gradients from GPU to GPU, and does not encrypt them; its network is IB"), said)

	train("resumed", "", "--workers=2", "--set=train.steps=7", "--set=schedule.name=constant")
	_, want = train("constant", "", "--workers=1", "--set=schedule.name=constant")
	said, hash = train("resumed", "", "--workers=2", "--devices=2", "--set=schedule.name=constant", "--resume", "--transport=nccl")
	require.Equal(t, want, hash)
	require.Contains(t, said, "NCCL's bus bandwidth is")
}

// Each failure of a flapping NCCL reaches the terminal, and its warnings the log. The stand-in's log has the interface that it was given.
func TestTheTerminalShowsEachFailureOfNCCL(t *testing.T) {
	testenv.Long(t)
	trains(t)
	t.Setenv(xla.EnvPlugin, standin.NewNCCL(t, "../..").Plugin)
	w := newWorkspace(t)
	out := filepath.Join(w.dir, "run")
	cmd := program(t, "metrix", "train", w.recipe, "--data", w.data, "--out", out, "--set=engine.name=xla", "--workers=2", "--transport=nccl", "--address=127.0.0.1")
	cmd.Env = append(cmd.Env, "STANDIN_NCCL_FAULT=flap 12")
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Equal(t, 3, strings.Count(string(output), "NCCL has failed in step"), "%s", output)
	require.Contains(t, string(output), "and not NCCL: NCCL has failed 3 times")
	var logs []byte
	for _, name := range []string{"worker-0.log", "worker-1.log"} {
		log, err := os.ReadFile(filepath.Join(rundir.Logs(out), name))
		require.NoError(t, err)
		logs = append(logs, log...)
	}
	require.Contains(t, string(logs), "NCCL WARN NET/IB: a transfer has failed; NCCL_SOCKET_IFNAME is =lo")
}

// A script in the place of metrix refuses the runs of all other checks. The workers repeat a step in which NCCL fails, and keep the hash.
func TestDoctorTrainTriesNCCL(t *testing.T) {
	testenv.Long(t)
	trains(t)
	t.Setenv(asProgram, "metrix")
	t.Setenv(xla.EnvPlugin, standin.NewNCCL(t, "../..").Plugin)
	verdict := func(fault string) string {
		dir := t.TempDir()
		o := selfcheck.Options{Program: filepath.Join(dir, "script"), Engine: recipe.Engine{Name: "xla"}, File: filepath.Join(dir, doctorFile), Out: io.Discard}
		require.NoError(t, os.WriteFile(o.Program, fmt.Appendf(nil, `#!/bin/sh
case "$*" in
doctor* | data* | */before-nccl\ * | */nccl\ *) STANDIN_NCCL_FAULT=%q exec %q "$@" ;;
esac
exit 1
`, fault, program(t, "metrix").Path), 0o700))
		_, err := selfcheck.Run(t.Context(), o)
		require.NotRegexp(t, "nccl;", err, "it is never among the checks that failed")
		_, verdicts := doctorReport(t, dir)
		return verdicts["nccl"]
	}
	require.Regexp(t, `^passed: .* same parameter hash.*; NCCL's bus bandwidth is \S+ GB/s$`, verdict(""))
	require.Regexp(t, `^warning: a step was repeated, .* network error.*; leave out --transport nccl$`, verdict("transfer-on-0 20"))
}

// The stand-in driver computes nothing, so the check of the first sum fails. Until then, NVIDIA's plugin lends its streams and buffers.
func TestNVIDIAWorkersTakeTheRingIfNCCLFailsItsCheck(t *testing.T) {
	machine, w := standin.New(t), newWorkspace(t)
	train := func(name string, flags ...string) string {
		cmd := program(t, "metrix", append([]string{"train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, name), "--transport=nccl",
			"--set=engine.name=xla", "--set=model.frozen=conv3", "--set=train.steps=2", "--max-restarts=0"}, flags...)...)
		cmd.Env = append(cmd.Env, machine.Env...)
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
		return string(output)
	}
	require.Contains(t, train("wrong", "--devices=2"), "and not NCCL: a sum of NCCL 2.29.7 differs from the default transport's")
	require.NoError(t, os.Remove(machine.NCCL))
	require.Contains(t, train("missing"), "and not NCCL: NCCL 2.23 or newer is missing")
}
