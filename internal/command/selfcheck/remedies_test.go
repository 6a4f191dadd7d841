package selfcheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// onGPU returns a checker that has found xla on an NVIDIA GPU.
func onGPU(t *testing.T) *checker {
	dir := t.TempDir()
	plugin := filepath.Join(dir, "xla_cuda_plugin.so")
	require.NoError(t, os.WriteFile(plugin, nil, 0o600))
	t.Setenv("METRIX_XLA_PLUGIN", plugin)
	o := Options{Program: filepath.Join(dir, "metrix"), Engine: recipe.Engine{Name: "xla"}, File: filepath.Join(dir, "report"), Out: io.Discard}
	return &checker{Options: o, dir: dir, hashes: map[int64]string{}, report: Report{GPUs: []string{"H100"}}}
}

func TestTheFirstFailureIsRepeatedWithEachRemedy(t *testing.T) {
	flags := filepath.Join(t.TempDir(), "flags")
	require.NoError(t, os.WriteFile(flags, []byte("--own\n"), 0o600))
	t.Setenv("XLA_FLAGS", flags)
	var ran []string
	needing := func(name, flag string) check {
		return check{name: name, run: func(c *checker, _ context.Context) (string, error) {
			env := strings.Join(c.env, "")
			ran = append(ran, strings.TrimSpace(name+" "+env))
			if !strings.Contains(env, flag) {
				return "", errors.New("it fails")
			}
			return "", nil
		}}
	}
	optional := needing("optional", "never")
	optional.optional = true
	all := []check{needing("engine", ""), optional, needing("first", "vmm"), needing("second", "buffer")}
	c := onGPU(t)
	err := c.runAll(t.Context(), all)
	const withoutVMM = "--own --xla_gpu_experimental_vmm_disabled=true"
	require.ErrorContains(t, err, "these checks failed: first, second; first passes with XLA_FLAGS='"+withoutVMM+"'")
	require.Equal(t, []string{"engine", "optional", "first", "second", "first XLA_FLAGS=--own --xla_gpu_enable_command_buffer=", "first XLA_FLAGS=" + withoutVMM}, ran)
	require.False(t, c.report.Passed)
	require.Equal(t, "warning", c.report.Checks[1].Verdict)
	require.Equal(t, []string{"failed", "passed"}, []string{c.report.Remedies[0].Check.Verdict, c.report.Remedies[1].Check.Verdict})

	c = onGPU(t)
	require.ErrorContains(t, c.runAll(t.Context(), all[3:]), "command_buffer='")
	require.Len(t, c.report.Remedies, 1, "the first that works ends the search")

	c = onGPU(t)
	c.report.GPUs = nil
	require.Error(t, c.runAll(t.Context(), all))
	require.Empty(t, c.report.Remedies, "they are for NVIDIA's GPUs")
	require.NoError(t, onGPU(t).runAll(t.Context(), all[:2]))
}

// A script in the place of metrix hangs or sums wrongly on several devices, unless peer-to-peer transfers are off.
func TestTheDoctorKnowsTheRemedyForSumsAmongGPUs(t *testing.T) {
	for _, fault := range []string{
		`echo "metrix: the first sum has hung [metrix:sum_hung]" >worker-0.log; exit 1`,
		`echo "2027/01/04 19:11:56 WARN a sum is wrong event=wrong_sum" >worker-0.log`,
	} {
		c := onGPU(t)
		c.report.GPUs = []string{"H100", "H100"}
		cpu := filepath.Join(c.dir, "cpu_plugin.so") // With a CPU plugin, the check takes two devices.
		require.NoError(t, os.WriteFile(cpu, nil, 0o600))
		t.Setenv("METRIX_XLA_PLUGIN", cpu)
		require.NoError(t, os.WriteFile(c.Program, fmt.Appendf(nil, `#!/bin/sh
[ "$1" = train ] || exit 0
mkdir -p "$6/%[1]s" && cd "$6"
echo '{"parameter_hash": "usual"}' >%[2]s
cd %[1]s && : >worker-0.log
case "$NCCL_P2P_DISABLE $*" in 0*--devices*) %[3]s ;; esac
`, rundir.Logs("."), rundir.ResultFile("."), fault), 0o700))
		devices := check{name: "devices", run: (*checker).devices}
		require.Equal(t, "failed", c.runCheck(t.Context(), devices).Verdict)
		setting, err := c.tryRemedies(t.Context(), devices, c.evidence.peerFault)
		require.NoError(t, err)
		require.Equal(t, "NCCL_P2P_DISABLE=1", setting)
		require.Len(t, c.report.Remedies, 1, "it is tried first")
	}
}

func TestOnlyAttentionAndNCCLAreOptional(t *testing.T) {
	for _, one := range checks() {
		require.Equal(t, one.name == "attention" || one.name == "nccl", one.optional, one.name)
	}
}

// A script in the place of metrix leaves a long log of a worker, with one line of XLA in its middle.
func TestAFailureHasTheEndsOfItsLogs(t *testing.T) {
	c := onGPU(t)
	require.NoError(t, os.WriteFile(c.Program, fmt.Appendf(nil, `#!/bin/sh
[ "$1" = train ] || exit 0
mkdir -p "$6/%[1]s" && cd "$6/%[1]s"
{ seq 100; echo "E0104 18:00:00.1  12 cuda.cc:7] GPU-a0a0a0a0-a0a0-a0a0-a0a0-a0a0a0a0a0a0 in $PWD: CUDA_ERROR_ECC_UNCORRECTABLE"; seq 101 200; } >worker-0.log
echo "metrix: a worker has failed" >&2
exit 1
`, rundir.Logs(".")), 0o700))
	result := c.publishable(c.runCheck(t.Context(), check{name: "repeat", run: (*checker).repeat}))
	require.Equal(t, "CUDA_ERROR_ECC_UNCORRECTABLE", result.DriverError)
	require.Contains(t, result.Detail, result.DriverError)
	require.Equal(t, Log{"XLA", []string{"E0104 18:00:00.1  12 cuda.cc:7] UUID in .../logs: CUDA_ERROR_ECC_UNCORRECTABLE"}}, result.Logs[0])
	require.Equal(t, Log{"metrix train", []string{"metrix: a worker has failed"}}, result.Logs[1])
	text, err := json.Marshal(result.Logs[2])
	require.NoError(t, err)
	require.Regexp(t, `^{"name":"worker-0.log","lines":\["1",.*,"20","\(160 lines are left out\)","181",.*,"200"\]}$`, string(text))
}
