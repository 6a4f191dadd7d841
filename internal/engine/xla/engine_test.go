package xla

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"unsafe"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// available returns the engine on the plugin that METRIX_XLA_PLUGIN names, as on a card, or on the one for the
// CPU.
func available(t testing.TB, p engine.Precision) engine.Engine {
	t.Helper()
	if os.Getenv(EnvPlugin) == "" {
		const folder = "../../../.gpu/xla"
		if _, err := os.Stat(folder); err != nil {
			t.Skip("needs XLA's plugin for the CPU, which 'make test' fetches")
		}
		t.Setenv(EnvPlugin, folder)
	}
	found, err := Look()
	require.NoError(t, err)
	e, err := found.Open(p, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
	return e
}

// ramp is images whose rows differ.
func ramp(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(i%251)/125 - 1
	}
	return x
}

func TestRefusals(t *testing.T) {
	e := available(t, engine.F32)
	m, err := model.Assemble("odd", model.Shape{C: 1, H: 16, W: 16}, []model.Layer{&model.External{Name: "own", Out: model.Shape{C: 1, H: 1, W: 1}}}, nil)
	require.NoError(t, err)
	_, err = e.Open(engine.Config{Network: m, Blocks: engine.NewBlocks(m, 0), Threads: 1})
	assert.ErrorContains(t, err, "layer own is external")
}

// failLaunches makes all programs fail until repair is called.
func failLaunches(d *device) (repair func()) {
	d.functions = slices.Clone(d.functions)
	execute := d.functions[programExecute]
	d.functions[programExecute] = purego.NewCallback(func(args *header) uintptr {
		args.size = 1 // which the plugin refuses
		failure, _, _ := purego.SyscallN(execute, uintptr(unsafe.Pointer(args)))
		return failure
	})
	return func() { d.functions[programExecute] = execute }
}

// A failed update may have overwritten the state, so none is given out until the host writes another.
func TestAFailedUpdateLeavesNoWeights(t *testing.T) {
	d := available(t, engine.F32).(*device)
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	require.NoError(t, err)
	tr := enginetest.NewTrainer(t, d, m, 2, 1, metrix.Mix{})
	repair := failLaunches(d)
	require.ErrorAs(t, tr.Update(1e-3, false), new(*Error))
	repair()
	require.ErrorContains(t, tr.Fetch(), "resume the run from its checkpoint")
	require.ErrorAs(t, tr.Update(1e-3, false), new(*Error))
	tr.Version++
	require.NoError(t, tr.Update(1e-3, false))
	require.NoError(t, tr.Fetch())
}

// A device that fails in the middle of a step gives an error by which a worker knows it, and can still be closed.
func TestAFailingDeviceIsAnError(t *testing.T) {
	d := available(t, engine.F32).(*device)
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	require.NoError(t, err)
	tr := enginetest.NewTrainer(t, d, m, 2, 1, metrix.Mix{})
	tape, err := tr.Forward(engine.Input{Floats: ramp(2 * m.Input.Size())}, 2, engine.Forward{})
	require.NoError(t, err)
	failLaunches(d)
	_, err = tr.Backward(tape, ramp(2*m.Dim), engine.Backward{Whole: true})
	require.ErrorAs(t, err, new(*Error))
	_, err = tr.Forward(engine.Input{Floats: ramp(2 * m.Input.Size())}, 2, engine.Forward{})
	require.ErrorAs(t, err, new(*Error))
}

// A compiled program is taken from the cache, and compiled again if the file is broken.
func TestCompiledProgramsAreKept(t *testing.T) {
	d := available(t, engine.F32).(*device)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	b := &builder{function: &function{}}
	x := b.input("f32", 3)
	double := b.program(b.do("add", x, x))
	path := d.cachePath(double.text.Value())
	require.NoFileExists(t, path)
	for _, broken := range []bool{false, false, true} {
		if broken {
			require.NoError(t, os.WriteFile(path, []byte("no program"), 0o644))
		}
		clear(d.programs)
		in, err := upload(d.client, []float32{1, 2, 3})
		require.NoError(t, err)
		out, err := d.run(double, in)
		require.NoError(t, err)
		got := make([]float32, 3)
		require.NoError(t, download(d.client, got, out[0]))
		require.Equal(t, []float32{2, 4, 6}, got)
		d.free(in, out[0])
		kept, err := os.Stat(path)
		require.NoError(t, err)
		require.Greater(t, kept.Size(), int64(100))
	}
}

// A plugin is found by its variable, as a file or in a folder of packages, and what is wrong is said.
func TestLook(t *testing.T) {
	folder := t.TempDir()
	t.Setenv(EnvPlugin, folder)
	_, err := Look()
	require.ErrorContains(t, err, "pip install --target")
	cuda, toolkit := filepath.Join(folder, "jax_plugins", "xla_cuda12", "xla_cuda_plugin.so"), filepath.Join(folder, "nvidia", "cuda_nvcc")
	require.NoError(t, os.MkdirAll(filepath.Dir(cuda), 0o755))
	require.NoError(t, os.MkdirAll(filepath.Join(toolkit, "nvvm"), 0o755))
	require.NoError(t, os.WriteFile(cuda, []byte("no library"), 0o644))
	for _, place := range []string{folder, cuda} {
		t.Setenv(EnvPlugin, place)
		p, err := Look()
		require.NoError(t, err)
		require.Equal(t, cuda, p.Path)
		require.Equal(t, toolkit, p.toolkit())
		require.True(t, p.isGPU() && p.Accelerates())
		_, err = p.Open(engine.F32, 0)
		require.ErrorContains(t, err, "xla: loading the plugin "+cuda)
	}
	t.Setenv(EnvPlugin, filepath.Join(folder, "nowhere"))
	_, err = Look()
	require.ErrorContains(t, err, EnvPlugin)
}

