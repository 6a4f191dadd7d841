package retrieval

import (
	"math"
	"slices"
)

// RecallAt is the share of queries with a match among the nearest K.
type RecallAt struct {
	K     int     `json:"k"`
	Value float64 `json:"value"`
}

// Metrics are means over the queries that have a match in the gallery, each in [0, 1].
type Metrics struct {
	Recall         []RecallAt `json:"recall"` // Recall@K, in ascending order of K
	MAPAtR         float64    `json:"map_at_r"`
	MAP            float64    `json:"map,omitempty"` // mean average precision over the whole ranking; 0 without Options.MAP
	RPrecision     float64    `json:"r_precision"`
	ReciprocalRank float64    `json:"mean_reciprocal_rank"`
	Queries        int        `json:"queries"` // queries that are counted in the means
	Skipped        int        `json:"skipped"` // queries without a match in the gallery
	// SampledFrom, if not 0, says that the queries are a random sample, and is the number of queries that it was drawn from.
	SampledFrom int `json:"sampled_from,omitempty"`

	// Summarize leaves the following fields at 0, since they need the classes of the queries. Runs and metrix eval fill them in.

	Classes      int     `json:"classes,omitempty"`                       // number of classes of the queries
	LargestClass float64 `json:"largest_class_share,omitempty"`           // share of the queries in their largest class
	MacroRecall  float64 `json:"recall_at_1_mean_over_classes,omitempty"` // Recall@1, averaged over the classes
	// RecallError and MAPAtRError are standard errors that take classes and groups of related images as the independent units.
	RecallError float64 `json:"recall_at_1_standard_error,omitempty"`
	MAPAtRError float64 `json:"map_at_r_standard_error,omitempty"`
}

// Summarize takes the means of the results of all queries. ks lists the K's of Recall@K in any order.
// The sums run in the order of the results: joined ranges give the same bits as one range.
func Summarize(results []Result, ks []int) Metrics {
	ks = slices.Clone(ks)
	slices.Sort(ks)
	ks = slices.Compact(ks)
	m := Metrics{Recall: make([]RecallAt, len(ks))}
	for _, r := range results {
		if !r.Valid {
			m.Skipped++
			continue
		}
		m.Queries++
		m.MAPAtR += float64(r.AP)
		m.MAP += float64(r.FullAP)
		m.RPrecision += float64(r.RPrecision)
		m.ReciprocalRank += 1 / float64(r.FirstHit)
		for i, k := range ks {
			if int(r.FirstHit) <= k {
				m.Recall[i].Value++
			}
		}
	}
	n := float64(max(m.Queries, 1))
	m.MAPAtR /= n
	m.MAP /= n
	m.RPrecision /= n
	m.ReciprocalRank /= n
	for i, k := range ks {
		m.Recall[i] = RecallAt{K: k, Value: m.Recall[i].Value / n}
	}
	return m
}

// RecallAt returns Recall@k, and false if it was not asked for.
func (m Metrics) RecallAt(k int) (float64, bool) {
	i := slices.IndexFunc(m.Recall, func(r RecallAt) bool { return r.K == k })
	if i < 0 {
		return 0, false
	}
	return m.Recall[i].Value, true
}

// StandardError returns the standard error of Recall@1: RecallError if it is set, or else the binomial estimate, which takes the
// queries as independent.
func (m Metrics) StandardError() float64 {
	if m.RecallError > 0 {
		return m.RecallError
	}
	p, _ := m.RecallAt(1)
	return math.Sqrt(p * (1 - p) / float64(max(m.Queries, 1)))
}

// EncodedWidth is the number of floats that carry one Result between workers.
const EncodedWidth = 4

// Encode writes results as float32 values, EncodedWidth each, for an all-gather of float32 blocks. Decode restores every
// Result exactly, except its FullAP, which is not sent. To stay exact, the rank is sent in two halves of 16 bits.
func Encode(results []Result) []float32 {
	out := make([]float32, 0, EncodedWidth*len(results))
	for _, r := range results {
		out = append(out, float32(r.FirstHit>>16), float32(r.FirstHit&0xffff), r.AP, r.RPrecision)
	}
	return out
}

// Decode reads what Encode wrote.
func Decode(x []float32) []Result {
	out := make([]Result, 0, len(x)/EncodedWidth)
	for v := range slices.Chunk(x, EncodedWidth) {
		rank := int32(v[0])<<16 | int32(v[1])
		out = append(out, Result{FirstHit: rank, AP: v[2], RPrecision: v[3], Valid: rank > 0})
	}
	return out
}
