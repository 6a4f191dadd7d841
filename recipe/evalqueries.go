package recipe

import "fmt"

// With eval.queries at 0, a test set with more than manyQueries queries is evaluated on autoQueries of them before the last step.
// The standard error of Recall@1 is then at most 0.5 points.
const (
	manyQueries = 1 << 16
	autoQueries = 10_000
	allQueries  = 1<<31 - 1
)

// SampledQueries returns how many of a test set's queries the intermediate evaluations use.
func (e *Eval) SampledQueries(queries int) int {
	if e.Queries == 0 && queries > manyQueries {
		return autoQueries
	}
	if e.Queries == 0 {
		return queries
	}
	return min(e.Queries, queries)
}

// queriesField is the field of eval.queries. It is part of the hash only where a recipe has asked for a sample.
func (e *Eval) queriesField() field {
	f := intField("queries", &e.Queries, 0, allQueries).addedWith("0")
	f.outsideHash = e.Queries == allQueries || e.Queries == 0
	return f
}

// boundField is a field for a bound on a number of images, or 0 for no bound. A sample of fewer than leastBound images would
// have too few classes.
func boundField(key string, v *int) field {
	const leastBound = 100
	f := intField(key, v, 0, allQueries).addedWith("0")
	f.domain = described(fmt.Sprintf("0, or a whole number from %d to %d", leastBound, allQueries), f.schema())
	f.ok = func() bool { return *v == 0 || *v >= leastBound && *v <= allQueries }
	return f
}
