package sampler

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/run"
)

// Assign gives each worker a contiguous range of the shards, so that the last worker finishes as early as possible.
// weights[i] is the speed of worker i, in any unit. Every worker gets one shard, and each further shard goes to the worker that would
// finish it first; ties go to the lower index. There must be 1 to shards workers, with positive finite weights.
func Assign(shards int, weights []float64) ([]run.Shards, error) {
	if err := checkAssign(shards, weights); err != nil {
		return nil, err
	}
	sum := 0.0
	for _, w := range weights {
		sum += w
	}
	out, left := make([]run.Shards, len(weights)), shards
	for i, w := range weights { // no worker ends with less than this share, which saves most rounds below
		out[i].Count = max(1, int(float64(shards-len(weights))*(w/sum)))
		left -= out[i].Count
	}
	finishWithOneMore := func(i int) float64 { return float64(out[i].Count+1) / weights[i] }
	for range left {
		soonest := 0
		for i := range out {
			if finishWithOneMore(i) < finishWithOneMore(soonest) {
				soonest = i
			}
		}
		out[soonest].Count++
	}
	for i := range out[1:] {
		out[i+1].First = out[i].First + run.Shard(out[i].Count)
	}
	return out, nil
}

func checkAssign(shards int, weights []float64) error {
	switch workers := len(weights); {
	case shards < 1:
		return fmt.Errorf("sampler: %d shards cannot be assigned: a run has at least 1", shards)
	case workers == 0:
		return fmt.Errorf("sampler: %d shards cannot be assigned to no workers: wait for one to join", shards)
	case workers > shards:
		return fmt.Errorf("sampler: %d workers are too many for %d shards: every worker needs one, "+
			"so start at most %d workers or raise the shards of the recipe", workers, shards, shards)
	}
	for i, w := range weights {
		if !(w > 0) || math.IsInf(w, 1) {
			return fmt.Errorf("sampler: the weight of worker %d is %v: it must be a positive finite number", i, w)
		}
	}
	return nil
}
