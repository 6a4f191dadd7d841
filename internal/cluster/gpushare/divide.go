// Package gpushare divides GPUs among the tasks of one run, and finds GPUs that several workers share. A task is a process that a
// launcher starts. Its claim (claim.Holder) lists the GPUs that it sees and the GPUs that it plans to take. GPUs are identified
// by UUID, since a launcher may number them differently in each task. All functions depend only on the claims that they are given.
package gpushare

import (
	"cmp"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/results/claim"
)

// The GPUs of a task are its claim.Cards. UUIDs lists those that the task sees, and Takes has indices into that list, worker by
// worker. Takes is only a plan until the task is Settled. A task is Flexible if it may change how many GPUs it takes.
// A Joined task gives all its GPUs to one worker. In the claim itself, Workers is the number of the task's workers, and Devices
// the number of GPUs of each. A task's rivals are the tasks that see some of its GPUs, including the task itself.

// Known reports whether the claims of all tasks list their GPUs. A task that cannot read the UUIDs lists none.
func Known(tasks []claim.Holder) bool {
	return len(tasks) > 0 && !slices.ContainsFunc(tasks, func(t claim.Holder) bool { return !valid(t.Cards) })
}

// valid reports whether cards, which were read from a file, can be used.
func valid(c *claim.Cards) bool {
	return c != nil && len(c.Takes) > 0 && indicesFit(c.Takes, c)
}

// indicesFit reports whether all indices in takes refer to GPUs that the task sees.
func indicesFit(takes []int, c *claim.Cards) bool {
	return !slices.ContainsFunc(takes, func(at int) bool { return at < 0 || at >= len(c.UUIDs) })
}

// Divide returns the GPUs that each task takes, as indices into its UUIDs, by the name of its claim. The list is empty for a task
// that keeps its Takes, since it is settled or has no reason to change them. The result is nil unless Known(tasks) is true.
//
// Each worker gets the GPUs with the fewest workers so far, and among these the ones that it would take anyway. Tasks that see few GPUs
// choose first. A task may get more GPUs than it planned only once all tasks have arrived (allArrived), since others could need them.
func Divide(tasks []claim.Holder, allArrived bool) map[string][]int {
	if !Known(tasks) {
		return nil
	}
	tasks = slices.Clone(tasks)
	// Every task computes the division by itself, so the order must not depend on that in which it has read the claims.
	slices.SortFunc(tasks, func(a, b claim.Holder) int {
		return cmp.Or(cmp.Compare(len(a.Cards.UUIDs), len(b.Cards.UUIDs)), cmp.Compare(a.Cards.Rank, b.Cards.Rank), cmp.Compare(a.Name, b.Name))
	})
	// load counts the workers on each GPU, by UUID. It begins with the settled tasks, whose GPUs can no longer change.
	load := map[string]int{}
	for _, t := range tasks {
		if t.Cards.Settled {
			for _, at := range t.Cards.Takes {
				load[t.Cards.UUIDs[at]]++
			}
		}
	}
	division := map[string][]int{}
	for _, t := range tasks {
		division[t.Name] = nil
		if t.Cards.Settled {
			continue
		}
		rivals := slices.DeleteFunc(slices.Clone(tasks), func(other claim.Holder) bool { return commonGPUs(t.Cards, other.Cards) == 0 })
		count := len(t.Cards.Takes)
		if allArrived {
			count = fairCount(t, rivals)
		}
		count = min(count, countBesideRunning(t, rivals, load))
		// A task without another rival, whose number of GPUs stays the same, keeps its plan.
		if len(rivals) > 1 || count != len(t.Cards.Takes) {
			division[t.Name] = chooseGPUs(t, count, load)
		}
	}
	return division
}

// commonGPUs counts the GPUs that both tasks see.
func commonGPUs(a, b *claim.Cards) (n int) {
	for _, uuid := range a.UUIDs {
		if slices.Contains(b.UUIDs, uuid) {
			n++
		}
	}
	return n
}

// mayShareEqually reports whether two tasks see the same GPUs, and may both change how many they take.
func mayShareEqually(a, b *claim.Cards) bool {
	return a.Flexible && b.Flexible && len(a.UUIDs) == len(b.UUIDs) && commonGPUs(a, b) == len(a.UUIDs)
}

