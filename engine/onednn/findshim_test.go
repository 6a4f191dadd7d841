package onednn

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnotherProgramTakesTheInstalledShim(t *testing.T) {
	working, err := found()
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
