package standin

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/require"
)

// NCCL is a stand-in library that combines XLA's plugin for CPUs, streams for it, and an NCCL that really sums
// (testdata/streams.c and nccl.c).
type NCCL struct {
	// Plugin is the value of METRIX_XLA_PLUGIN. A process that loads it finds this NCCL by its usual name.
	Plugin string
}

// NewNCCL builds the library for the CPU plugin that lies below a checkout's root, or skips the test. The library stays in the tests'
// cache, since compiled programs are cached for a plugin's file, and a process can load only one library of that name.
func NewNCCL(t testing.TB, root string) NCCL {
	found, _ := filepath.Glob(filepath.Join(root, ".gpu/xla/*/pjrt_c_api_cpu_plugin.so"))
	if len(found) == 0 || runtime.GOOS != "linux" {
		t.Skip("needs XLA's plugin for the CPU, which 'make test' fetches")
	}
	plugin, err := filepath.Abs(found[0])
	require.NoError(t, err)
	text := fmt.Appendf(nil, "#define PLUGIN %q\n", plugin)
	for _, name := range []string{"streams.c", "nccl.c"} {
		source, err := sources.ReadFile("testdata/" + name)
		require.NoError(t, err)
		text = append(text, source...)
	}
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	n := NCCL{filepath.Join(cache, fmt.Sprintf("nccl-%.8x", sha256.Sum256(text)), filepath.Base(plugin))}
	if _, err := os.Stat(n.Plugin); err != nil {
		n.build(t, text)
	}
	return n
}

// build compiles the library. If several processes do so at once, the file of the first to finish is kept.
func (n NCCL) build(t testing.TB, source []byte) {
	require.NoError(t, os.MkdirAll(filepath.Dir(n.Plugin), 0o755))
	own := fmt.Sprint(n.Plugin, ".", os.Getpid())
	defer os.Remove(own)
	cc := exec.Command("cc", "-O2", "-shared", "-fPIC", "-pthread", "-Wl,-Bsymbolic,-soname,libnccl.so.2", "-o", own, "-xc", "-", "-ldl")
	cc.Stdin = bytes.NewReader(source)
	output, err := cc.CombinedOutput()
	require.NoError(t, err, "%s", output)
	if err := os.Link(own, n.Plugin); !errors.Is(err, fs.ErrExist) {
		require.NoError(t, err)
	}
}

// Load loads the library into this process.
func (n NCCL) Load(t testing.TB) uintptr {
	library, err := purego.Dlopen(n.Plugin, purego.RTLD_NOW|purego.RTLD_LOCAL)
	require.NoError(t, err)
	return library
}

// Fault makes the nth occurrence of something fail in this process. nccl.c lists the values of what. The fault lasts until the end of
// the test. The returned function reports whether the fault has happened.
func (n NCCL) Fault(t testing.TB, what string, nth int) (happened func() bool) {
	var set func(what string, nth int32)
	var left func() int32
	purego.RegisterLibFunc(&set, n.Load(t), "standinFault")
	purego.RegisterLibFunc(&left, n.Load(t), "standinFaultIn")
	set(what, int32(nth))
	t.Cleanup(func() { set("", 0) })
	return func() bool { return left() <= 0 }
}

// Loans counts the buffers that this process has given to NCCL, and not freed.
func (n NCCL) Loans(t testing.TB) int {
	var count func() int32
	purego.RegisterLibFunc(&count, n.Load(t), "standinLoans")
	return int(count())
}
