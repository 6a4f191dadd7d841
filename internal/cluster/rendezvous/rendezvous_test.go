package rendezvous

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// variables reads NAME=VALUE, separated by spaces; the last of a name counts.
func variables(text string) func(string) string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return func(name string) string { return all[name] }
}

const (
	srun = "SLURM_JOB_ID=7 SLURM_STEP_ID=0 SLURM_STEP_NUM_TASKS=7 SLURM_STEP_NUM_NODES=4 SLURM_STEP_TASKS_PER_NODE=2(x3),1 " +
		"SLURM_PROCID=5 SLURM_LOCALID=1 SLURM_NODEID=2 SLURM_CPUS_ON_NODE=16 "
	torchrun = "RANK=3 WORLD_SIZE=8 LOCAL_RANK=3 LOCAL_WORLD_SIZE=4 MASTER_ADDR=a MASTER_PORT=1 "
	kubeflow = "PET_NNODES=2 PET_NODE_RANK=1 PET_NPROC_PER_NODE=4 "
)

func TestDetect(t *testing.T) {
	for _, c := range []struct {
		env   string
		tasks int
		want  Job
	}{
		{"", 0, Job{Size: 1, Rank: -1, LocalSize: 1}},
		{kubeflow, 0, Job{Launcher: Kubeflow, Size: 2, Rank: 1, LocalSize: 1, Requeues: true, Queued: true, Follows: true}},
		{kubeflow + "RANK=1 WORLD_SIZE=8", 0, Job{Launcher: Kubeflow, Size: 2, Rank: 1, LocalSize: 1, Requeues: true, Queued: true, Follows: true}},
		{kubeflow + torchrun, 0, Job{Launcher: Torchrun, Size: 8, Rank: 3, LocalSize: 4, LocalRank: 3, Requeues: true}},
		{"RANK=3", 0, Job{Size: 1, Rank: -1, LocalSize: 1}},
		{"", 3, Job{Size: 3, Rank: -1, LocalSize: 1, Requeues: true}},
		{"SLURM_JOB_ID=7 SLURM_PROCID=0 SLURM_JOB_NUM_NODES=3 SLURM_CPUS_PER_TASK=2", 0, Job{Size: 1, Rank: -1, LocalSize: 1, Requeues: true, Idle: 2}},
		{srun, 0, Job{Launcher: Slurm, Unique: true, Size: 7, Rank: 5, LocalSize: 2, LocalRank: 1, CPUs: 8, Requeues: true}},
		{srun + "SLURM_CPUS_PER_TASK=3 SLURM_GPUS_PER_TASK=a100:2", 7, Job{Launcher: Slurm, Unique: true, Size: 7, Rank: 5, LocalSize: 2, LocalRank: 1, CPUs: 3, GPUs: 2, Requeues: true}},
		{srun, 1, Job{Beside: Slurm, Size: 1, Rank: -1, LocalSize: 2, LocalRank: 1, CPUs: 8, Requeues: true}},
		{torchrun, 2, Job{Beside: Torchrun, Size: 2, Rank: -1, LocalSize: 4, LocalRank: 3, Requeues: true}},
		{torchrun + "LOCAL_RANK=4", 1, Job{Size: 1, Rank: -1, LocalSize: 1, Requeues: true}},
		{"KUBERNETES_SERVICE_HOST=h", 3, Job{Size: 3, Rank: -1, LocalSize: 1, Requeues: true, Queued: true}},
		{"PET_NNODES=2:10", 0, Job{Launcher: Kubeflow, Size: 1, Rank: -1, LocalSize: 1, Requeues: true, Elastic: true, Least: 2}},
		{"PET_NNODES=2:10 PET_NODE_RANK=1 RANK=1 WORLD_SIZE=8", 0, Job{Launcher: Kubeflow, Size: 1, Rank: -1, LocalSize: 1, Requeues: true, Elastic: true, Least: 2}},
		{"PET_NNODES=3", 0, Job{Launcher: Kubeflow, Size: 1, Rank: -1, LocalSize: 1, Requeues: true, Elastic: true, Least: 3}},
		{"PET_NNODES=1", 0, Job{Launcher: Kubeflow, Size: 1, LocalSize: 1, OneNode: true, Requeues: true}},
		{"PET_NNODES=2:10", 1, Job{Size: 1, Rank: -1, LocalSize: 1, Requeues: true}},
		{torchrun + "WORLD_SIZE=4", 0, Job{Launcher: Torchrun, Size: 4, Rank: 3, LocalSize: 4, LocalRank: 3, OneNode: true, Requeues: true}},
		{srun + torchrun + "SLURM_CPUS_PER_TASK=32", 0, Job{Launcher: Torchrun, Size: 8, Rank: 3, LocalSize: 4, LocalRank: 3, CPUs: 8, Requeues: true}},
		{srun + "SLURM_PROCID=0 SLURM_PTY_PORT=1", 0, Job{Launcher: Slurm, Unique: true, Size: 7, LocalSize: 2, LocalRank: 1, CPUs: 8, Requeues: true, Terminal: true}},
		{srun + "PMI_SIZE=7 PMI_RANK=5", 0, Job{Launcher: Slurm, Unique: true, Size: 7, Rank: 5, LocalSize: 2, LocalRank: 1, CPUs: 8, Requeues: true}},
		{srun + "OMPI_COMM_WORLD_SIZE=4 OMPI_COMM_WORLD_RANK=3 OMPI_COMM_WORLD_LOCAL_SIZE=2 OMPI_COMM_WORLD_LOCAL_RANK=1", 0, Job{Launcher: MPI, Size: 4, Rank: 3, LocalSize: 2, LocalRank: 1, Requeues: true}},
		{"PMI_SIZE=2 PMI_RANK=1 MPI_LOCALNRANKS=2 MPI_LOCALRANKID=1", 0, Job{Launcher: MPI, Size: 2, Rank: 1, LocalSize: 2, LocalRank: 1, OneNode: true, Requeues: true}},
	} {
		got, err := Detect(variables(c.env), c.tasks)
		require.NoError(t, err, c.env)
		got.ID = ""
		require.Equal(t, c.want, got, c.env)
	}
	for env, want := range map[string]string{torchrun + "WORLD_SIZE=many": `WORLD_SIZE is "many"`, torchrun + "RANK=8": "rank 8 of 8"} {
		_, err := Detect(variables(env), 0)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "--tasks")
		_, err = Detect(variables(env), 1)
		require.NoError(t, err, "as the message says")
	}
}

