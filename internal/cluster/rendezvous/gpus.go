package rendezvous

import "cmp"

// A Job is what a launcher tells one of its tasks. GPUs is the number of GPUs of this task, and NodeGPUs that of all tasks of its node;
// each is 0 if the launcher does not say. LocalSize is the number of the node's tasks, and LocalRank is this task's index among them.
// Beside is not empty if the task belongs to another job than the launcher's, but still shares its node with the launcher's other tasks.
// In all methods, visible is the number of GPUs that the task's process sees.

// Devices returns this task's share of the visible GPUs, which is at least 1.
func (j Job) Devices(visible int) int {
	// If the launcher does not say how many GPUs the task has, the node's GPUs are divided evenly among its tasks.
	evenShare := max(visible, j.NodeGPUs) / j.LocalSize
	return max(1, min(visible, cmp.Or(j.GPUs, evenShare)))
}

// Keeping returns the job with the task's share widened to the wanted number of GPUs, as far as they are visible. It does so only for a
// task that trains a run of its own beside the launcher's other tasks, and only if the visible GPUs may already belong to this task alone:
// they are too few to divide among the node's tasks, or CUDA_VISIBLE_DEVICES has chosen them. If other tasks see the same GPUs after
// all, each GPU has as many workers as it would have within the shares.
func (j Job) Keeping(getenv func(string) string, visible, wanted int) Job {
	mayBeOwn := visible < j.LocalSize || getenv("CUDA_VISIBLE_DEVICES") != ""
	seesWholeNode := visible == j.NodeGPUs
	if j.Beside != "" && mayBeOwn && !seesWholeNode && wanted > j.Devices(visible) {
		j.GPUs = min(visible, wanted)
	}
	return j
}

// Found returns what this task adds to the job's count of GPUs. A task counts the GPUs that belong to it alone, and the first task
// of a node counts the GPUs that the node's tasks share.
func (j Job) Found(visible int) int {
	switch {
	case visible <= j.GPUs: // The task sees only its own GPUs.
		return visible
	case j.Beside != "": // The GPUs are shared with tasks of other jobs, so only this task's share counts.
		return min(visible, j.Devices(visible))
	case j.LocalRank == 0: // The GPUs are shared within the job, and are counted once for the node.
		return max(visible, j.NodeGPUs)
	}
	return 0
}

// FirstGPUs returns the index of the first GPU of each worker of this task; perWorker is the number of GPUs of a worker. The GPUs lie in the
// task's share, unless the user has asked for more workers or devices than the share has. The result is nil if the task has no GPUs,
// or has the node to itself. If 2 tasks see the same 8 GPUs and have 2 workers with 2 GPUs each, the first task gets [0 2], and the
// second [4 6]. The result has more entries than workers if the share has room for more.
func (j Job) FirstGPUs(visible, workers, perWorker int) (first []int) {
	hasNodeToItself := j.LocalSize == 1 && j.Beside == ""
	if visible == 0 || hasNodeToItself {
		return nil
	}
	taskGPUs := max(j.Devices(visible), workers*perWorker)
	for i := range taskGPUs / perWorker {
		first = append(first, (j.LocalRank*taskGPUs+i*perWorker)%visible)
	}
	return first
}
