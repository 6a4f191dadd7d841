package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/standin"
)

// Two tasks share the eight GPUs of the stand-in. What one worker on each GPU could train, their two workers train too.
func TestNVIDIATasksGiveTheirGPUsToOneWorker(t *testing.T) {
	machine, w := standin.New(t), newWorkspace(t)
	require.NoError(t, os.WriteFile(w.recipe, []byte(`
data: {size: 16, resize: 18}
model: {arch: conv4, width: 8, dim: 16, frozen: block4}
mix: {level: none}
batch: {classes: 8, images: 2, shards: 8}
train: {steps: 2, eval_every_epochs: 0}
eval: {recall: [1]}
`), 0o644))
	train := func(t *testing.T, flags ...string) (said string, gpus [][]int) {
		out := filepath.Join(t.TempDir(), "run")
		var tasks []task
		for rank := range 2 {
			tasks = append(tasks, w.startTask(t, append(ofSlurm(1, rank, 2), machine.Env...), out, append(flags, "--max-restarts=0")...))
		}
		return tasks[0].ends(0) + tasks[1].ends(0), machine.Trace(t)["launch"]
	}
	joined := [][]int{{0, 1, 2, 3}, {4, 5, 6, 7}}

	t.Run("without the memory to sum on the GPUs", func(t *testing.T) {
		t.Setenv("STANDIN_MIB", "1100")
		const note = "each GPU gets its own worker"
		said, gpus := train(t)
		require.Contains(t, said, note)
		require.Contains(t, said, "with 8 worker(s) and 8 GPU(s)")
		require.Equal(t, [][]int{{0}, {1}, {2}, {3}, {4}, {5}, {6}, {7}}, gpus)

		plan := w.startTask(t, append(ofSlurm(1, 0, 2), machine.Env...), filepath.Join(t.TempDir(), "run"), "--dry-run").ends(0)
		require.Contains(t, plan, note)
		require.NotContains(t, plan, "does not fit")
	})
	t.Run("with --devices, and without the memory that is left for NCCL", func(t *testing.T) {
		t.Setenv("STANDIN_MIB", "1100")
		said, gpus := train(t, "--devices=4")
		require.Contains(t, said, "leaves little device memory for NCCL")
		require.Equal(t, joined, gpus)
	})
	t.Run("without NCCL", func(t *testing.T) {
		require.NoError(t, os.Remove(machine.NCCL))
		said, gpus := train(t)
		require.Contains(t, said, "with 2 worker(s) and 8 GPU(s)")
		require.Contains(t, said, "the host adds up gradients")
		require.Equal(t, joined, gpus)
	})
}