func TestARequeuedJobHasAnotherID(t *testing.T) {
	id := func(more string) string {
		j, err := Detect(variables(srun+more), 0)
		require.NoError(t, err)
		return j.ID
	}
	require.Equal(t, id(""), id("SLURM_PROCID=4 SLURM_LOCALID=0"))
	require.Equal(t, id("SLURM_SRUN_COMM_PORT=1"), id("SLURM_SRUN_COMM_PORT=2"), "a heterogeneous step")
	require.Equal(t, id(torchrun), id(torchrun+"MASTER_ADDR=localhost"))
	require.NotEqual(t, id(""), id("SLURM_RESTART_COUNT=1"))
	require.NotEqual(t, id(""), id("SLURM_STEP_ID=1"))
}

func TestTasksShareCoresAndGPUs(t *testing.T) {
	require.Equal(t, 16, Job{LocalSize: 4}.Cores(64), "not bound")
	require.Equal(t, 2, Job{LocalSize: 4, CPUs: 2}.Cores(64))
	require.Equal(t, 4, Job{LocalSize: 4, CPUs: 16}.Cores(4), "bound to fewer")
	require.Equal(t, 1, Job{LocalSize: 4}.Cores(2))
	require.Equal(t, 4, Job{LocalSize: 2}.Devices(8), "--gpus-per-node")
	require.Equal(t, 2, Job{LocalSize: 4, GPUs: 2}.Devices(2), "--gpus-per-task")
	require.Equal(t, 1, Job{LocalSize: 4}.Devices(0))
}