// NVIDIA's compiler is found in PATH as well, behind a link.
func TestToolkitInPATH(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("PATH", filepath.Join(folder, "links"))
	for _, sub := range []string{"links", "cuda/bin", "cuda/nvvm"} {
		require.NoError(t, os.MkdirAll(filepath.Join(folder, sub), 0o755))
	}
	p := &Plugin{root: folder}
	require.Empty(t, p.toolkit())
	require.NoError(t, os.WriteFile(filepath.Join(folder, "cuda/bin/nvcc"), nil, 0o755))
	require.NoError(t, os.Symlink("../cuda/bin/nvcc", filepath.Join(folder, "links/nvcc")))
	require.Equal(t, filepath.Join(folder, "cuda"), p.toolkit())
}

// A plugin is found in the packages of the Python in PATH: in lib64, and behind a program that only starts a Python
// elsewhere, as pyenv, asdf and mise have it.
func TestLookBehindShims(t *testing.T) {
	for name, packages := range map[string]string{"lib": "bin/../lib/python3.12/site-packages", "lib64": "bin/../lib64/python3.12/site-packages", "shim": "versions/3.12/lib/site"} {
		t.Run(name, func(t *testing.T) {
			prefix := t.TempDir()
			t.Setenv(EnvPlugin, "")
			t.Setenv("HOME", prefix)
			t.Setenv("PATH", filepath.Join(prefix, "bin"))
			require.NoError(t, os.MkdirAll(filepath.Join(prefix, "bin"), 0o755))
			packages := filepath.Join(prefix, packages)
			plugin := filepath.Join(packages, "jax_plugins", "xla_cuda12", "xla_cuda_plugin.so")
			require.NoError(t, os.MkdirAll(filepath.Dir(plugin), 0o755))
			python := "#!/bin/sh\necho " + packages + "\necho " + packages + "\n"
			require.NoError(t, os.WriteFile(filepath.Join(prefix, "bin", "python3"), []byte(python), 0o755))
			require.NoError(t, os.WriteFile(plugin, nil, 0o644))
			found, err := Look()
			require.NoError(t, err)
			require.Equal(t, plugin, found.Path)
		})
	}
}

// A program that was built after make install-gpu uses the plugin of the installed metrix.
func TestLookBesideTheInstalledProgram(t *testing.T) {
	links, installed := t.TempDir(), t.TempDir()
	t.Setenv(EnvPlugin, "")
	t.Setenv("PATH", links)
	plugin := filepath.Join(installed, "xla", "jax_plugins", "xla_cuda12", "xla_cuda_plugin.so")
	require.NoError(t, os.MkdirAll(filepath.Dir(plugin), 0o755))
	require.NoError(t, os.WriteFile(plugin, nil, 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(installed, "metrix"), nil, 0o755))
	require.NoError(t, os.Symlink(filepath.Join(installed, "metrix"), filepath.Join(links, "metrix")))
	found, err := Look()
	require.NoError(t, err)
	require.Equal(t, plugin, found.Path)
}

// Devices add integers up among themselves: each has a share of the exact sums, and then all of them.
func TestDevicesSumAmongThemselves(t *testing.T) {
	available(t, engine.F32) // skips the test where there is no plugin, and sets its place
	found, err := Look()
	require.NoError(t, err)
	if found.Accelerates() {
		t.Skip("needs three GPUs, or the plugin for the CPU")
	}
	clients, err := openClients(found, []int{0, 1, 2})
	require.NoError(t, err)
	defer func() { require.NoError(t, clients[0].Close()) }()
	joint := *clients[0]
	joint.options = joint.jointOptions
	for _, n := range []int{3, 7} { // the second leaves a rest
		var own [][]handle
		want := make([]int64, n)
		for i, c := range clients {
			x := make([]int64, n)
			for k := range x {
				x[k] = int64(k+1)<<(50+i) - int64(i) // no float has these bits
				want[k] += x[k]
			}
			sent, err := upload(c, x)
			require.NoError(t, err)
			largest, err := c.runSingle(pick(int32(5 - i)))
			require.NoError(t, err)
			own = append(own, []handle{sent, largest})
		}
		shares, err := joint.execute(reduceScatterProgram(summand{n: n}, 3), nil, own...)
		require.NoError(t, err)
		for i, c := range clients {
			got, largest := make([]int64, n/3), make([]int32, 1)
			require.NoError(t, errors.Join(download(c, got, shares[i][0]), download(c, largest, shares[i][1])))
			require.Equal(t, want[n/3*i:][:n/3], got)
			require.Equal(t, int32(5), largest[0])
			c.free(append(own[i], shares[i][1])...)
			shares[i] = append(shares[i][:1], shares[i][2:]...)
		}
		all, err := joint.execute(allGatherProgram("i64", 3, n), nil, shares...)
		require.NoError(t, err)
		for i, c := range clients {
			got := make([]int64, n)
			require.NoError(t, download(c, got, all[i][0]))
			require.Equal(t, want, got)
			c.free(append(shares[i], all[i][0])...)
		}
	}
}

// pick is a program that returns a number.
func pick(v int32) program {
	b := &builder{function: &function{}}
	return b.program(b.literal(tensor{dtype: "i32"}, fmt.Sprint(v)))
}
