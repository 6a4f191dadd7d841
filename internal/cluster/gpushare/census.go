package gpushare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/claim"
)

// Count returns how many GPUs the tasks of a job have, and on how many of them a worker computes. Every task must have reported its GPUs,
// which the caller checks with Known. A task's Cards list the UUIDs of the GPUs that it sees, and Takes indexes those that it uses.
//
// A GPU that several tasks see counts once. If the launcher has allocated more GPUs on a host than its tasks see, the allocation counts.
func Count(tasks []claim.Holder) (all, used int) {
	counted := map[string]bool{} // by UUID
	visibleOnHost := map[string]int{}
	allocatedOnHost := map[string]int{}
	for _, task := range tasks {
		allocatedOnHost[task.Host] = max(allocatedOnHost[task.Host], task.Cards.OnNode)
		for _, uuid := range task.Cards.UUIDs {
			if !counted[uuid] {
				counted[uuid] = true
				visibleOnHost[task.Host]++
			}
		}
	}
	for host, visible := range visibleOnHost {
		all += max(visible, allocatedOnHost[host])
	}
	return all, len(workersPerGPU(tasks))
}

// workersPerGPU counts the workers on each GPU that has any, by its UUID. It skips processes that have not reported their GPUs.
func workersPerGPU(processes []claim.Holder) map[string]int {
	workers := map[string]int{}
	for _, process := range processes {
		if !valid(process.Cards) {
			continue
		}
		for _, index := range process.Cards.Takes {
			workers[process.Cards.UUIDs[index]]++
		}
	}
	return workers
}

// mostNamed is the largest number of GPUs that the warning of Shared names.
const mostNamed = 4

// Shared returns a warning that names the GPUs of the processes in own on which several workers compute. The workers of the processes in
// others count too, but their other GPUs are not named. The warning is empty if no GPU is shared.
func Shared(own []claim.Holder, others ...claim.Holder) string {
	workers := workersPerGPU(slices.Concat(own, others))
	var shared []string
	for _, process := range own {
		if !valid(process.Cards) {
			continue
		}
		for _, index := range process.Cards.Takes {
			uuid := process.Cards.UUIDs[index]
			if workers[uuid] > 1 {
				shared = append(shared, fmt.Sprintf("GPU %d on %s (UUID %s) has %d workers", index, process.Host, uuid, workers[uuid]))
				delete(workers, uuid) // Each GPU is named once.
			}
		}
	}
	if len(shared) == 0 {
		return ""
	}
	if len(shared) > mostNamed {
		shared = append(shared[:mostNamed], fmt.Sprintf("and %d more GPU(s) have several", len(shared)-mostNamed))
	}
	return "workers share GPUs and may run out of memory: " + strings.Join(shared, ", ")
}
