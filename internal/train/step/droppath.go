package step

import "github.com/metrixml/metrix/internal/numeric/random"

// keepShard is engine.Forward.Keep of own shard i.
func (s *step) keepShard(i int) []float32 {
	return s.keepFactors(s.place.lo+i*s.place.shardRows, s.place.shardRows)
}

// keepFactors draws the factors of stochastic depth for n rows from first on. They do not depend on which worker computes the rows, or how
// often. A row skips branch b with probability p_b. Otherwise the branch is multiplied by 1/(1-p_b), which keeps its mean.
// Mixed rows are numbered after the rows of the batch.
func (s *step) keepFactors(first, n int) []float32 {
	drops := s.cfg.Network.Drops
	out := make([]float32, len(drops)*n) // [branches, n]
	for i := 0; i < n && len(drops) > 0; i++ {
		r := random.Of(s.cfg.Seed, random.DropPath, uint64(s.batch.Step), uint64(first+i))
		for b, p := range drops {
			if r.Float64() >= p {
				out[b*n+i] = float32(1 / (1 - p))
			}
		}
	}
	return out
}
