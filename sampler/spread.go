package sampler

import (
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

// spread redistributes the labelled rows of a step among the shards. picks is ordered by class, and the result by shard.
//
// The rows are dealt in rounds. A round gives every shard one row, in an order that is drawn for the round, so the shards get equally
// many rows. If a round begins within a class, the shards that have the fewest of its images come first. The counts of a class in two
// shards therefore differ by at most 1.
func (s *Sampler) spread(step run.Step, picks []pick) []pick {
	shards := s.cfg.Shards
	rounds := len(picks) / shards
	dealt := make([]pick, len(picks))
	var order []int
	for round := range rounds {
		first := round * shards
		// Whole rounds of a class favour no shard. So only its leftover rows count, which were the last of the previous round.
		leftover := first % s.cfg.Images % shards
		ahead := make([]int, shards) // 1 for the shards that have got one of them
		for _, shard := range order[len(order)-leftover:] {
			ahead[shard] = 1
		}
		order = random.Of(s.cfg.Seed, random.Spread, uint64(step), uint64(round)).Perm(shards)
		slices.SortStableFunc(order, func(a, b int) int { return ahead[a] - ahead[b] })
		for i, shard := range order {
			dealt[shard*rounds+round] = picks[first+i]
		}
	}
	return dealt
}
