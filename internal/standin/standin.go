// Package standin lets tests run XLA's real plugin for NVIDIA GPUs on a machine without any. It builds stand-ins for the driver and
// the libraries that pose as eight H100s, and reads their trace. Kernels do nothing: a test sees which GPU gets a launch and which
// library is loaded, but neither results nor speed.
//
// The type NCCL (nccl.go) is another stand-in, for XLA's plugin for CPUs, with which results can be tested.
package standin

import (
	"bytes"
	"debug/elf"
	"embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gpulink"
)

// EnvPackages names the environment variable with the folder in which the plugin and the compiler of deploy/gpu-packages.txt
// are installed.
const EnvPackages = "METRIX_XLA_NVIDIA"

// Minor versions of cuDNN 9. The system's cuDNN is too old for the plugin. The pinned cuDNN lies beside the plugin, as pip installs
// it. A machine has a stand-in for each, so that a test sees which one is loaded.
const (
	SystemCuDNN = 1
	PipCuDNN    = 10
)

// Dim is the model.dim that tests should use. Every float that is copied from a stand-in GPU is 0.25, and an embedding of 16 such
// values has unit length.
const Dim = 16

const (
	// unoptimized makes XLA compile faster. Optimisation is of no use, since no kernel runs.
	unoptimized = "XLA_FLAGS=--xla_backend_optimization_level=0 --xla_gpu_disable_gpuasm_optimizations"
	// WithoutGraphs is appended to Machine.Env for fused attention, because the stand-in cannot update cuDNN's CUDA graphs.
	// It replaces the XLA_FLAGS of Env, and its empty list of command buffers switches the graphs off.
	WithoutGraphs = unoptimized + " --xla_gpu_enable_command_buffer="
)

//go:embed testdata/*.c
var sources embed.FS

// Packages returns the folder in METRIX_XLA_NVIDIA, or skips the test.
func Packages(t testing.TB) string {
	folder := os.Getenv(EnvPackages)
	if folder == "" {
		t.Skip("needs XLA's plugin for NVIDIA GPUs; run 'make xla-check'")
	}
	return folder
}

// Machine is a machine with stand-ins.
type Machine struct {
	// Env has the environment variables that make a process run on this machine.
	Env []string
	// PipCuDNN is the file of the cuDNN beside the plugin.
	PipCuDNN string
	// NCCL is the path at which the machine has NCCL. It is a link to the stand-in for the driver.
	NCCL      string
	traceFile string // the file to which the stand-ins append a line "EVENT PROCESS VALUE" for each event
}

// New builds the stand-ins with the C compiler. Their GPUs pass a worker's check of its sums and copies, as testdata/sums.c explains.
func New(t testing.TB) *Machine { return newMachine(t, "healthy.c") }

// NewFaulty is New with a driver whose GPUs have UUIDs, and the faults that testdata/faults.c lists.
func NewFaulty(t testing.TB) *Machine { return newMachine(t, "faults.c") }

// newMachine builds the libraries in a temporary folder. system stands for the machine's own libraries, and packages for a folder of
// Python packages with the real plugin and compiler. driver names the C file that sums.c includes as the driver. sums.c
// makes the sums come out right with which a worker checks its GPUs.
func newMachine(t testing.TB, driver string) *Machine {
	installed, dir := Packages(t), t.TempDir()
	system, packages := filepath.Join(dir, "system"), filepath.Join(dir, "packages")
	m := &Machine{traceFile: filepath.Join(dir, "trace"), PipCuDNN: filepath.Join(packages, "nvidia/cudnn/lib/libcudnn.so.9")}
	m.NCCL = filepath.Join(system, "libnccl.so.2")
	// The variables make a process load the stand-ins and the plugin from these folders, tell the stand-ins where to write the trace,
	// and keep caches in the temporary folder. The empty METRIX_CUDA_LIBS hides any real CUDA libraries that the caller has named.
	m.Env = []string{"LD_LIBRARY_PATH=" + system, "METRIX_XLA_PLUGIN=" + packages, "STANDIN_TRACE=" + m.traceFile, "XDG_CACHE_HOME=" + dir, "METRIX_CUDA_LIBS="}
	// A worker checks its GPUs with one short sum and the long ones. That many sums must come out right.
	m.Env = append(m.Env, unoptimized, fmt.Sprint("STANDIN_RIGHT_SUMS=", 1+len(gpulink.LongSums())))
	plugins, _ := filepath.Glob(filepath.Join(installed, "jax_plugins/*/*plugin*.so"))
	require.NotEmpty(t, plugins, "%s has no plugin", installed)
	functionNames := functionsOf(t, plugins[0])
	build(t, filepath.Join(system, "libcuda.so.1"), "sums.c", functionNames, fmt.Sprintf("-DDRIVER=%q", driver))
	build(t, filepath.Join(system, "libcudnn.so.9"), "cudnn.c", functionNames, fmt.Sprint("-DMINOR=", SystemCuDNN))
	build(t, m.PipCuDNN, "cudnn.c", functionNames, fmt.Sprint("-DMINOR=", PipCuDNN))
	// The stand-in for the driver also poses as all these libraries.
	for _, name := range []string{"cudart.so.12", "cublas.so.12", "cublasLt.so.12", "nccl.so.2", "nvidia-ml.so.1"} {
		require.NoError(t, os.Symlink("libcuda.so.1", filepath.Join(system, "lib"+name)))
	}
	// The plugin and the compiler are the real ones.
	for _, name := range []string{"jax_plugins", "nvidia/cuda_nvcc"} {
		require.NoError(t, os.Symlink(filepath.Join(installed, name), filepath.Join(packages, name)))
	}
	return m
}

