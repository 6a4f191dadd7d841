package rendezvous

import (
	"cmp"
	"strings"

	"github.com/metrixml/metrix/internal/storage/parts"
)

// Task says which task this process is, among those that may share work in parts. Beyond the launchers of Detect, it knows Slurm arrays,
// Indexed Jobs and elastic pods with ranks, whose tasks need not run at the same time. A rank only decides which parts a task takes first,
// so a task whose variables make no sense works alone. A part is a piece of a command's work that any task can do (package parts).
func Task(getenv func(string) string) parts.Task {
	j, err := Detect(getenv, 0)
	if err != nil || j.Terminal && InShell() {
		return parts.Task{}
	}
	t := parts.Task{Rank: max(0, j.Rank), Count: j.Size}
	e := &environment{getenv: getenv}
	switch {
	// Each element of a Slurm array adds the tasks of one job.
	case getenv("SLURM_ARRAY_TASK_ID") != "":
		index := e.number("SLURM_ARRAY_TASK_ID", 0) - e.number("SLURM_ARRAY_TASK_MIN", 0)
		t.Rank += t.Count * (index / max(1, e.number("SLURM_ARRAY_TASK_STEP", 1)))
		t.Count = cmp.Or(t.Count*e.number("SLURM_ARRAY_TASK_COUNT", 1), parts.Unknown)
	// A PyTorchJob with a range of nodes has no fixed number of pods.
	case j.Elastic && strings.Contains(getenv("PET_NNODES"), ":"):
		_, most := e.nodeRange()
		numbered := getenv("PET_NODE_RANK")+getenv("JOB_COMPLETION_INDEX") != ""
		if numbered && most != 1 && getenv("WORLD_SIZE") != "1" {
			t = parts.Task{Rank: e.podNumber(j), Count: parts.Unknown}
		}
	// A pod of an Indexed Job has its index as its rank.
	case (j.Launcher == "" || j.Elastic) && getenv("JOB_COMPLETION_INDEX") != "":
		t.Rank = e.number("JOB_COMPLETION_INDEX", 0)
		t.Count = cmp.Or(e.number("PET_NNODES", 1), parts.Unknown) // Kubeflow Trainer sets it
	}
	if e.err != nil || t.Rank < 0 {
		return parts.Task{}
	}
	return t
}
