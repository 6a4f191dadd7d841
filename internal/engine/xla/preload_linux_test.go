package xla

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/require"
)

// buildLibrary compiles a library that has its file's name.
func buildLibrary(t *testing.T, path, source string, flags ...string) {
	if _, err := exec.LookPath("cc"); err != nil {
		t.Skip("needs a C compiler")
	}
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	cc := exec.Command("cc", append([]string{"-shared", "-fPIC", "-Wl,-soname," + filepath.Base(path), "-o", path, "-xc", "-", "-xnone"}, flags...)...)
	cc.Stdin = strings.NewReader(source)
	output, err := cc.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// Every part of cuDNN is loaded from beside the plugin, also one that another part would find in the system first.
func TestPreloadTakesNoPartFromTheSystem(t *testing.T) {
	p, system := &Plugin{root: t.TempDir()}, t.TempDir()
	pinned := filepath.Join(p.root, "nvidia", "cudnn", "lib")
	buildLibrary(t, filepath.Join(system, "libcudnn_needed.so.9"), "int partVersion(void) { return 20; }")
	buildLibrary(t, filepath.Join(pinned, "libcudnn_needed.so.9"), "int partVersion(void) { return 10; }")
	buildLibrary(t, filepath.Join(pinned, "libcudnn_first.so.9"), "int partVersion(void); int usedVersion(void) { return partVersion(); }",
		filepath.Join(pinned, "libcudnn_needed.so.9"), "-Wl,-rpath,"+system)

	p.Preload()
	require.NoError(t, p.checkUnmixed())
	first, err := purego.Dlopen("libcudnn_first.so.9", purego.RTLD_NOW)
	require.NoError(t, err)
	var usedVersion func() int32
	purego.RegisterLibFunc(&usedVersion, first, "usedVersion")
	require.EqualValues(t, 10, usedVersion())

	_, err = purego.Dlopen(filepath.Join(system, "libcudnn_needed.so.9"), purego.RTLD_NOW)
	require.NoError(t, err)
	require.ErrorContains(t, p.checkUnmixed(), "libcudnn_needed.so.9, which would mix with the libraries beside the plugin")
}
