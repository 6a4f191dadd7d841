package command

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/cpu"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// recordedWith is the result of roundingProbe on Debian 12, where the hashes were recorded.
const recordedWith = "oneDNN 2.6.3, glibc 2.36, Go arithmetic 54364348"

// roundingProbe identifies all that decides the rounding apart from metrix. It runs no code of metrix, so a regression cannot change it.
// The processor is not part of it, since the runs are held to AVX2 and one thread. Nor is the compiler of the shim: a run admits workers
// with the shims of any compiler, so these must round alike.
func roundingProbe(t *testing.T) string {
	t.Helper()
	if !cpu.X86.HasAVX2 || !cpu.X86.HasFMA {
		t.Skip("the hashes were recorded with AVX2, which this processor lacks")
	}
	gcc := exec.Command("gcc", "-E", "-P", "-include", "features.h", "-include", "dnnl_version.h", "-")
	gcc.Stdin = strings.NewReader("oneDNN DNNL_VERSION_MAJOR:DNNL_VERSION_MINOR:DNNL_VERSION_PATCH, glibc __GLIBC__:__GLIBC_MINOR__")
	expanded, err := gcc.Output()
	if err != nil {
		t.Skipf("the hashes were recorded with oneDNN, whose headers gcc does not find: %v", err)
	}
	var bits []byte
	dot := 0.0 // Some builds fuse its multiplication and addition.
	for i := range 1000 {
		x := float64(i+1) / 97
		dot += x * math.Sqrt(x)
		for _, y := range []float64{dot, math.Exp(-x), math.Log(x), math.Log1p(x), math.Pow(x, 0.3), math.Cos(x), math.Acos(x / 11)} {
			bits = binary.LittleEndian.AppendUint64(bits, math.Float64bits(y))
		}
	}
	libraries := strings.ReplaceAll(strings.TrimSpace(string(expanded)), ":", ".")
	return fmt.Sprintf("%s, Go arithmetic %08x", libraries, crc32.ChecksumIEEE(bits))
}

// Release 0.7.0 has trained the runs of testdata/hashes/runs.txt, by scripts/record-hashes.sh. The same commands must still give its parameters.
func TestRecordedRunsKeepTheirParameters(t *testing.T) {
	trains(t)
	here := roundingProbe(t)
	t.Log(here)
	want, err := os.ReadFile("testdata/hashes/hashes.txt")
	require.NoError(t, err)
	got := trainRecordedRuns(t)
	if got != string(want) && here != recordedWith {
		t.Skipf("the hashes differ, and so do the libraries: this machine has %s, and the records have %s", here, recordedWith)
	}
	require.Equal(t, string(want), got, "if only a default has changed, state its earlier value in testdata/hashes/base.yaml")
}

// trainRecordedRuns returns a line with the name and the hash of each run.
func trainRecordedRuns(t *testing.T) (hashes string) {
	runs, err := os.ReadFile("testdata/hashes/runs.txt")
	require.NoError(t, err)
	dir := t.TempDir()
	for line := range strings.Lines(string(runs)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		words := strings.Fields(line)
		args := append([]string{"train", vfs.Abs("testdata/hashes/base.yaml")}, words[1:]...)
		train := program(t, "metrix", append(args, "--data", vfs.Abs("testdata/4c8ddad/pack"), "--out", words[0])...)
		train.Dir = dir
		train.Env = append(train.Env, "ONEDNN_MAX_CPU_ISA=AVX2")
		out, err := train.CombinedOutput()
		require.NoError(t, err, "%s", out)
		result, err := rundir.ReadResult(filepath.Join(dir, words[0]))
		require.NoError(t, err)
		hashes += words[0] + " " + result.ParameterHash + "\n"
	}
	return hashes
}
