package rendezvous

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// The launchers that metrix recognises.
const (
	Slurm    = "Slurm"
	Torchrun = "torchrun"
)

// Job is what a launcher tells one of its tasks.
type Job struct {
	Launcher string // empty for commands that a user starts one by one
	ID       string // the same in all tasks; a name for a file
	Unique   bool   // no earlier job had this ID

	Size, Rank           int  // Rank is -1 if the launcher does not say
	LocalSize, LocalRank int  // among the tasks of this node
	OneNode              bool // all tasks are on this node
	CPUs, GPUs           int  // of this task; 0 if the launcher does not say

	Requeues bool // the same command may be started again, and should then continue its run
	Idle     int  // nodes of the allocation without a task, because a batch script does not use srun
}

// Detect reads the variables of torchrun or Slurm. If tasks is not 0 and not their number, that many commands are started by other means.
func Detect(getenv func(string) string, tasks int) (Job, error) {
	e := &environment{getenv: getenv}
	j := Job{Size: 1, Rank: -1, LocalSize: 1, Requeues: getenv("SLURM_JOB_ID") != ""}
	switch {
	case getenv("RANK") != "" && getenv("WORLD_SIZE") != "": // first, as srun may have started torchrun
		e.torchrun(&j)
	case getenv("SLURM_STEP_NUM_TASKS") != "":
		e.srun(&j)
	case j.Requeues:
		j.Idle = max(0, e.number("SLURM_JOB_NUM_NODES", 1)-1)
	}
	if tasks != 0 && (tasks != j.Size || e.err != nil) {
		return Job{ID: fmt.Sprintf("tasks-%d", os.Getuid()), Size: tasks, Rank: -1, LocalSize: 1, CPUs: j.CPUs, Requeues: j.Requeues || tasks > 1}, nil
	}
	if e.err == nil && (j.Rank >= j.Size || j.LocalRank >= j.LocalSize) {
		e.err = fmt.Errorf("the variables of %s give this task the rank %d of %d, and on its node %d of %d", j.Launcher, j.Rank, j.Size, j.LocalRank, j.LocalSize)
	}
	if e.err != nil {
		return j, fmt.Errorf("%w; correct that, or give the number of tasks with --tasks", e.err)
	}
	return j, nil
}

// environment remembers the first variable that is wrong.
type environment struct {
	getenv func(string) string
	err    error
}

// mostTasks bounds all numbers of a launcher.
const mostTasks = 1 << 20

// number is the value of a variable, or 0 if it is not set.
func (e *environment) number(name string, least int) int {
	text := e.getenv(name)
	if text == "" {
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > mostTasks {
		e.err = cmp.Or(e.err, fmt.Errorf("the variable %s is %.40q, not a whole number from %d", name, text, least))
		return least
	}
	return n
}

// id names a job by some variables.
func (e *environment) id(launcher string, names ...string) string {
	sum := sha256.New()
	for _, name := range names {
		fmt.Fprintf(sum, "%q", e.getenv(name))
	}
	return fmt.Sprintf("%s-%d-%.6x", strings.ToLower(launcher), os.Getuid(), sum.Sum(nil))
}

func (e *environment) torchrun(j *Job) {
	j.Launcher, j.Requeues = Torchrun, true
	j.ID = e.id(Torchrun, "TORCHELASTIC_RUN_ID", "MASTER_ADDR", "MASTER_PORT")
	j.Size, j.Rank, j.LocalRank = e.number("WORLD_SIZE", 1), e.number("RANK", 0), e.number("LOCAL_RANK", 0)
	j.LocalSize = cmp.Or(e.number("LOCAL_WORLD_SIZE", 1), j.LocalRank+1)
	j.OneNode = j.LocalSize == j.Size
	if n := e.number("SLURM_CPUS_PER_TASK", 1); n > 0 { // they are those of torchrun
		j.CPUs = max(1, n/j.LocalSize)
	}
}

func (e *environment) srun(j *Job) {
	j.Launcher, j.Unique = Slurm, true
	j.ID = e.id(Slurm, "SLURM_CLUSTER_NAME", "SLURM_JOB_ID", "SLURM_STEP_ID", "SLURM_RESTART_COUNT", "SLURM_SRUN_COMM_PORT")
	j.Size, j.Rank, j.LocalRank = e.number("SLURM_STEP_NUM_TASKS", 1), e.number("SLURM_PROCID", 0), e.number("SLURM_LOCALID", 0)
	j.LocalSize = cmp.Or(tasksOnNode(e.getenv("SLURM_STEP_TASKS_PER_NODE"), e.number("SLURM_NODEID", 0)), j.LocalRank+1)
	j.OneNode = e.getenv("SLURM_STEP_NUM_NODES") == "1"
	j.CPUs = e.number("SLURM_CPUS_PER_TASK", 1)
	if n := e.number("SLURM_CPUS_ON_NODE", 1); j.CPUs == 0 && n > 0 {
		j.CPUs = max(1, n/j.LocalSize)
	}
	gpus := e.getenv("SLURM_GPUS_PER_TASK") // may name their type, as in a100:2
	if n, err := strconv.Atoi(gpus[strings.LastIndexByte(gpus, ':')+1:]); err == nil && n > 0 && n <= mostTasks {
		j.GPUs = n
	}
}

// tasksOnNode reads a list such as "2(x3),1": two tasks on each of three nodes, and one on the fourth. It is 0 if that does not say.
func tasksOnNode(list string, node int) int {
	for item := range strings.SplitSeq(list, ",") {
		count, repeat, repeated := strings.Cut(strings.TrimSuffix(item, ")"), "(x")
		if !repeated {
			repeat = "1"
		}
		tasks, err := strconv.Atoi(count)
		nodes, invalid := strconv.Atoi(repeat)
		if err != nil || invalid != nil || tasks < 1 || tasks > mostTasks || nodes < 1 {
			return 0
		}
		if node < nodes {
			return tasks
		}
		node -= nodes
	}
	return 0
}

// Cores is the share of this task of the cores on which its process may run.
func (j Job) Cores(usable int) int {
	if j.CPUs > 0 {
		return min(j.CPUs, usable)
	}
	return max(1, usable/j.LocalSize)
}

// Devices is the share of this task of the GPUs that its process sees.
func (j Job) Devices(visible int) int {
	return max(1, min(visible, cmp.Or(j.GPUs, visible/j.LocalSize)))
}
