package rendezvous

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// The launchers that metrix recognises.
const (
	Slurm    = "Slurm"
	Torchrun = "torchrun"
	MPI      = "mpirun"
	Kubeflow = "Kubeflow"
	Pods     = "Kubernetes" // the pods of metrix job
)

// Job is what a launcher tells one of its tasks. A task is one process of the command, and a node is a machine.
type Job struct {
	Launcher string // empty for commands that a user starts one by one
	ID       string // the same in all tasks, and usable as a file name
	Unique   bool   // no earlier job had this ID

	Size, Rank           int  // number of tasks, and this task's rank; Rank is -1 if the launcher does not say
	LocalSize, LocalRank int  // the same among the tasks of this node
	OneNode              bool // all tasks are on this node
	CPUs, GPUs           int  // CPUs and GPUs of this task; 0 if the launcher does not say
	NodeGPUs             int  // GPUs of all tasks of this node; 0 if the launcher does not say
	Terminal             bool // this is task 0 of srun --pty; see InShell

	// Beside is set if a launcher has started this task, but --tasks has replaced the launcher's job. It names that launcher, with
	// whose other tasks this one still shares its node.
	Beside string

	Queued   bool // the tasks are pods, of which some may stay pending for long
	Elastic  bool // the first task begins, and any number of others come and go; Size is 1
	Least    int  // pods that an Elastic job asks for; 0 if it does not say
	Follows  bool // this is a pod whose rank or index is above 0, so it begins no run while it sees no other pod
	Requeues bool // the same command may be started again, and should then continue its run
	Idle     int  // nodes of the allocation without a task, because a batch script does not use srun
}

// InPod is the job of a pod that metrix job has made. Its ID is always the same, so that the pods of a Job that was made again take over
// from those that are still ending.
func InPod() Job {
	return Job{Launcher: Pods, ID: fmt.Sprintf("pods-%d", os.Getuid()), Size: 1, Rank: -1, LocalSize: 1, Elastic: true, Requeues: true}
}

// Detect reads the job from the variables of Kubeflow, torchrun, mpirun or Slurm. tasks is the value of --tasks. If it is neither 0
// nor the launcher's number of tasks, the job consists of that many commands that are started by other means.
func Detect(getenv func(string) string, tasks int) (Job, error) {
	e := &environment{getenv: getenv}
	inSlurmJob := getenv("SLURM_JOB_ID") != ""
	j := Job{Size: 1, Rank: -1, LocalSize: 1, Requeues: inSlurmJob}
	srunTasks := getenv("SLURM_STEP_NUM_TASKS")
	worldSize := getenv("WORLD_SIZE")
	// RANK and WORLD_SIZE are torchrun's variables, but a container's hooks may copy srun's values to them. So they mean torchrun only
	// if the size differs from srun's number of tasks, or if torchrun's own run id is set.
	underTorchrun := getenv("RANK") != "" && worldSize != "" && (worldSize != srunTasks || getenv("TORCHELASTIC_RUN_ID") != "")
	// srun may have started torchrun or mpirun, so they are tested before it.
	switch {
	// A Kubeflow pod with a node rank may have RANK and WORLD_SIZE without torchrun, so it is tested first. A pod without a node rank
	// is the last case. kubeflow (pods.go) makes each pod one task with all its GPUs.
	case srunTasks == "" && e.isKubeflowPod() && getenv("PET_NODE_RANK") != "":
		e.kubeflow(&j)
	case underTorchrun:
		e.torchrun(&j)
	case e.number("OMPI_COMM_WORLD_SIZE", 1) > 1: // Open MPI; the argument 1 is the least valid value, and not a default
		e.mpirun(&j, "OMPI_COMM_WORLD_SIZE", "OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_LOCAL_SIZE", "OMPI_COMM_WORLD_LOCAL_RANK")
	case getenv("MPI_LOCALNRANKS") != "" && e.number("PMI_SIZE", 1) > 1: // MPICH and Intel MPI
		e.mpirun(&j, "PMI_SIZE", "PMI_RANK", "MPI_LOCALNRANKS", "MPI_LOCALRANKID")
	case srunTasks != "":
		e.srun(&j)
	case inSlurmJob: // A batch script has started the command without srun, on one of the allocation's nodes.
		j.Idle = max(0, e.number("SLURM_JOB_NUM_NODES", 1)-1)
	case e.isKubeflowPod():
		e.kubeflow(&j)
	}
	if e.err == nil && (j.Rank >= j.Size || j.LocalRank >= j.LocalSize) {
		e.err = fmt.Errorf("the variables of %s give this task the rank %d of %d, and on its node %d of %d", j.Launcher, j.Rank, j.Size, j.LocalRank, j.LocalSize)
	}
	// --tasks replaces the launcher's job, unless that is valid and has just this fixed number of tasks.
	if tasks != 0 && (tasks != j.Size || j.Elastic || e.err != nil) {
		return e.startedSeparately(j, tasks), nil
	}
	if e.err != nil {
		return j, fmt.Errorf("%w; correct that, or give the number of tasks with --tasks", e.err)
	}
	return j, nil
}

