package report

import (
	"cmp"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/retrieval"
)

// delivered has the scores of the models that the runs of a row deliver, from before any refit. A run delivers the model that
// other commands take from it. All outputs of a table show these scores. Each figure is a mean and a deviation over the seeds.
type delivered struct {
	Runs                int            `json:"runs"`
	Recall              []recallFigure `json:"recall"`
	RecallError         float64        `json:"recall_at_1_standard_error"`
	MAPAtR              *figure        `json:"map_at_r"`
	MAP                 *figure        `json:"map,omitempty"`
	ValidationRecallAt1 *figure        `json:"validation_recall_at_1,omitempty"` // absent unless all runs validate
	// MAPAtRComparison is to MAP@R what the row's Comparison is to Recall@1.
	MAPAtRComparison *scoring.Comparison `json:"map_at_r_comparison,omitempty"`
}

// delivered returns the scores of the model that a run delivers, and names the images that they were measured on. e is nil if
// the run has no such scores.
func (r *Run) delivered() (images string, e *scoring.Evaluation) {
	if r.State != Finished {
		return "", nil
	}
	images, e = summary.Delivered(r.Recipe, r.Result, r.Validates)
	if e == nil { // A head search without test images can still have validated its head.
		return onValidation, r.validation()
	}
	return images, e
}

// validation returns the validation scores of the model that a finished run delivers, or nil.
func (r *Run) validation() *scoring.Evaluation {
	e := cmp.Or(r.Result.Best, r.Result.Final)
	switch {
	case r.Recipe.Searches() && r.Result.Final != nil:
		return validationOfHead(r.Result.Final.Chosen())
	case e == nil || r.kind() != onValidation: // kind names the images that the run evaluates while it trains
		return nil
	}
	return e.Compared() // the scores of the queries that all its evaluations took
}

// validationOfHead returns the scores of a head over all of its validation queries, or nil if it has none.
func validationOfHead(c *scoring.Candidate) *scoring.Evaluation {
	if c == nil || c.Queries() == 0 {
		return nil
	}
	queries := c.Queries()
	mean := func(seen, unseen float64) float64 {
		return (seen*float64(c.Known.Queries) + unseen*float64(c.New.Queries)) / float64(queries)
	}
	recall := []retrieval.RecallAt{{K: 1, Value: mean(c.Known.RecallAt1, c.New.RecallAt1)}}
	return &scoring.Evaluation{Metrics: retrieval.Metrics{Recall: recall, MAPAtR: mean(c.Known.MAPAtR, c.New.MAPAtR), Queries: queries}}
}

// scoredOn returns the runs whose delivered models have scores on a kind of images.
func scoredOn(images string, runs []*Run) []*Run {
	return slices.DeleteFunc(slices.Clone(runs), func(r *Run) bool {
		measuredOn, e := r.delivered()
		return e == nil || measuredOn != images
	})
}

// deliveredImages returns the first of test, validation and training images on which any row has scores, or "" if there is none.
func deliveredImages(rows ...*Row) string {
	for _, images := range []string{onTest, onValidation, onTraining} {
		if slices.ContainsFunc(rows, func(row *Row) bool { return len(scoredOn(images, row.Runs)) > 0 }) {
			return images
		}
	}
	return ""
}

// deliveredBy averages the scores of runs that scoredOn has returned. It returns nil if there are no runs.
func deliveredBy(runs []*Run) *delivered {
	if len(runs) == 0 {
		return nil
	}
	d := &delivered{Runs: len(runs)}
	var all []retrieval.Metrics
	var mapsAtR, maps, validation []float64 // MAP@R, mAP and the validation Recall@1 of each run that has them
	var ks []int                            // the K of every Recall@K of every run
	for _, r := range runs {
		_, e := r.delivered()
		all = append(all, e.Metrics)
		mapsAtR = append(mapsAtR, e.Metrics.MAPAtR)
		if e.Metrics.MAP > 0 {
			maps = append(maps, e.Metrics.MAP)
		}
		if v := r.validation(); v != nil {
			validation = append(validation, v.RecallAt1())
		}
		for _, recall := range e.Metrics.Recall {
			ks = append(ks, recall.K)
		}
		// This is the standard error over the queries. The last run's stands for all.
		d.RecallError = e.Metrics.StandardError()
	}
	for _, k := range slices.Compact(slices.Sorted(slices.Values(ks))) {
		// A recall is averaged only if every run has measured it.
		if values := recalls(all, k); len(values) == len(runs) {
			d.Recall = append(d.Recall, recallFigure{k, *figureOf(values)})
		}
	}
	d.MAPAtR = figureOf(mapsAtR)
	d.MAP = figureOf(maps)
	if len(validation) == len(runs) {
		d.ValidationRecallAt1 = figureOf(validation)
	}
	// More seeds do not reduce the error of the queries. So the error is the larger of that and the standard error over the seeds.
	if deviation := d.recallAt1().Deviation; deviation != nil {
		d.RecallError = max(d.RecallError, *deviation/math.Sqrt(float64(len(runs))))
	}
	return d
}

