package command

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/standin"
)

// faulty is a workspace on a machine whose GPUs have UUIDs and faults.
type faulty struct {
	workspace
	*standin.Machine
}

func newFaulty(t *testing.T, recipe string) faulty {
	f := faulty{Machine: standin.NewFaulty(t), workspace: newWorkspace(t)}
	require.NoError(t, os.WriteFile(f.recipe, []byte(recipe+"engine: {name: xla}\ntrain: {steps: 2, eval_every_epochs: 0}\neval: {recall: [1]}\n"), 0o644))
	return f
}

// start starts metrix train. The variables and the flags are separated by spaces.
func (f faulty) start(t *testing.T, out, env, flags string) task {
	return f.startTask(t, slices.Concat(f.Env, strings.Fields(env)), out, strings.Fields("--max-restarts=0 "+flags)...)
}

// headOnlyRecipe compiles the least.
const headOnlyRecipe = `
data: {size: 16, resize: 18}
model: {arch: conv4, width: 8, dim: 16, frozen: block4}
mix: {level: none}
batch: {classes: 6, images: 2, shards: 6}
`

func TestNVIDIAWorkersPlanWithTheFreeMemory(t *testing.T) {
	f := newFaulty(t, `
data: {size: 128, resize: 128, augment: {color: 0}}
model: {arch: conv4, width: 128, dim: 16, norm: batch}
mix: {level: none}
batch: {classes: 8, images: 4, shards: 4}
`)
	const card, driver, nccl = 3000, 150, 1024 // MiB
	train := func(t *testing.T, env, flags string) (log string, left int) {
		out := filepath.Join(t.TempDir(), "run")
		f.start(t, out, "CUDA_VISIBLE_DEVICES=0,1 STANDIN_MIB="+strconv.Itoa(card)+" "+env, flags).ends(0)
		text, err := os.ReadFile(filepath.Join(rundir.Logs(out), "worker-0.log"))
		require.NoError(t, err)
		return string(text), slices.Min(slices.Concat(f.Trace(t)["left"]...))
	}
	const recomputed = "they are recomputed"

	t.Run("a run recomputes if others hold memory, and leaves the driver its room", func(t *testing.T) {
		log, _ := train(t, "", "")
		require.NotContains(t, log, recomputed)
		log, left := train(t, "STANDIN_TAKEN=2430,2430", "")
		require.Contains(t, log, recomputed)
		require.GreaterOrEqual(t, left, driver-2)
	})
	t.Run("NCCL's room is outside the pool", func(t *testing.T) {
		const free = card - 1000
		for flags, want := range map[string]int{
			"--devices=2 --transport=nccl": free - driver - nccl,
			"--workers=2 --transport=nccl": free - driver - nccl,
			"--workers=2":                  free - driver,
		} {
			log, _ := train(t, "STANDIN_TAKEN=1000 TF_CPP_MIN_LOG_LEVEL=0", flags)
			limit := regexp.MustCompile(`will use up to .*?(\d+) bytes`).FindStringSubmatch(log)
			require.NotNil(t, limit, log)
			bytes, err := strconv.Atoi(limit[1])
			require.NoError(t, err)
			require.InDelta(t, want, bytes>>20, 2, flags)
		}
	})
	t.Run("a worker on a full GPU fails alone", func(t *testing.T) {
		said := f.start(t, filepath.Join(t.TempDir(), "run"), "STANDIN_MIB=3000 STANDIN_TAKEN=0,2950", "--workers=2").ends(0)
		require.Regexp(t, `GPU 1 .* because other processes hold 2\.[67]\d GiB`, said)
	})
}