func TestOnlyAPodWithANumberAbove0Follows(t *testing.T) {
	const pod = "KUBERNETES_SERVICE_HOST=h "
	for _, c := range []struct {
		env   string
		tasks int
		want  bool
	}{
		{kubeflow + "PET_NODE_RANK=0", 0, false},
		{pod + kubeflow, 3, true},
		{pod + kubeflow, 1, false},
		{pod + kubeflow + "JOB_COMPLETION_INDEX=0", 3, true},
		{pod + "JOB_COMPLETION_INDEX=0", 2, false},
		{pod + "JOB_COMPLETION_INDEX=1", 2, true},
		{pod + "JOB_COMPLETION_INDEX=1", 0, false},
		{pod + "JOB_COMPLETION_INDEX=1 PET_NNODES=2", 0, true},
		{pod + "JOB_COMPLETION_INDEX=1 PET_NNODES=2:3", 0, false},
		{pod + "JOB_COMPLETION_INDEX=1 PET_NNODES=1", 0, false},
	} {
		j, err := Detect(variables(c.env), c.tasks)
		require.NoError(t, err)
		require.Equal(t, c.want, j.Follows, "%s with --tasks %d", c.env, c.tasks)
	}
}

func TestASeparateRunKeepsGPUsThatMayBeItsOwn(t *testing.T) {
	const second = "RANK=1 WORLD_SIZE=4 LOCAL_RANK=1 LOCAL_WORLD_SIZE=4 "
	const slurm = "SLURM_STEP_NUM_TASKS=4 SLURM_STEP_TASKS_PER_NODE=4 SLURM_PROCID=1 SLURM_LOCALID=1 SLURM_GPUS_ON_NODE=4 "
	for _, c := range []struct {
		env     string
		visible int
		want    []int
	}{
		{second + "CUDA_VISIBLE_DEVICES=2,3", 2, []int{0, 1}},
		{second + "CUDA_VISIBLE_DEVICES=4,5,6,7", 4, []int{2, 3}},
		{second, 2, []int{0, 1}},
		{second, 4, []int{1}},
		{slurm + "CUDA_VISIBLE_DEVICES=0,1,2,3", 4, []int{1}},
	} {
		j, err := Detect(variables(c.env), 1)
		require.NoError(t, err)
		j = j.Keeping(variables(c.env), c.visible, 2)
		require.Equal(t, c.want, j.FirstGPUs(c.visible, 1, 1), c.env)
		require.Equal(t, len(c.want), j.Found(c.visible), c.env)
	}
}

// The second of two tasks trains a run of its own.
func TestASeparateRunKeepsToItsShare(t *testing.T) {
	j, err := Detect(variables("RANK=1 WORLD_SIZE=2 LOCAL_RANK=1 LOCAL_WORLD_SIZE=2"), 1)
	require.NoError(t, err)
	require.Equal(t, 32, j.Cores(64))
	require.Equal(t, 4, j.Found(8))
	require.Equal(t, []int{4, 5, 6, 7}, j.FirstGPUs(8, 1, 1))
	require.Equal(t, []int{4}, j.FirstGPUs(8, 1, 3), "--devices 3")
	require.Equal(t, []int{0}, j.FirstGPUs(8, 1, 8), "--devices all")
	require.Equal(t, []int{5, 6, 7, 0, 1}, j.FirstGPUs(8, 5, 1), "--workers 5")
	require.Equal(t, []int{0}, j.FirstGPUs(1, 1, 1), "it sees only its own")
	require.Nil(t, j.FirstGPUs(0, 1, 1))
	require.Nil(t, j.Alone().FirstGPUs(8, 1, 1), "its worker looks for a free one")
}

