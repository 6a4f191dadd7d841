package rendezvous

import (
	"cmp"
	"strconv"
	"strings"
)

// InKubernetes reports whether the process runs in a pod.
func InKubernetes(getenv func(string) string) bool { return getenv("KUBERNETES_SERVICE_HOST") != "" }

// isKubeflowPod reports whether the process has the settings that Kubeflow means for torchrun, but was started without it.
func (e *environment) isKubeflowPod() bool {
	underTorchrun := e.getenv("TORCHELASTIC_RUN_ID") != "" || e.getenv("LOCAL_RANK") != ""
	return e.getenv("PET_NNODES") != "" && !underTorchrun
}

// kubeflow fills in the job of a Kubeflow pod. Each pod is one task with all its GPUs, so the size is the number of nodes, PET_NNODES.
// WORLD_SIZE would not do, since it counts the processes that torchrun would start.
// A PyTorchJob is elastic if it has a range of nodes, or if it has no Master, so that its pods get no rank.
func (e *environment) kubeflow(j *Job) {
	j.Launcher = Kubeflow
	j.Requeues = true
	nodes := e.getenv("PET_NNODES")
	hasRange := strings.Contains(nodes, ":")
	lacksMaster := nodes != "1" && e.getenv("PET_NODE_RANK") == ""
	if hasRange || lacksMaster {
		j.ID = e.id(Kubeflow, "PET_RDZV_ID", "PET_RDZV_ENDPOINT")
		j.Elastic = true
		j.Least, _ = e.nodeRange()
		// A pod that Follows begins no run while it sees no other pod. With a fixed number of pods, all but the first follow.
		j.Follows = !hasRange && j.Least > 1 && e.podNumber(*j) > 0
		return
	}
	j.ID = e.id(Kubeflow, "PET_MASTER_PORT")
	j.Size = e.number("PET_NNODES", 1)
	j.Rank = e.number("PET_NODE_RANK", 0)
	j.OneNode = j.Size == 1
	j.Queued = j.Size > 1 // Some of the pods may stay pending for long.
	j.Follows = j.Rank > 0
}

// nodeRange reads PET_NNODES, such as 2:3 or 2. An end that is no number is 0.
func (e *environment) nodeRange() (least, most int) {
	low, high, _ := strings.Cut(e.getenv("PET_NNODES"), ":")
	least, _ = strconv.Atoi(low)
	most, _ = strconv.Atoi(cmp.Or(high, low))
	return least, most
}

// podNumber is the rank of a pod in a launcher's job, or else its index in an Indexed Job. It is 0 if the pod has neither.
func (e *environment) podNumber(launched Job) int {
	if launched.Rank >= 0 && launched.Size > 1 {
		return launched.Rank
	}
	number, _ := strconv.Atoi(cmp.Or(e.getenv("PET_NODE_RANK"), e.getenv("JOB_COMPLETION_INDEX")))
	return number
}