// nvidiaFunctionName matches the names of the functions of NVIDIA's libraries, such as cuInit or ncclAllReduce.
var nvidiaFunctionName = regexp.MustCompile(`^(cu|cuda|__cuda|cublas|cudnn|nccl|nvml)[A-Z]\w*$`)

// functionsOf lists the functions of NVIDIA's libraries that a plugin looks up by name. It finds them among the plugin's string
// constants.
func functionsOf(t testing.TB, plugin string) (names []string) {
	file, err := elf.Open(plugin)
	require.NoError(t, err)
	defer file.Close()
	constants, err := file.Section(".rodata").Data()
	require.NoError(t, err)
	for text := range bytes.SplitSeq(constants, []byte{0}) {
		if len(text) > 4 && nvidiaFunctionName.Match(text) {
			names = append(names, string(text))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// build compiles a source file to a library. Functions in names that belong to the library but are missing from the source succeed
// and do nothing.
func build(t testing.TB, library, source string, names []string, flags ...string) {
	text, err := sources.ReadFile("testdata/" + source)
	require.NoError(t, err)
	// Each name gets a weak definition, which one in the source overrides. The library of cuDNN has the names that begin with cudnn,
	// and the driver all others.
	isCuDNN := source == "cudnn.c"
	var stubs strings.Builder
	stubs.WriteString("static int succeed(void) { return 0; }\n")
	for _, name := range names {
		if strings.HasPrefix(name, "cudnn") == isCuDNN {
			fmt.Fprintf(&stubs, "int %s(void) __attribute__((weak, alias(\"succeed\")));\n", name)
		}
	}
	stubsFile := filepath.Join(t.TempDir(), "others.c")
	require.NoError(t, os.WriteFile(stubsFile, []byte(stubs.String()), 0o644))
	included := t.TempDir() // The source may include the other embedded files.
	require.NoError(t, os.CopyFS(included, sources))
	flags = append(flags, "-I"+filepath.Join(included, "testdata"))
	require.NoError(t, os.MkdirAll(filepath.Dir(library), 0o755))
	// With -Bsymbolic, calls within the library reach its own functions, even if another stand-in with the same names is loaded.
	flags = append(flags, "-shared", "-fPIC", "-pthread", "-Wl,-Bsymbolic,-soname,"+filepath.Base(library), "-o", library)
	cc := exec.Command("cc", append(flags, stubsFile, "-xc", "-", "-ldl")...) // The source comes from standard input.
	cc.Stdin = bytes.NewReader(text)
	output, err := cc.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// Trace is what has happened. For each kind of event, it has a list for each process, with that process's distinct values in
// ascending order. The lists are sorted too, so they do not tell which process is which. The values are:
//
//   - "launch": the GPUs that have had a launch
//   - "cudnn" and "convolution": the minor versions of cuDNN that were loaded, and that ran a convolution
//   - "pool": the MiB of page-locked memory that XLA has allocated
//   - "graph": the numbers of the launches of CUDA graphs
//   - "sum": the GPUs that have summed among themselves after their check
type Trace map[string][][]int

// Trace returns what has happened since the last call. It fails the test if nothing has, because the file is then missing.
func (m *Machine) Trace(t testing.TB) Trace {
	text, err := os.ReadFile(m.traceFile)
	require.NoError(t, err)
	require.NoError(t, os.Remove(m.traceFile))
	type eventOfProcess struct {
		event   string
		process int
	}
	values := map[eventOfProcess][]int{}
	for line := range strings.Lines(string(text)) {
		var key eventOfProcess
		var value int
		_, err := fmt.Sscan(line, &key.event, &key.process, &value)
		require.NoError(t, err)
		values[key] = append(values[key], value)
	}
	trace := Trace{}
	for key, all := range values {
		slices.Sort(all)
		trace[key.event] = append(trace[key.event], slices.Compact(all))
		slices.SortFunc(trace[key.event], slices.Compare)
	}
	return trace
}
