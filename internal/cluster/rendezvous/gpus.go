package rendezvous

import "cmp"

// Devices returns this task's share of the GPUs that its process sees.
func (j Job) Devices(visible int) int {
	// If the launcher does not say how many GPUs the task has, the node's GPUs are divided evenly among its tasks.
	evenShare := max(visible, j.NodeGPUs) / j.LocalSize
	return max(1, min(visible, cmp.Or(j.GPUs, evenShare)))
}

// Keeping is for a task that trains a run of its own beside the launcher's other tasks (Job.Beside). It returns the job with the
// task's share widened to the number of GPUs that the run wants, if the visible GPUs may already belong to this task alone: they are
// too few to divide among the node's tasks, or CUDA_VISIBLE_DEVICES has chosen them. If other tasks see the same GPUs after all,
// each GPU has as many workers as it would have within the shares.
func (j Job) Keeping(getenv func(string) string, visible, wanted int) Job {
	mayBeOwn := visible < j.LocalSize || getenv("CUDA_VISIBLE_DEVICES") != ""
	seesNode := visible == j.NodeGPUs
	if j.Beside != "" && mayBeOwn && !seesNode && wanted > j.Devices(visible) {
		j.GPUs = min(visible, wanted)
	}
	return j
}

// Found returns what this task adds to the job's count of GPUs. A task counts the GPUs that belong to it alone, and the first task
// of a node counts the GPUs that the node's tasks share.
func (j Job) Found(visible int) int {
	switch {
	case visible <= j.GPUs:
		return visible
	case j.Beside != "":
		return min(visible, j.Devices(visible))
	case j.LocalRank == 0:
		return max(visible, j.NodeGPUs)
	}
	return 0
}

// FirstGPUs returns the first GPU of each worker of this task, in turn; perWorker is the number of GPUs of a worker. The GPUs lie in the
// task's share, unless the user has asked for more workers or devices than the share has. The result is nil if the task has no GPUs,
// or has the node to itself.
func (j Job) FirstGPUs(visible, workers, perWorker int) (first []int) {
	if visible == 0 || j.LocalSize == 1 && j.Beside == "" {
		return nil
	}
	taskGPUs := max(j.Devices(visible), workers*perWorker)
	for i := range taskGPUs / perWorker {
		first = append(first, (j.LocalRank*taskGPUs+i*perWorker)%visible)
	}
	return first
}
