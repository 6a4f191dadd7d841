package rundir

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Runs that begin at the same time each have a folder.
func TestRunsBegunAtOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	var all sync.WaitGroup
	var mu sync.Mutex
	taken := map[string]bool{}
	for range 5 {
		out := Default("run", false)
		all.Go(func() {
			out, err := Take(out, "run")
			mu.Lock()
			defer mu.Unlock()
			taken[out] = err == nil
		})
	}
	all.Wait()
	require.Equal(t, map[string]bool{"runs/run": true, "runs/run-2": true, "runs/run-3": true, "runs/run-4": true, "runs/run-5": true}, taken)
}
