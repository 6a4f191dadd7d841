package command

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/command/selfcheck"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

// doctorReport reads the file that doctor --train has written into a folder.
func doctorReport(t *testing.T, dir string) (r selfcheck.Report, verdicts map[string]string) {
	text, err := os.ReadFile(filepath.Join(dir, doctorFile))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &r))
	require.NotContains(t, string(text), os.TempDir()+"/")
	verdicts = map[string]string{}
	for _, c := range r.Checks {
		verdicts[c.Name] = c.Verdict + ": " + c.Detail
	}
	return r, verdicts
}

func TestDoctorTrainPassesInATaskOfSlurm(t *testing.T) {
	testenv.Long(t)
	trains(t)
	cmd, temporary := program(t, "metrix", "doctor", "--train", "--json"), t.TempDir()
	cmd.Dir, cmd.Env = t.TempDir(), append(cmd.Env, "TMPDIR="+temporary, "SLURM_JOB_ID=1", "SLURM_STEP_NUM_TASKS=2", "SLURM_PROCID=1")
	out, err := cmd.Output()
	require.NoError(t, err, "%s", out)
	r, verdicts := doctorReport(t, cmd.Dir)
	require.True(t, r.Passed && json.Valid(out))
	require.Len(t, verdicts, 13)
	require.Positive(t, r.Speed.ImagesPerSecond)
	require.Greater(t, r.Speed.HostBytes, int64(4*4*24e6), "the worker's weights, gradients and moments")
	left, _ := os.ReadDir(temporary)
	require.Empty(t, left)
}

// A script in the place of metrix disturbs the run that each check judges. Clipping changes the gradient and not the loss.
func TestDoctorTrainFindsEachFault(t *testing.T) {
	testenv.Long(t)
	trains(t)
	t.Setenv(asProgram, "metrix")
	dir := t.TempDir()
	o := selfcheck.Options{Program: filepath.Join(dir, "faulty"), Engine: recipe.Engine{Name: "auto"}, File: filepath.Join(dir, doctorFile), Out: io.Discard}
	require.NoError(t, os.WriteFile(o.Program, fmt.Appendf(nil, `#!/bin/sh
case "$*" in
*/gradients-* | */transformer-*) fault=--set=optimizer.clip_value=0.01 ;;
*/repeat\ * | */resume\ * | */devices\ *) fault=--set=optimizer.lr=0.0010001 ;;
*/speed\ *) echo "SIGSEGV: while reading $2" >&2; kill -9 $$ ;;
esac
exec %q "$@" $fault
`, program(t, "metrix").Path), 0o700))
	_, err := selfcheck.Run(t.Context(), o)
	require.ErrorContains(t, err, "repeat, resume, devices, speed")
	r, verdicts := doctorReport(t, dir)
	require.False(t, r.Passed)
	if verdicts["engine"] != "passed: gorgonia in f32 on the CPU" { // which has nothing to be compared with
		require.Regexp(t, `^failed: .* is (0|\S+e-0[6-9]) for the loss .* and 0\.\d+ for the gradient`, verdicts["gradients"])
		require.Regexp(t, `^failed: .* for the gradient`, verdicts["transformer"])
	}
	for _, name := range []string{"repeat", "resume", "devices"} {
		require.Regexp(t, `^failed: .* has the parameter hash \w+ instead of`, verdicts[name])
	}
	require.Contains(t, verdicts["speed"], "failed: SIGSEGV: while reading .../recipe.yaml")
	require.Contains(t, verdicts["resnet50"], "skipped")
}

func TestNVIDIADoctorTrainDoesNotFallBackToTheCPU(t *testing.T) {
	machine, cmd := standin.New(t), program(t, "metrix", "doctor", "--train")
	cmd.Dir, cmd.Env = t.TempDir(), append(append(cmd.Env, machine.Env...), "METRIX_XLA_PLUGIN="+t.TempDir())
	require.Error(t, cmd.Run())
	r, verdicts := doctorReport(t, cmd.Dir)
	require.Len(t, r.GPUs, 8)
	require.Regexp(t, "^failed: training would not use a GPU.* no plugin", verdicts["engine"])
}

// The user has turned on the allocator that WSL refuses.
func TestNVIDIADoctorTrainNamesTheErrorAndTheRemedy(t *testing.T) {
	cmd := program(t, "metrix", "doctor", "--train")
	cmd.Dir = t.TempDir()
	cmd.Env = slices.Concat(cmd.Env, standin.NewFaulty(t).Env, []string{"CUDA_VISIBLE_DEVICES=0,1", "STANDIN_TAKEN=0,1024", "WSL_INTEROP=1"})
	cmd.Env = append(cmd.Env, standin.WithoutGraphs+" --xla_gpu_experimental_vmm_disabled=false")
	said, err := cmd.CombinedOutput()
	require.Error(t, err, "%s", said)
	require.Regexp(t, `engine passes with XLA_FLAGS='.* --xla_gpu_experimental_vmm_disabled=true'`, string(said))
	r, _ := doctorReport(t, cmd.Dir)
	require.False(t, r.Passed)
	require.Equal(t, "575.57.08", r.Driver)
	require.Equal(t, "CUDA_ERROR_UNKNOWN", r.DriverError)
	require.Equal(t, []int64{80 << 30, 79 << 30}, r.FreeGPUBytes)
	require.NotEmpty(t, r.Kernel)
	require.Equal(t, "XLA", r.Checks[0].Logs[0].Name)
	require.Len(t, r.Remedies, 1, "CUDA graphs were off already")
}
