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

// In this file, a string named images is the kind of images that were scored: onTest, onValidation or onTraining. A row is one recipe
// of a table, with a run for each seed.

// delivered has the scores of the models that the runs of a row deliver, from before any refit. A run delivers the model that
// other commands take from it. All outputs of a table show these scores. Each figure is a mean and a deviation over the seeds.
type delivered struct {
	Runs                int            `json:"runs"`   // number of runs that are averaged
	Recall              []recallFigure `json:"recall"` // Recall@K, by ascending K
	RecallError         float64        `json:"recall_at_1_standard_error"`
	MAPAtR              *figure        `json:"map_at_r"`
	MAP                 *figure        `json:"map,omitempty"`
	ValidationRecallAt1 *figure        `json:"validation_recall_at_1,omitempty"` // absent unless all runs validate
	// MAPAtRComparison compares the row with its baseline by MAP@R, as the row's Comparison does by Recall@1.
	MAPAtRComparison *scoring.Comparison `json:"map_at_r_comparison,omitempty"`
}

// deliveredScores returns the scores of the model that a run delivers, and names the images that they were measured on. It prefers
// the test scores to the run's own evaluations. e is nil if the run has no such scores.
func (r *Run) deliveredScores() (images string, e *scoring.Evaluation) {
	if r.State != Finished || r.Result.IsTestSeen() {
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
	e := cmp.Or(r.Result.Best, r.Result.Final) // These are the best and the last evaluation during training.
	switch {
	case r.Recipe.Searches() && r.Result.Final != nil: // The last evaluation of a head search lists its candidates.
		return validationOfHead(r.Result.Final.Chosen())
	case e == nil || r.kind() != onValidation: // kind names the images that the run evaluates while it trains
		return nil
	}
	return e.Compared() // If some evaluations took only a sample of the queries, these are the scores of that sample.
}

// validationOfHead returns the scores of a head over all of its validation queries, or nil if it has none. The candidate has
// separate scores for the queries of seen (Known) and unseen (New) classes, which are weighted by their numbers.
func validationOfHead(head *scoring.Candidate) *scoring.Evaluation {
	if head == nil || head.Queries() == 0 {
		return nil
	}
	queryCount := head.Queries()
	mean := func(seen, unseen float64) float64 {
		return (seen*float64(head.Known.Queries) + unseen*float64(head.New.Queries)) / float64(queryCount)
	}
	recall := []retrieval.RecallAt{{K: 1, Value: mean(head.Known.RecallAt1, head.New.RecallAt1)}}
	return &scoring.Evaluation{Metrics: retrieval.Metrics{Recall: recall, MAPAtR: mean(head.Known.MAPAtR, head.New.MAPAtR), Queries: queryCount}}
}

// scoredOn returns the runs whose delivered models have scores on a kind of images.
func scoredOn(images string, runs []*Run) []*Run {
	return slices.DeleteFunc(slices.Clone(runs), func(r *Run) bool {
		measuredOn, e := r.deliveredScores()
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

// averageDelivered averages the scores of runs that scoredOn has returned. It returns nil if there are no runs.
func averageDelivered(runs []*Run) *delivered {
	if len(runs) == 0 {
		return nil
	}
	d := &delivered{Runs: len(runs)}
	var runMetrics []retrieval.Metrics
	// These lists have MAP@R, mAP and the validation Recall@1 of each run that has them.
	var mapAtRValues, mapValues, validationRecalls []float64
	var ks []int // the K of every Recall@K of every run
	for _, r := range runs {
		_, e := r.deliveredScores()
		runMetrics = append(runMetrics, e.Metrics)
		mapAtRValues = append(mapAtRValues, e.Metrics.MAPAtR)
		if e.Metrics.MAP > 0 { // An mAP of 0 counts as not measured.
			mapValues = append(mapValues, e.Metrics.MAP)
		}
		if v := r.validation(); v != nil {
			validationRecalls = append(validationRecalls, v.RecallAt1())
		}
		for _, recall := range e.Metrics.Recall {
			ks = append(ks, recall.K)
		}
		// This is the standard error over the queries. The last run's stands for all.
		d.RecallError = e.Metrics.StandardError()
	}
	for _, k := range slices.Compact(slices.Sorted(slices.Values(ks))) {
		// A recall is averaged only if every run has measured it.
		if values := recalls(runMetrics, k); len(values) == len(runs) {
			d.Recall = append(d.Recall, recallFigure{k, *figureOf(values)})
		}
	}
	d.MAPAtR = figureOf(mapAtRValues)
	d.MAP = figureOf(mapValues) // It is nil if there are no values.
	if len(validationRecalls) == len(runs) {
		d.ValidationRecallAt1 = figureOf(validationRecalls)
	}
	// More seeds do not reduce the error of the queries. So the error is the larger of that and the standard error over the seeds.
	// Deviation is nil for a single seed.
	if deviation := d.recallAt1().Deviation; deviation != nil {
		d.RecallError = max(d.RecallError, *deviation/math.Sqrt(float64(len(runs))))
	}
	return d
}

// recallAt1 returns the figure of Recall@1, or zeros if there is none.
func (d *delivered) recallAt1() *figure { return cmp.Or(recallAt(d.Recall, 1), new(figure)) }

// deliveredQueries returns the per-query scores of the model that a run delivers, or nil if its folder has none.
func (r *Run) deliveredQueries() *scoring.Queries {
	_, e := r.deliveredScores()
	return rundir.FindQueries(r.Out, e)
}

// contest has the comparisons of the models that two rows deliver. mapAtR is nil without per-query scores.
type contest struct{ recallAt1, mapAtR *scoring.Comparison }

// compareRows compares the models that two rows deliver, over their common seeds if they have any. The result is empty unless
// both rows have scores on the same kind of images, with the same queries and gallery.
func compareRows(base, row *Row) (result contest) {
	images := deliveredImages(base, row)
	var baseRuns, rowRuns []*Run
	var pairedQueries [][2]*scoring.Queries // the per-query scores of each pair whose runs are both scored
	// pairs matches the finished runs of the two rows by seed. Two single runs are a pair whatever their seeds.
	for _, pair := range pairs(base, row) {
		if bothScored := len(scoredOn(images, pair[:])) == len(pair); !bothScored {
			continue
		}
		if retrievalsDiffer(pair[0], pair[1]) {
			return result
		}
		baseRuns = append(baseRuns, pair[0])
		rowRuns = append(rowRuns, pair[1])
		pairedQueries = append(pairedQueries, [2]*scoring.Queries{pair[0].deliveredQueries(), pair[1].deliveredQueries()})
	}
	// Without a scored pair, all scored runs of both rows are compared as independent samples.
	if pairedQueries == nil {
		baseRuns = scoredOn(images, base.Runs)
		rowRuns = scoredOn(images, row.Runs)
		if len(baseRuns) == 0 || len(rowRuns) == 0 || anyRetrievalsDiffer(baseRuns, rowRuns) {
			return result
		}
	}
	baseMeans, rowMeans := averageDelivered(baseRuns), averageDelivered(rowRuns)
	// These are the standard errors of the paired differences. Both are nil unless the runs can be paired query by query.
	recallError, mapError := scoring.Paired(pairedQueries).Errors()
	// Compare judges the difference by the paired error. Without one, it takes the two scores as independent.
	result.recallAt1 = scoring.Compare(
		scoring.Contender{Name: base.Name, Score: baseMeans.recallAt1().Mean, StandardError: baseMeans.RecallError},
		scoring.Contender{Name: row.Name, Score: rowMeans.recallAt1().Mean, StandardError: rowMeans.RecallError}, recallError)
	if mapError != nil {
		result.mapAtR = scoring.Compare(mapContender(base.Name, baseRuns), mapContender(row.Name, rowRuns), mapError)
	}
	return result
}

// mapContender returns the mean MAP@R of scored runs, with the standard error over the queries of the first run.
func mapContender(name string, runs []*Run) scoring.Contender {
	_, e := runs[0].deliveredScores()
	return scoring.Contender{Name: name, Score: averageDelivered(runs).MAPAtR.Mean, StandardError: e.Metrics.MAPAtRError}
}

// anyRetrievalsDiffer reports whether retrievalsDiffer holds for any run of one list and any of the other.
func anyRetrievalsDiffer(some, others []*Run) bool {
	return slices.ContainsFunc(some, func(a *Run) bool {
		return slices.ContainsFunc(others, func(b *Run) bool { return retrievalsDiffer(a, b) })
	})
}

// retrievalsDiffer reports whether two scored runs are known to have different queries or galleries. Without per-query scores, it can
// compare only the number of queries.
func retrievalsDiffer(a, b *Run) bool {
	if queriesA, queriesB := a.deliveredQueries(), b.deliveredQueries(); queriesA != nil && queriesB != nil {
		return !queriesA.SameSearch(queriesB)
	}
	_, scoresA := a.deliveredScores()
	_, scoresB := b.deliveredScores()
	return scoresA.Metrics.Queries != scoresB.Metrics.Queries
}
