package xla

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// envCores asks a process of this test to compute on so many cores: "1" is the first that it may use, any other
// number only what the plugin is told (PJRT_NPROC).
const envCores = "METRIX_XLA_TEST_CORES"

// Processes that compile and run the same steps with different numbers of cores get the same bits.
func TestBitsDoNotDependOnCores(t *testing.T) {
	testenv.Long(t)
	if cores := os.Getenv(envCores); cores != "" {
		if cores == "1" {
			useOneCore(t)
		}
		fmt.Printf("bits %x\n", stepsOnCores(t))
		return
	}
	available(t, engine.F32) // skips the test where there is no plugin, and sets its place
	exe, err := os.Executable()
	require.NoError(t, err)
	var want string
	for _, cores := range []string{"1", "7"} {
		child := exec.Command(exe, "-test.run=^TestBitsDoNotDependOnCores$")
		child.Env = append(os.Environ(), envCores+"="+cores, "PJRT_NPROC="+cores, "XDG_CACHE_HOME="+t.TempDir())
		child.Stderr = os.Stderr
		out, err := child.Output()
		require.NoError(t, err, "%s", out)
		var got string
		_, err = fmt.Sscanf(string(out), "bits %s\n", &got)
		require.NoError(t, err, "%s", out)
		if want == "" {
			want = got
		}
		require.Equal(t, want, got, "%s cores", cores)
	}
}

// useOneCore binds this thread, and those that the plugin will start from it, to one core.
func useOneCore(t *testing.T) {
	runtime.LockOSThread()
	var may, one unix.CPUSet
	require.NoError(t, unix.SchedGetaffinity(0, &may))
	first := 0
	for !may.IsSet(first) {
		first++
	}
	one.Set(first)
	require.NoError(t, unix.SchedSetaffinity(0, &one))
}

// stepsOnCores takes two steps, large enough to be worth several threads, and hashes what they leave.
func stepsOnCores(t *testing.T) []byte {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 48, Dim: 64, Width: 32, Norm: "batch"})
	require.NoError(t, err)
	const rows = 16
	tr := enginetest.NewTrainer(t, available(t, engine.F32), m, rows, 1, metrix.Mix{})
	x := ramp(rows * m.Input.Size())
	h := sha256.New()
	for range 2 {
		tr.Step(t, x, 1e-3)
		require.NoError(t, binary.Write(h, binary.LittleEndian, tr.Rows))
		require.NoError(t, binary.Write(h, binary.LittleEndian, tr.Sums))
	}
	require.NoError(t, binary.Write(h, binary.LittleEndian, tr.Params(t)))
	return h.Sum(nil)
}