// recallAt1 returns the figure of Recall@1, or zeros if there is none.
func (d *delivered) recallAt1() *figure { return cmp.Or(recallAt(d.Recall, 1), new(figure)) }

// deliveredQueries returns the per-query scores of the model that a run delivers, or nil if its folder has none.
func (r *Run) deliveredQueries() *scoring.Queries {
	_, e := r.delivered()
	return rundir.FindQueries(r.Out, e)
}

// contest has the comparisons of the models that two rows deliver. mapAtR is nil without per-query scores.
type contest struct{ recallAt1, mapAtR *scoring.Comparison }

// compareRows compares the models that two rows deliver, over their common seeds if they have any. The result is empty unless
// both rows have scores on the same kind of images, with the same queries and gallery.
func compareRows(base, row *Row) (c contest) {
	images := deliveredImages(base, row)
	var baseRuns, rowRuns []*Run
	var queries [][2]*scoring.Queries // the per-query scores of each pair whose runs are both scored
	// pairs matches the finished runs of the two rows by seed. Two single runs are a pair whatever their seeds.
	for _, pair := range pairs(base, row) {
		if bothScored := len(scoredOn(images, pair[:])) == len(pair); !bothScored {
			continue
		}
		if searchesDiffer(pair[0], pair[1]) {
			return c
		}
		baseRuns = append(baseRuns, pair[0])
		rowRuns = append(rowRuns, pair[1])
		queries = append(queries, [2]*scoring.Queries{pair[0].deliveredQueries(), pair[1].deliveredQueries()})
	}
	// Without a scored pair, all scored runs of both rows are compared as independent samples.
	if queries == nil {
		baseRuns = scoredOn(images, base.Runs)
		rowRuns = scoredOn(images, row.Runs)
		if len(baseRuns) == 0 || len(rowRuns) == 0 || anySearchesDiffer(baseRuns, rowRuns) {
			return c
		}
	}
	a, b := deliveredBy(baseRuns), deliveredBy(rowRuns)
	// These are the standard errors of the paired differences. Both are nil unless the runs can be paired query by query.
	recallError, mapError := scoring.Paired(queries).Errors()
	c.recallAt1 = scoring.Compare(
		scoring.Contender{Name: base.Name, Score: a.recallAt1().Mean, StandardError: a.RecallError},
		scoring.Contender{Name: row.Name, Score: b.recallAt1().Mean, StandardError: b.RecallError}, recallError)
	if mapError != nil {
		c.mapAtR = scoring.Compare(mapContender(base.Name, baseRuns), mapContender(row.Name, rowRuns), mapError)
	}
	return c
}

// mapContender returns the mean MAP@R of scored runs, with the standard error over the queries of the first run.
func mapContender(name string, runs []*Run) scoring.Contender {
	_, e := runs[0].delivered()
	return scoring.Contender{Name: name, Score: deliveredBy(runs).MAPAtR.Mean, StandardError: e.Metrics.MAPAtRError}
}

// anySearchesDiffer reports whether searchesDiffer holds for any run of one list and any of the other.
func anySearchesDiffer(some, others []*Run) bool {
	return slices.ContainsFunc(some, func(a *Run) bool {
		return slices.ContainsFunc(others, func(b *Run) bool { return searchesDiffer(a, b) })
	})
}

// searchesDiffer reports whether two scored runs are known to have different queries or galleries. A search is here that of
// an evaluation, and not a head search. Without per-query scores, it can compare only the number of queries.
func searchesDiffer(a, b *Run) bool {
	if x, y := a.deliveredQueries(), b.deliveredQueries(); x != nil && y != nil {
		return !x.SameSearch(y)
	}
	_, x := a.delivered()
	_, y := b.delivered()
	return x.Metrics.Queries != y.Metrics.Queries
}
