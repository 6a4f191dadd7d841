package report

import (
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// pairs returns the finished runs of two rows that are compared. Two single runs are a pair; otherwise, runs with the same seed are.
func pairs(base, row *Row) (all [][2]*Run) {
	single := len(base.Runs) == 1 && len(row.Runs) == 1
	for _, a := range base.Runs {
		for _, b := range row.Runs {
			if a.State == Finished && b.State == Finished && (single || a.Seed == b.Seed) {
				all = append(all, [2]*Run{a, b})
			}
		}
	}
	return all
}

// difference returns by how much a row leads a base row, by their per-query scores. It is nil if a run lacks them. scores
// chooses which evaluation of each run is compared.
func difference(base, row *Row, scores view) *scoring.Difference {
	var queries [][2]*scoring.Queries
	for _, pair := range pairs(base, row) {
		a, b := pair[0].queries(scores), pair[1].queries(scores)
		if a == nil || b == nil {
			return nil
		}
		queries = append(queries, [2]*scoring.Queries{a, b})
	}
	return scoring.Paired(queries)
}

// queries returns the per-query scores of a run, or nil if it lacks their file, as the runs of earlier releases do.
func (r *Run) queries(scores view) *scoring.Queries {
	s := scores.of(r)
	if s.last == nil {
		return nil
	}
	q, _ := rundir.ReadQueries(r.Out, s.file, s.last.Step) // A run without the file has no difference.
	return q
}
