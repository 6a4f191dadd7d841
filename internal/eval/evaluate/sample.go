package evaluate

import (
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// SampleQueries returns n random indices below queries, in ascending order. They are the same in every evaluation of a run, so that
// its scores can be compared with each other.
func SampleQueries(seed uint64, queries, n int) []int32 {
	sample := make([]int32, n)
	for i, query := range random.Of(seed, random.QuerySample).Perm(queries)[:n] {
		sample[i] = int32(query)
	}
	slices.Sort(sample)
	return sample
}