// InCluster reports whether a launcher or a scheduler has started the task. A batch script without srun has no Launcher, but
// Requeues is set for it.
func (j Job) InCluster() bool { return j.Launcher != "" || j.Requeues }

// Alone is the job of a task that trains by itself, and has the node to itself.
func (j Job) Alone() Job {
	return Job{ID: fmt.Sprintf("tasks-%d", os.Getuid()), Size: 1, Rank: -1, LocalSize: 1, CPUs: j.CPUs, Requeues: j.Requeues}
}

// startedSeparately returns a job of the given number of separately started commands, which are not the tasks of the launcher's job.
// Each command keeps the share of its node that it has in the launcher's job.
func (e *environment) startedSeparately(launched Job, tasks int) Job {
	j := launched.Alone()
	j.Size = tasks
	j.Requeues = j.Requeues || tasks > 1
	j.Queued = tasks > 1 && InKubernetes(e.getenv)
	j.Follows = j.Queued && e.podNumber(launched) > 0         // podNumber is the pod's rank, or its index in an Indexed Job.
	sharesNode := launched.LocalSize > 1 || launched.GPUs > 0 // The launcher has given this task only a part of its node.
	if e.err != nil || !sharesNode {                          // Invalid variables say nothing about the node.
		return j
	}
	if launched.Terminal && InShell() { // A command typed into the shell of srun --pty has the whole node.
		return j
	}
	j.Beside = launched.Launcher
	j.LocalSize, j.LocalRank = launched.LocalSize, launched.LocalRank
	j.GPUs, j.NodeGPUs = launched.GPUs, launched.NodeGPUs
	return j
}

// environment reads a launcher's variables, and remembers the first one that is invalid.
type environment struct {
	getenv func(string) string
	err    error
}

// mostTasks bounds all numbers of a launcher.
const mostTasks = 1 << 20

// number returns the value of a variable, or 0 if it is not set. A value that is no whole number from least to mostTasks is
// recorded in e.err, and counts as least.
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

// id derives a job's id from a hash of the named variables.
func (e *environment) id(launcher string, names ...string) string {
	sum := sha256.New()
	for _, name := range names {
		fmt.Fprintf(sum, "%q", e.getenv(name))
	}
	return fmt.Sprintf("%s-%d-%.6x", strings.ToLower(launcher), os.Getuid(), sum.Sum(nil))
}

// readRanks reads a task's ranks and the job's sizes from the named variables. If the number of tasks on the node is missing, each
// task has one GPU, as is the custom, and the node is taken to have just enough tasks for this task's local rank.
func (e *environment) readRanks(j *Job, sizeVar, rankVar, localSizeVar, localRankVar string) {
	j.Size, j.Rank = e.number(sizeVar, 1), e.number(rankVar, 0)
	j.LocalSize, j.LocalRank = e.number(localSizeVar, 1), e.number(localRankVar, 0)
	if j.LocalSize == 0 && j.Size > 1 && e.getenv(localRankVar) != "" {
		j.GPUs = 1
	}
	j.LocalSize = cmp.Or(j.LocalSize, j.LocalRank+1)
	j.OneNode = j.LocalSize == j.Size
	j.Requeues = true
}

// mpirun fills j from the variables of mpirun, whose names depend on the implementation of MPI.
func (e *environment) mpirun(j *Job, sizeVar, rankVar, localSizeVar, localRankVar string) {
	j.Launcher, j.ID = MPI, e.id(MPI, "SLURM_JOB_ID", "PMIX_NAMESPACE")
	e.readRanks(j, sizeVar, rankVar, localSizeVar, localRankVar)
}