// countBesideRunning bounds the number of GPUs for a task whose rivals are already training, as when it is restarted after a kill.
// Only settled rivals count with which the task may share equally. The task gets no more GPUs than the largest of them has, and no
// more than are free. Without such a rival or without a free GPU, there is no bound, and the result is math.MaxInt.
func countBesideRunning(t claim.Holder, rivals []claim.Holder, load map[string]int) int {
	largest, free := 0, 0
	for _, r := range rivals {
		if r.Cards.Settled && mayShareEqually(t.Cards, r.Cards) {
			largest = max(largest, len(r.Cards.Takes))
		}
	}
	for _, uuid := range t.Cards.UUIDs {
		if load[uuid] == 0 {
			free++
		}
	}
	if largest == 0 || free == 0 {
		return math.MaxInt
	}
	return min(largest, free)
}

// fairCount returns the number of GPUs for a task. The task keeps the number that it planned, unless all its rivals see the same
// GPUs, are flexible and have not settled. They then get equal parts. The GPUs that are left over go to the first rivals, one each:
// three tasks that have each planned all of 8 GPUs get 3, 3 and 2. But if each has planned just the equal part, none gets more.
func fairCount(t claim.Holder, rivals []claim.Holder) int {
	plannedCount, visible := len(t.Cards.Takes), len(t.Cards.UUIDs)
	equalCount := max(1, visible/len(rivals))
	allPlanEqual := true
	for _, r := range rivals {
		c := r.Cards
		if c.Settled || !mayShareEqually(t.Cards, c) {
			return plannedCount
		}
		allPlanEqual = allPlanEqual && len(c.Takes) == equalCount
	}
	position := slices.IndexFunc(rivals, func(r claim.Holder) bool { return r.Name == t.Name })
	remainder := visible - equalCount*len(rivals) // negative if there are more rivals than GPUs
	if !allPlanEqual && position < remainder {
		return equalCount + 1
	}
	return equalCount
}

// chooseGPUs returns count GPUs for a task, as indices into its UUIDs, and adds them to load, the number of workers on each GPU.
func chooseGPUs(t claim.Holder, count int, load map[string]int) (takes []int) {
	c := t.Cards
	// Among GPUs of equal load, the first in preferred wins: the planned ones, then the others. A task that takes a single GPU
	// passes over those of the others that another process has filled (Busy). A GPU may be listed twice, which does no harm.
	preferred := slices.Clone(c.Takes)
	for gpu := range c.UUIDs {
		if count > 1 || !slices.Contains(c.Busy, gpu) {
			preferred = append(preferred, gpu)
		}
	}
	// perWorker is the number of GPUs of one worker. These must all differ, so it cannot exceed the number that the task sees.
	perWorker := max(1, t.Devices)
	if c.Joined {
		perWorker = count
	}
	perWorker = min(perWorker, len(c.UUIDs))
	for i := range count {
		// The present worker's GPUs are the last of takes. It must not get one of them twice.
		workerStart := i - i%perWorker
		ofWorker := takes[workerStart:]
		candidates := slices.DeleteFunc(slices.Clone(preferred), func(gpu int) bool { return slices.Contains(ofWorker, gpu) })
		gpu := slices.MinFunc(candidates, func(a, b int) int { return cmp.Compare(load[c.UUIDs[a]], load[c.UUIDs[b]]) })
		takes = append(takes, gpu)
		load[c.UUIDs[gpu]]++
	}
	return takes
}

// Settle records in a task's claim that it takes the GPUs that Divide has returned for it. If takes is empty or invalid, the
// task settles on its plan. A second call changes nothing.
func Settle(t *claim.Holder, takes []int) {
	if !valid(t.Cards) || t.Cards.Settled {
		return
	}
	c := *t.Cards // The cards are copied, since copies of the claim share them.
	t.Cards = &c
	c.Settled = true
	if len(takes) == 0 || !indicesFit(takes, &c) {
		return
	}
	// If the number of GPUs changes, a task that gives them all to one worker (Joined) changes that worker's devices. Any other task
	// then has one worker for each GPU.
	if len(takes) != len(c.Takes) {
		if c.Joined {
			t.Devices = len(takes)
		} else {
			t.Workers = len(takes)
		}
	}
	c.Takes = takes
}
