package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
)

// delivered has the scores of the models that some runs of a row deliver: on the test images, if the runs have such scores.
type delivered struct {
	row    *Row
	images string // that they are scored on; empty if there are no scores
	recall scoring.Contender
	mapAtR float64
}

func deliveredBy(row *Row, runs []*Run) delivered {
	d := delivered{row: row, recall: scoring.Contender{Name: row.Name}}
	var recalls, maps []float64
	for _, r := range runs {
		if r.State != Finished {
			continue
		}
		images, e := summary.Delivered(r.Recipe, r.Result, r.Validates)
		if e == nil {
			continue
		}
		d.images = images
		d.recall.StandardError = e.Metrics.StandardError()
		recalls = append(recalls, e.RecallAt1())
		maps = append(maps, e.Metrics.MAPAtR)
	}
	if len(recalls) == 0 {
		return d
	}
	recall := figureOf(recalls)
	d.recall.Score = recall.Mean
	d.mapAtR = figureOf(maps).Mean
	if len(recalls) > 1 { // more seeds do not reduce the error of the queries
		d.recall.StandardError = max(d.recall.StandardError, *recall.Deviation/math.Sqrt(float64(len(recalls))))
	}
	return d
}

// deliveredOnSameImages returns the scores of all rows on the test images, or else on the best kind that any row has.
func deliveredOnSameImages(rows []*Row) (images string, all []delivered) {
	for _, row := range rows {
		all = append(all, deliveredBy(row, row.Runs))
	}
	images = onTest
	for _, kind := range []string{onTraining, onValidation, onTest} {
		if slices.ContainsFunc(all, func(d delivered) bool { return d.images == kind }) {
			images = kind
		}
	}
	for i, d := range all {
		if d.images != images {
			all[i] = delivered{row: d.row}
		}
	}
	return images, all
}

func (r *Run) deliveredQueries() *scoring.Queries {
	_, e := summary.Delivered(r.Recipe, r.Result, r.Validates)
	return rundir.FindQueries(r.Out, e)
}

// compareRows compares the Recall@1 of the models that two rows deliver, over their common seeds if they have any. It is nil unless both
// have scores of one kind of images, and of the same queries and gallery.
func compareRows(base, row *Row) *scoring.Comparison {
	var ofBase, ofRow []*Run
	var queries [][2]*scoring.Queries
	for _, pair := range pairs(base, row) {
		ofBase = append(ofBase, pair[0])
		ofRow = append(ofRow, pair[1])
		queries = append(queries, [2]*scoring.Queries{pair[0].deliveredQueries(), pair[1].deliveredQueries()})
	}
	if queries == nil {
		ofBase, ofRow = base.Runs, row.Runs
	}
	a, b := deliveredBy(base, ofBase), deliveredBy(row, ofRow)
	if a.images == "" || a.images != b.images || !sameSearches(base, row) {
		return nil
	}
	pairedError, _ := scoring.Paired(queries).Errors()
	return scoring.Compare(a.recall, b.recall, pairedError)
}

// sameSearches reports whether the runs that compareRows compares were scored on the same queries in the same gallery.
func sameSearches(base, row *Row) bool {
	if common := pairs(base, row); common != nil {
		return !slices.ContainsFunc(common, func(pair [2]*Run) bool { return searchesDiffer(pair[0], pair[1]) })
	}
	return !slices.ContainsFunc(base.Runs, func(a *Run) bool {
		return slices.ContainsFunc(row.Runs, func(b *Run) bool { return searchesDiffer(a, b) })
	})
}

// searchesDiffer reports whether two runs are known to have other queries or galleries. Without per-query scores, only the number of
// queries tells.
func searchesDiffer(a, b *Run) bool {
	if a.State != Finished || b.State != Finished {
		return false
	}
	if x, y := a.deliveredQueries(), b.deliveredQueries(); x != nil && y != nil {
		return x.Digest != y.Digest || !slices.Equal(x.Class, y.Class)
	}
	_, x := summary.Delivered(a.Recipe, a.Result, a.Validates)
	_, y := summary.Delivered(b.Recipe, b.Result, b.Validates)
	return x != nil && y != nil && x.Metrics.Queries != y.Metrics.Queries
}

// conclude compares the two best rows, and states the result. That of the paper's rows is its claim.
func (t *Table) conclude(m *Memo) {
	_, all := deliveredOnSameImages(t.from)
	all = slices.DeleteFunc(all, func(d delivered) bool { return d.images == "" })
	slices.SortStableFunc(all, func(a, b delivered) int { return cmp.Compare(b.recall.Score, a.recall.Score) })
	if len(all) > 1 {
		t.Comparison = m.compare(all[1].row, all[0].row)
	}
	switch claim := t.claim(); {
	case claim != "":
		t.Result = claim
	case t.Comparison != nil:
		t.Result = t.Comparison.Sentence() + verdictCaveat(all[1].row, all[0].row)
	case len(all) > 1:
		t.Result = fmt.Sprintf("%s and %s cannot be compared, since their queries or galleries differ. Score both on the same images with `metrix eval RUN IMAGES`.",
			all[0].row.Name, all[1].row.Name)
	case len(all) > 0:
		t.Result = fmt.Sprintf("%s has a Recall@1 of %s %%.", all[0].row.Name, Percent(all[0].recall.Score))
	default:
		t.Result = "No run has scores yet."
	}
}
