package report

import (
	"fmt"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// differenceNote explains the columns of the differences.
const differenceNote = "Δ is the difference from the first row on the same queries, seed by seed; its SE is paired and clustered by class."

// difference compares a row with the first one by a file of per-query scores. Two single runs are a pair; otherwise, runs with the same seed are.
func difference(first, row *Row, file string) *rundir.Difference {
	var pairs [][2]*rundir.Queries
	for _, a := range first.Runs {
		for _, b := range row.Runs {
			if a.Seed != b.Seed && len(first.Runs)+len(row.Runs) > 2 || a.State != Finished || b.State != Finished {
				continue
			}
			pair := [2]*rundir.Queries{a.queries(file), b.queries(file)}
			if pair[0] == nil || pair[1] == nil {
				return nil
			}
			pairs = append(pairs, pair)
		}
	}
	return rundir.Paired(pairs)
}

// queries is nil if the run lacks the file, as those of earlier releases do.
func (r *Run) queries(file string) *rundir.Queries {
	scores := r.Result.Final
	if file == rundir.TestedQueries {
		scores = r.Result.TestScores()
	}
	if scores == nil {
		return nil
	}
	q, _ := rundir.ReadQueries(r.Out, file, scores.Step) // Notes says that there is no difference
	return q
}

// differenceCells are the last columns of a row.
func differenceCells(d *rundir.Difference) []string {
	if d == nil {
		return []string{"–", "–", "–", "–"}
	}
	return []string{fmt.Sprintf("%+.1f", 100*d.RecallAt1), Percent(d.RecallError), fmt.Sprintf("%+.1f", 100*d.MAPAtR), Percent(d.MAPAtRError)}
}
