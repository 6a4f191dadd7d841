package scoring

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// This file computes the scores of an evaluation with their standard errors.

// NewEvaluation summarises the results of queries, one for each. The first knownCount queries are of classes that were trained on. If
// there are both kinds, Known and New have the metrics of each. recallKs lists the values K of Recall@K.
func NewEvaluation(step run.Step, results []retrieval.Result, queries retrieval.Rows, knownCount int, recallKs []int) *Evaluation {
	e := &Evaluation{Step: step, Metrics: summarize(results, queries, 0, recallKs)}
	if knownCount > 0 && knownCount < len(results) {
		e.Known = new(summarize(results[:knownCount], queries, 0, recallKs))
		e.New = new(summarize(results[knownCount:], queries, knownCount, recallKs))
	}
	return e
}

// summarize is retrieval.Summarize plus the figures that need the queries' classes and groups, such as standard errors.
// results[0] belongs to the row firstRow of queries.
func summarize(results []retrieval.Result, queries retrieval.Rows, firstRow int, recallKs []int) retrieval.Metrics {
	m := retrieval.Summarize(results, recallKs)
	var hits, precisions []Observation
	for i, r := range results {
		if r.Valid { // The gallery has a match for the query.
			o := Observe(queries, firstRow+i)
			// FirstHit is the rank of the query's first match, from 1, and AP its average precision at R.
			hits = append(hits, o.Is(r.FirstHit == 1))
			precisions = append(precisions, Observation{o.Class, o.Group, float64(r.AP)})
		}
	}
	m.RecallError = NewRate(hits).StandardError // the standard error of Recall@1
	m.MAPAtRError = standardError(precisions)
	classes := clusters(hits, byClass)
	for _, c := range classes {
		// LargestClass is the largest class's share of the queries, and MacroRecall the mean over the classes of their Recall@1.
		m.LargestClass = max(m.LargestClass, c.observationCount/float64(len(hits)))
		m.MacroRecall += c.sum / c.observationCount / float64(len(classes))
	}
	m.Classes = len(classes)
	return m
}

// Observation is a score of one query. Observations of one class, or of one group of related images, are not independent.
type Observation struct {
	Class int32
	Group int64
	Value float64
}

// Observe returns the observation of a row, without a value. Its group is the row's group of related images, or else its ID, which
// related images can share too. Without either, each row is a group of its own.
func Observe(queries retrieval.Rows, i int) Observation {
	o := Observation{Class: queries.Labels[i], Group: int64(i)}
	switch {
	case queries.Groups != nil:
		o.Group = queries.Groups[i]
	case queries.IDs != nil:
		o.Group = queries.IDs[i]
	}
	return o
}

// Is returns the observation with the value 1 if yes is true, and otherwise 0.
func (o Observation) Is(yes bool) Observation {
	o.Value = 0
	if yes {
		o.Value = 1
	}
	return o
}

// Rate is how often something happened among some queries.
type Rate struct {
	Count         int     `json:"count"`          // the queries in which it happened
	Of            int     `json:"of"`             // all queries
	Classes       int     `json:"classes"`        // the classes among all queries
	StandardError float64 `json:"standard_error"` // standard error of Count / Of
}

// NewRate counts observations that are 1 or 0. The standard error is at least the binomial one with a hit and a miss added, so that a
// rate of 0 or 1 does not look certain.
func NewRate(all []Observation) Rate {
	if len(all) == 0 {
		return Rate{}
	}
	r := Rate{Of: len(all)}
	for _, c := range clusters(all, byClass) {
		r.Count += int(c.sum)
		r.Classes++
	}
	smoothedRate := float64(r.Count+1) / float64(r.Of+2)
	r.StandardError = max(math.Sqrt(smoothedRate*(1-smoothedRate)/float64(r.Of)), standardError(all))
	return r
}

// Share is Count / Of, or 0 without queries.
func (r Rate) Share() float64 { return float64(r.Count) / float64(max(r.Of, 1)) }

func (r Rate) String() string {
	return fmt.Sprintf("%d of %d (%.1f %%, SE %.1f)", r.Count, r.Of, 100*r.Share(), 100*r.StandardError)
}

// standardError returns the standard error of the observations' mean. It is the largest of three cluster-robust estimates, with
// queries, groups and classes as the independent units. Such an estimate allows for observations of one unit being correlated.
func standardError(all []Observation) (largest float64) {
	for _, unit := range []unitOf{byQuery, byGroup, byClass} {
		largest = max(largest, clusteredError(all, unit))
	}
	return largest
}

// clusteredError is the cluster-robust standard error of the mean of n observations in g units: sqrt(g/(g-1) * sum of r²) / n, where
// r is the sum of a unit's deviations from the mean. It is 0 for fewer than two units.
func clusteredError(all []Observation, unit unitOf) float64 {
	units := clusters(all, unit)
	n, g := float64(len(all)), float64(len(units))
	if g < 2 {
		return 0
	}
	var total, squares float64
	for _, o := range all {
		total += o.Value
	}
	for _, c := range units {
		residual := c.sum - c.observationCount*total/n
		squares += float64(residual * residual) // The conversion forbids a fused multiply-add, which would round differently.
	}
	return math.Sqrt(squares*g/(g-1)) / n
}

// unitOf identifies the independent unit to which the observation at an index belongs.
type unitOf func(index int, o Observation) int64

func byQuery(index int, _ Observation) int64 { return int64(index) }
func byGroup(_ int, o Observation) int64     { return o.Group }
func byClass(_ int, o Observation) int64     { return int64(o.Class) }

// cluster has the number of a unit's observations, and the sum of their values.
type cluster struct{ observationCount, sum float64 }

// clusters counts and sums the observations of each unit. The units are in the order of their first observations.
func clusters(all []Observation, unit unitOf) (units []cluster) {
	indices := map[int64]int{}
	for i, o := range all {
		key := unit(i, o)
		at, ok := indices[key]
		if !ok {
			at = len(units)
			indices[key] = at
			units = append(units, cluster{})
		}
		units[at].observationCount++
		units[at].sum += o.Value
	}
	return units
}