// Four tasks on a node with eight GPUs, or four, start one worker for each and count each once.
func TestWorkersMatchGPUs(t *testing.T) {
	const step = "SLURM_STEP_NUM_TASKS=4 SLURM_STEP_TASKS_PER_NODE=4 SLURM_PROCID=# SLURM_LOCALID=# "
	for _, c := range []struct {
		env           string
		visible, want int
	}{
		{step, 8, 8},
		{step + "SLURM_GPUS_PER_TASK=2", 2, 8},
		{step + "SLURM_GPUS_PER_TASK=a100:2 SLURM_TRES_PER_TASK=cpu:4", 2, 8},
		{step + "SLURM_TRES_PER_TASK=cpu=1,gres/gpu=2", 2, 8},
		{step + "SLURM_TRES_PER_TASK=gres:gpu:2", 2, 8},
		{step + "SLURM_TRES_PER_TASK=gres/gpumem=9,gres/gpu:1g.5gb=2", 2, 8},
		{step + "SLURM_GPUS_ON_NODE=8", 2, 8}, // --gpu-bind
		{step + "RANK=# WORLD_SIZE=4 LOCAL_RANK=#", 4, 4},
		{"RANK=# WORLD_SIZE=4 LOCAL_RANK=#", 4, 4},
		{"RANK=# WORLD_SIZE=4", 2, 8}, // a pod each
	} {
		workers, gpus := 0, 0
		for _, rank := range []string{"0", "1", "2", "3"} {
			j, err := Detect(variables(strings.ReplaceAll(c.env, "#", rank)), 0)
			require.NoError(t, err)
			workers, gpus = workers+j.Devices(c.visible), gpus+j.Found(c.visible)
		}
		require.Equal(t, []int{c.want, c.want}, []int{workers, gpus}, c.env)
	}
}

func TestAddress(t *testing.T) {
	for _, name := range []string{"", "lo", "127.0.0.1"} {
		a, err := Job{OneNode: true}.Address(t.Context(), name)
		require.NoError(t, err)
		require.Equal(t, "127.0.0.1", a.String())
	}
	_, err := Job{}.Address(t.Context(), "203.0.113.77")
	require.ErrorContains(t, err, "neither an interface nor an address of this node")
}

func TestOneTaskWinsATermAndTheHighestCounts(t *testing.T) {
	f := In(t.TempDir(), Job{ID: "job"})
	_, err := f.Read()
	require.Error(t, err)
	_, err = f.Elect(1)
	require.Error(t, err, "the file system is away")
	require.NoError(t, f.Arrive("a"))
	read := func() State {
		s, err := f.Read()
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, s.Tasks)
		s.Tasks = nil
		return s
	}
	for _, term := range []int{9, 10} {
		var winners atomic.Int32
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				if won, err := f.Elect(term); assert.NoError(t, err) && won {
					winners.Add(1)
				}
			})
		}
		all.Wait()
		require.EqualValues(t, 1, winners.Load())
		require.Equal(t, State{Term: term}, read())
		l := Leader{Claim: "c", Address: "127.0.0.1:1", Certificates: "certificates"}
		require.NoError(t, f.Publish(term, l))
		require.Equal(t, State{Term: term, Leader: &l}, read())
	}
	info, err := os.Stat(string(f))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
}

func FuzzDetect(f *testing.F) {
	f.Add(srun)
	f.Add(torchrun)
	f.Add(srun + "SLURM_TRES_PER_TASK=cpu=1,gres/gpu:a100=2 SLURM_GPUS_ON_NODE=4")
	f.Fuzz(func(t *testing.T, env string) {
		if j, err := Detect(variables(env), 0); err == nil {
			require.Less(t, j.Rank, j.Size)
			require.Less(t, j.LocalRank, j.LocalSize)
			require.NotContains(t, j.ID, "/")
			require.Positive(t, j.Cores(8)*j.Devices(8))
		}
	})
}

func FuzzLeader(f *testing.F) {
	f.Add(`{"claim":"a","address":"h:1","certificates":"c","assignment":{"run":"r","out":"../x"}}`)
	f.Add(`{"claim":"a","certificates":"c","assignment":{"out":"."}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if l := parseLeader([]byte(text)); l != nil && l.Assignment != nil {
			require.True(t, strings.HasPrefix(filepath.Join("/out", l.Assignment.Out, "x"), "/out/"))
		}
	})
}
