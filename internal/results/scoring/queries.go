package scoring

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/run"
)

// Queries are the scores of each query of an evaluation. Two runs are compared on them pairwise. Class, Group, Hit and AP have an
// entry for each query. Hit is 1 if the nearest neighbour has the query's class, and otherwise 0. AP is the query's MAP@R.
type Queries struct {
	Format int       `json:"format"`
	Step   run.Step  `json:"step"`
	Digest string    `json:"digest"` // identifies the queries and the gallery
	Class  []int32   `json:"class"`  // a checksum of each query's class name, which is the same in every split
	Group  []int64   `json:"group"`
	Hit    []float32 `json:"recall_at_1"`
	AP     []float32 `json:"map_at_r"`

	// Alias is the Digest that the same images have in the run's evaluations, whose paths may begin at another folder. It may be empty.
	Alias string `json:"alias,omitempty"`
}

// SameSearch reports whether two evaluations have the same queries and gallery.
func (q *Queries) SameSearch(other *Queries) bool {
	// Each side has one or two digests, and one in common is enough.
	digests := []string{q.Digest, cmp.Or(q.Alias, q.Digest)}
	sharesDigest := slices.Contains(digests, other.Digest) || slices.Contains(digests, cmp.Or(other.Alias, other.Digest))
	return sharesDigest && slices.Equal(q.Class, other.Class)
}

// Slice returns the queries from lo up to hi, or nil if they are not there.
func (q *Queries) Slice(lo, hi int) *Queries {
	if q == nil || lo < 0 || lo >= hi || hi > len(q.Class) {
		return nil
	}
	return &Queries{q.Format, q.Step, q.Digest, q.Class[lo:hi], q.Group[lo:hi], q.Hit[lo:hi], q.AP[lo:hi], q.Alias}
}

// AreOf reports whether the per-query scores average to the scores of an evaluation.
func (q *Queries) AreOf(e *Evaluation) bool {
	const rounding = 1e-6
	var recall, precision float64
	n := len(q.Hit)
	for i := range n {
		recall += float64(q.Hit[i]) / float64(n)
		precision += float64(q.AP[i]) / float64(n)
	}
	return n == e.Metrics.Queries && math.Abs(recall-e.RecallAt1()) < rounding && math.Abs(precision-e.Metrics.MAPAtR) < rounding
}

// Difference is by how much some runs lead others, with standard errors.
type Difference struct {
	RecallAt1   float64 `json:"recall_at_1"`
	RecallError float64 `json:"recall_at_1_standard_error"`
	MAPAtR      float64 `json:"map_at_r"`
	MAPAtRError float64 `json:"map_at_r_standard_error"`
	Pairs       int     `json:"pairs_of_runs"`
}

// Errors returns the standard errors for Compare, which are nil if d is.
func (d *Difference) Errors() (recallAt1, mapAtR *float64) {
	if d == nil {
		return nil, nil
	}
	return &d.RecallError, &d.MAPAtRError
}

// Paired subtracts, query by query, the first run of each pair from the second. It returns nil unless there are pairs, and the two runs of
// each were scored on the same queries. As for a score, the standard error allows for queries of one group or class not being
// independent. With several pairs it is at least the standard error of the mean over the pairs.
func Paired(pairs [][2]*Queries) *Difference {
	if len(pairs) == 0 || slices.ContainsFunc(pairs, cannotBePaired) {
		return nil
	}
	d := &Difference{Pairs: len(pairs)}
	d.RecallAt1, d.RecallError = meanDifference(pairs, func(q *Queries) []float32 { return q.Hit })
	d.MAPAtR, d.MAPAtRError = meanDifference(pairs, func(q *Queries) []float32 { return q.AP })
	return d
}

// cannotBePaired reports whether a run of a pair has no scores, or the two differ in their queries, gallery or groups.
func cannotBePaired(pair [2]*Queries) bool {
	base, other := pair[0], pair[1]
	return base == nil || other == nil || !base.SameSearch(other) || !slices.Equal(base.Group, other.Group)
}

// meanDifference is Paired for one score. It returns the mean difference and its standard error.
func meanDifference(pairs [][2]*Queries, score func(*Queries) []float32) (mean, se float64) {
	var differences []Observation
	meanOfPair := make([]float64, len(pairs))
	for k, pair := range pairs {
		base, other := pair[0], pair[1]
		for i, class := range base.Class {
			d := float64(score(other)[i]) - float64(score(base)[i])
			differences = append(differences, Observation{class, base.Group[i], d})
			meanOfPair[k] += d / float64(len(base.Class))
		}
	}
	se = standardError(differences)
	if len(pairs) > 1 {
		se = max(se, stat.StdDev(meanOfPair, nil)/math.Sqrt(float64(len(pairs))))
	}
	return stat.Mean(meanOfPair, nil), se
}