func TestNVIDIACopiesBetweenGPUsAreChecked(t *testing.T) {
	f := newFaulty(t, strings.Replace(headOnlyRecipe, "level: none", "level: input, hardest: 3", 1))
	const wrong = "a copy from GPU 0 to GPU 1 has arrived wrong"
	said := f.start(t, filepath.Join(t.TempDir(), "run"), "", "--devices=2").ends(0)
	require.NotContains(t, said, wrong)
	trace := f.Trace(t)
	require.Greater(t, len(trace["peer"][0]), 4, "two trials in each direction, and the images")
	require.Equal(t, [][]int{{0, 1}}, trace["sum"])
	require.Equal(t, [][]int{{1, 2}}, trace["communicator"], "all sums use those that have started before the first")

	out := filepath.Join(t.TempDir(), "run")
	said = f.start(t, out, "STANDIN_WRONG_PEER=1", "--devices=2").ends(0)
	require.Equal(t, 1, strings.Count(said, wrong), said)
	trace = f.Trace(t)
	require.Equal(t, [][]int{{1}}, trace["peer"], "only the trial")
	require.Empty(t, trace["sum"], "the host sums")
	log, err := os.ReadFile(filepath.Join(rundir.Logs(out), "worker-0.log"))
	require.NoError(t, err)
	require.Regexp(t, `(?m)^\S+ \S+ WARN .*`+wrong+`.* event=wrong_peer_copy$`, string(log), "doctor --train reads this line")

	said = f.start(t, filepath.Join(t.TempDir(), "run"), "STANDIN_RIGHT_SUMS=2", "--devices=2").ends(0)
	require.Regexp(t, "the host adds up gradients.*a trial sum of 32768 KiB among the GPUs is wrong.*ACS.*NCCL_P2P_DISABLE=1", said)
}

func TestNVIDIAGPUsAreKnownByTheirUUIDs(t *testing.T) {
	f := newFaulty(t, headOnlyRecipe)
	job := func(t *testing.T, env string, visible ...string) (said string) {
		out := filepath.Join(t.TempDir(), "run")
		var tasks []task
		for rank, cards := range visible {
			own := strings.Join(ofSlurm(1, rank, len(visible)), " ") + " CUDA_VISIBLE_DEVICES=" + cards
			tasks = append(tasks, f.start(t, out, own+" "+env, ""))
		}
		for _, task := range tasks {
			said += task.ends(0)
		}
		return said
	}

	t.Run("tasks divide the cards in whatever order they see them", func(t *testing.T) {
		said := job(t, "", "0,1,2,3", "0,2,1,3")
		require.Equal(t, [][]int{{0, 1}, {2, 3}}, f.Trace(t)["launch"])
		require.Contains(t, said, "with 2 worker(s) and 4 GPU(s)\n")
	})
	t.Run("tasks that share a card name it", func(t *testing.T) {
		require.Regexp(t, `workers share GPUs.*GPU 0 on \S+ \(UUID a3a3a3a3-\S+\) has 2 workers`, job(t, "", "3", "3"))
		f.Trace(t)
	})
	t.Run("the notes count the GPUs of all tasks", func(t *testing.T) {
		said := job(t, "", "0", "1,2")
		require.Equal(t, [][]int{{0}, {1}, {2}}, f.Trace(t)["launch"])
		require.NotContains(t, said, "idle")
	})
	t.Run("each MIG instance of a task has its own worker, also if a process sees several", func(t *testing.T) {
		said := job(t, "STANDIN_SEES_INSTANCES=yes SLURM_GPUS_ON_NODE=4", "MIG-0.1g,MIG-1.1g", "MIG-2.1g,MIG-3.1g")
		require.Equal(t, [][]int{{0}, {1}, {2}, {3}}, f.Trace(t)["launch"], said)
	})
	t.Run("workers take the MIG instances of one profile", func(t *testing.T) {
		said := f.start(t, filepath.Join(t.TempDir(), "run"), "CUDA_VISIBLE_DEVICES=MIG-4.1g,MIG-5.3g,MIG-6.1g", "--workers=3").ends(0)
		require.Equal(t, [][]int{{4}, {4}, {6}}, f.Trace(t)["launch"])
		require.Regexp(t, `workers share GPUs.*UUID a4a4a4a4-\S+ has 2 workers; lower`, said)
	})
}

func TestNVIDIAUnderWSL(t *testing.T) {
	cmd := program(t, "metrix", "doctor", "--engine=xla")
	cmd.Env = slices.Concat(cmd.Env, standin.NewFaulty(t).Env, []string{"WSL_INTEROP=/run/WSL/1_interop"})
	const flags = "--xla_backend_optimization_level=0"
	file := filepath.Join(t.TempDir(), "flags")
	require.NoError(t, os.WriteFile(file, []byte(flags+"\n# no kernel runs\n"), 0o644))
	cmd.Env = append(cmd.Env, "XLA_FLAGS="+file)
	said, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", said)
	require.Contains(t, string(said), fmt.Sprintf("XLA_FLAGS %08x", crc32.ChecksumIEEE([]byte(flags))), "the engine is the same as without WSL")
}