// torchrun fills j from the variables of torchrun.
func (e *environment) torchrun(j *Job) {
	j.Launcher, j.ID = Torchrun, e.id(Torchrun, "TORCHELASTIC_RUN_ID", "MASTER_PORT") // nodes may spell MASTER_ADDR differently
	e.readRanks(j, "WORLD_SIZE", "RANK", "LOCAL_WORLD_SIZE", "LOCAL_RANK")
	if n := e.number("SLURM_CPUS_PER_TASK", 1); n > 0 { // Slurm gave these CPUs to torchrun as a whole
		j.CPUs = max(1, n/j.LocalSize)
	}
}

// srun fills j from the variables of a step, which is Slurm's word for the tasks of one call of srun.
func (e *environment) srun(j *Job) {
	j.Launcher, j.Unique = Slurm, true
	// These variables are equal in all components of a heterogeneous step.
	j.ID = e.id(Slurm, "SLURM_CLUSTER_NAME", "SLURM_JOB_ID", "SLURM_STEP_ID", "SLURM_RESTART_COUNT")
	j.Size, j.Rank, j.LocalRank = e.number("SLURM_STEP_NUM_TASKS", 1), e.number("SLURM_PROCID", 0), e.number("SLURM_LOCALID", 0)
	j.LocalSize = cmp.Or(tasksOnNode(e.getenv("SLURM_STEP_TASKS_PER_NODE"), e.number("SLURM_NODEID", 0)), j.LocalRank+1)
	j.OneNode = e.getenv("SLURM_STEP_NUM_NODES") == "1"
	j.CPUs = e.number("SLURM_CPUS_PER_TASK", 1)
	// Without a number of CPUs per task, the tasks share those of the node equally.
	if n := e.number("SLURM_CPUS_ON_NODE", 1); j.CPUs == 0 && n > 0 {
		j.CPUs = max(1, n/j.LocalSize)
	}
	j.Terminal = j.Rank == 0 && e.getenv("SLURM_PTY_PORT") != ""
	j.NodeGPUs, _ = strconv.Atoi(e.getenv("SLURM_GPUS_ON_NODE"))
	// Slurm 23.11 and later list a task's resources. If that list has no GPUs, the older variable is brought into the same form.
	resources := e.getenv("SLURM_TRES_PER_TASK")
	if !gpusPerTask.MatchString(resources) {
		resources = "gpu:" + e.getenv("SLURM_GPUS_PER_TASK")
	}
	const mostTypes = 8 // The list has an entry for each type of GPU.
	for _, m := range gpusPerTask.FindAllStringSubmatch(resources, mostTypes) {
		n, _ := strconv.Atoi(m[1])
		j.GPUs += n
	}
}

// gpusPerTask matches the GPUs in a list of resources, with or without their type: gres/gpu=2, gres/gpu:a100=2, gres:gpu:2.
var gpusPerTask = regexp.MustCompile(`\bgpu(?::[^,:=]+)?[:=](\d{1,4})\b`)

// InShell reports whether a task with Job.Terminal set was typed into the shell of srun --pty, whose other tasks have ended. Such a
// command has a terminal, and is not the process that srun has started (SLURM_TASK_PID). The variables alone do not tell, since a second
// srun from that shell passes them on. Its tasks have no terminal, however.
func InShell() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil && os.Getenv("SLURM_TASK_PID") != strconv.Itoa(os.Getpid())
}

// tasksOnNode returns the number of tasks on a node from a list such as "2(x3),1": two tasks on each of three nodes, and one on the
// fourth. It returns 0 if the list is invalid or lacks the node.
func tasksOnNode(list string, node int) int {
	for item := range strings.SplitSeq(list, ",") {
		count, repeat, repeated := strings.Cut(strings.TrimSuffix(item, ")"), "(x")
		if !repeated {
			repeat = "1"
		}
		tasks, tasksErr := strconv.Atoi(count)
		nodes, nodesErr := strconv.Atoi(repeat)
		if tasksErr != nil || nodesErr != nil || tasks < 1 || tasks > mostTasks || nodes < 1 {
			return 0
		}
		if node < nodes {
			return tasks
		}
		node -= nodes
	}
	return 0
}
