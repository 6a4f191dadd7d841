package gpushare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/claim"
)

// Count returns the number of GPUs that Known tasks have, and of those that their workers take. The launcher may have given a node more GPUs
// than its tasks see.
func Count(tasks []claim.Holder) (all, used int) {
	seen, taken := map[string]bool{}, map[string]bool{}
	found, given := map[string]int{}, map[string]int{} // by host
	for _, t := range tasks {
		given[t.Host] = max(given[t.Host], t.Cards.OnNode)
		for _, uuid := range t.Cards.UUIDs {
			if !seen[uuid] {
				seen[uuid] = true
				found[t.Host]++
			}
		}
		for _, at := range t.Cards.Takes {
			taken[t.Cards.UUIDs[at]] = true
		}
	}
	for host, n := range found {
		all += max(n, given[host])
	}
	return all, len(taken)
}

// mostNamed bounds the GPUs in a message.
const mostNamed = 4

// Shared says which GPUs of some processes have several workers, counting also the workers of others. It is empty if none has.
func Shared(own []claim.Holder, others ...claim.Holder) string {
	workers := map[string]int{}
	for _, t := range slices.Concat(own, others) {
		if valid(t.Cards) {
			for _, at := range t.Cards.Takes {
				workers[t.Cards.UUIDs[at]]++
			}
		}
	}
	var named []string
	for _, t := range own {
		if !valid(t.Cards) {
			continue
		}
		for _, at := range t.Cards.Takes {
			uuid := t.Cards.UUIDs[at]
			if workers[uuid] > 1 {
				named = append(named, fmt.Sprintf("GPU %d on %s (UUID %s) has %d workers", at, t.Host, uuid, workers[uuid]))
				delete(workers, uuid)
			}
		}
	}
	if len(named) == 0 {
		return ""
	}
	if len(named) > mostNamed {
		named = append(named[:mostNamed], fmt.Sprintf("and %d more GPU(s) have several", len(named)-mostNamed))
	}
	return "workers share GPUs and may run out of memory: " + strings.Join(named, ", ")
}
