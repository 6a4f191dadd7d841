package onednn

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

func TestAnotherProgramTakesTheInstalledShim(t *testing.T) {
	working, err := findOnce()
	if err != nil {
		t.Skip(err)
	}
	folder := t.TempDir()
	shim := filepath.Join(folder, shimName)
	require.NoError(t, os.WriteFile(filepath.Join(folder, "metrix"), nil, 0o755))
	require.NoError(t, os.Symlink(working.path, shim))
	t.Setenv(envShim, "")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("PATH", folder)
	lib, err := find()
	require.NoError(t, err)
	require.Equal(t, shim, lib.path)
}

// A thread keeps its stream, which only works with the oneDNN engine that it was made for.
func TestAShimThatIsLoadedAgainGoesOnComputing(t *testing.T) {
	e := available(t, engine.F32).(*opener)
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 16, Width: 8})
	require.NoError(t, err)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	want := stepAndEmbed(t, e, m, 8, 1)
	_, err = load(e.lib.path)
	require.NoError(t, err)
	require.Equal(t, want, stepAndEmbed(t, e, m, 8, 1))
}

func TestTheShimIsCompiledOnceUnlessThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), shimName)
		var builds, failures atomic.Int64
		build := func(path string) error {
			time.Sleep(time.Minute)
			if builds.Add(1) == 1 {
				return errors.New("killed")
			}
			return os.WriteFile(path, nil, 0o644)
		}
		var processes sync.WaitGroup
		for range 4 {
			processes.Go(func() {
				if buildOnce(path, build) != nil {
					failures.Add(1)
				}
			})
		}
		processes.Wait()
		require.EqualValues(t, 2, builds.Load())
		require.EqualValues(t, 1, failures.Load())
	})
}

func TestAShimThatLacksAKernelIsRefused(t *testing.T) {
	without := func(names ...string) error {
		return (&library{find: func(name string, _ int64) uintptr { return uintptr(asInt(!slices.Contains(names, name))) }}).checkKernels()
	}
	require.NoError(t, without())
	require.NoError(t, without("matmul", "matmul_weights", "matmul_scratch"), "not every processor has these")
	for _, name := range []string{"pack", "pad", "batched_scratch", "pointwise_part"} {
		require.ErrorContains(t, without(name), "lacks the kernel "+name)
	}
}

func TestNoShimIsTakenFromTheWorkingDirectoryOrTMPDIR(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	t.Setenv("XDG_CACHE_HOME", "")
	t.Setenv("HOME", "")
	cached, err := cachePath()
	require.NoError(t, err)
	require.Contains(t, cached, filepath.Join(temporary, "metrix-user-"))
	for _, path := range candidates(cached) {
		require.True(t, filepath.IsAbs(path), path)
	}
}

func TestNoKernelIsCompiledWithoutOneDNN(t *testing.T) {
	dir := t.TempDir()
	const compiler = `#!/bin/sh
echo "$*" >>"$0.log"
[ "$1" != -dumpmachine ] || exit 0
echo "dnnl.h: No such file" >&2
exit 1
`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "gcc"), []byte(compiler), 0o755))
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("CC", "")
	require.ErrorContains(t, compile(filepath.Join(dir, shimName)), "without root")
	calls, err := os.ReadFile(filepath.Join(dir, "gcc.log"))
	require.NoError(t, err)
	require.NotContains(t, string(calls), "kernels.c")
}
