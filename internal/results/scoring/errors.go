package scoring

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// NewEvaluation summarises the results of queries. The first `known` queries are of classes that were trained on.
func NewEvaluation(step run.Step, results []retrieval.Result, queries retrieval.Rows, known int, recall []int) *Evaluation {
	e := &Evaluation{Step: step, Metrics: summarize(results, queries, 0, recall)}
	if known > 0 && known < len(results) {
		e.Known, e.New = new(summarize(results[:known], queries, 0, recall)), new(summarize(results[known:], queries, known, recall))
	}
	return e
}

// summarize is retrieval.Summarize plus the figures that need the queries' classes and groups, such as standard errors.
// results[0] belongs to the row first of queries.
func summarize(results []retrieval.Result, queries retrieval.Rows, first int, recall []int) retrieval.Metrics {
	m := retrieval.Summarize(results, recall)
	var hits, precisions []Observation
	for i, r := range results {
		if r.Valid {
			o := Observe(queries, first+i)
			// FirstHit is the rank of the query's first match, and AP its average precision at R.
			hits, precisions = append(hits, o.Is(r.FirstHit == 1)), append(precisions, Observation{o.Class, o.Group, float64(r.AP)})
		}
	}
	m.RecallError, m.MAPAtRError = NewRate(hits).StandardError, standardError(precisions)
	classes := clusters(hits, func(o Observation) int64 { return int64(o.Class) })
	for _, c := range classes {
		// LargestClass is the largest class's share of the queries, and MacroRecall the mean over the classes of their Recall@1.
		m.LargestClass, m.MacroRecall = max(m.LargestClass, c.n/float64(len(hits))), m.MacroRecall+c.sum/c.n/float64(len(classes))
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
	Count         int     `json:"count"`
	Of            int     `json:"of"`
	Classes       int     `json:"classes"`
	StandardError float64 `json:"standard_error"` // standard error of Count / Of
}

// NewRate counts observations that are 1 or 0. The standard error is at least the binomial one with a hit and a miss added, so that a
// rate of 0 or 1 does not look certain.
func NewRate(all []Observation) Rate {
	if len(all) == 0 {
		return Rate{}
	}
	r := Rate{Of: len(all)}
	for _, c := range clusters(all, func(o Observation) int64 { return int64(o.Class) }) {
		r.Count, r.Classes = r.Count+int(c.sum), r.Classes+1
	}
	p := float64(r.Count+1) / float64(r.Of+2)
	r.StandardError = max(math.Sqrt(p*(1-p)/float64(r.Of)), standardError(all))
	return r
}

// Share is Count / Of.
func (r Rate) Share() float64 { return float64(r.Count) / float64(max(r.Of, 1)) }

func (r Rate) String() string {
	return fmt.Sprintf("%d of %d (%.1f %%, SE %.1f)", r.Count, r.Of, 100*r.Share(), 100*r.StandardError)
}

// standardError returns the standard error of the observations' mean. It is the largest of three cluster-robust estimates, with
// queries, groups and classes as the independent units.
func standardError(all []Observation) (worst float64) {
	total, query := 0.0, int64(0)
	for _, o := range all {
		total += o.Value
	}
	n := float64(len(all))
	for _, unit := range []func(Observation) int64{
		// The counter makes each query a unit of its own.
		func(Observation) int64 { query++; return query },
		func(o Observation) int64 { return o.Group },
		func(o Observation) int64 { return int64(o.Class) },
	} {
		units, squares := clusters(all, unit), 0.0
		for _, c := range units {
			residual := c.sum - c.n*total/n
			squares += float64(residual * residual)
		}
		if g := float64(len(units)); g > 1 {
			worst = max(worst, math.Sqrt(squares*g/(g-1))/n)
		}
	}
	return worst
}

type cluster struct{ n, sum float64 }

// clusters counts and sums the observations of each unit. The units are in the order of their first observations.
func clusters(all []Observation, unit func(Observation) int64) (found []cluster) {
	indices := map[int64]int{}
	for _, o := range all {
		key := unit(o)
		at, ok := indices[key]
		if !ok {
			at, indices[key], found = len(found), len(found), append(found, cluster{})
		}
		found[at].n++
		found[at].sum += o.Value
	}
	return found
}
