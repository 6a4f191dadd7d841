package command

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/retrieval"
)

// tarAtFAR has the threshold and the true accept rate (TAR) at one false accept rate (FAR), for two tasks. Pairs is 1:1 verification of a
// query against one gallery row. Searches is 1:N identification, in which a query gets a class from the whole gallery.
type tarAtFAR struct {
	FAR      float64                  `json:"far"`
	Pairs    retrieval.OperatingPoint `json:"pairs"`
	Searches retrieval.OperatingPoint `json:"searches"`
	// TooFewPairs and TooFewQueries say that the rate is below 1 in the number of impostor pairs or impostor searches. The point's
	// threshold is then merely above the highest similarity of an impostor.
	TooFewPairs   bool `json:"too_few_pairs,omitempty"`
	TooFewQueries bool `json:"too_few_queries,omitempty"`
}

// predict predicts the class of every query twice: with the query's class in the gallery, and without it.
func (o *evalOptions) predict(ctx context.Context, rows searchInput) (*evaluate.Searches, error) {
	s := &evaluate.Searches{Rule: rows.predictionRule, All: true}
	// The index has the class of no query, so all queries are impostors.
	if rows.inIndex && rows.indexedQueries == 0 {
		return s, s.AddStrangers(ctx, rows.queries, rows.gallery, o.threads)
	}
	return s, s.Add(ctx, rows.queries, rows.gallery, rows.indexedQueries, o.threads)
}

// measureRates fills in the accuracy of the predictions, and the true and false accept rates.
func (o *evalOptions) measureRates(ctx context.Context, s *scores, rows searchInput) (err error) {
	// Without --far, the usual rates are reported for a model that has a threshold, except in an index.
	fars := o.far
	if len(fars) == 0 && rows.threshold != nil && !rows.inIndex {
		fars = []float64{0.001, 0.01, 0.1}
	}
	// retrieval.Verify judges a query by its nearest image. A rule that scores a class by several images needs searches of its own.
	if rows.searches == nil && evaluate.Averages(rows.predictionRule) && len(fars) > 0 {
		if rows.searches, err = o.predict(ctx, rows); err != nil {
			return err
		}
	}
	if rows.searches != nil {
		s.Prediction, s.Accuracy = rows.predictionRule, new(rows.searches.Accuracy())
	}
	if len(fars) == 0 {
		return nil
	}
	opt := retrieval.Options{Threads: o.threads, Progress: progress.Begin(ctx, "queries verified", rows.queries.Len())}
	// v has the similarities of genuine matches and of impostors, for pairs and for searches.
	v, err := retrieval.Verify(ctx, rows.queries, rows.gallery, opt)
	if err != nil {
		return err
	}
	if rows.searches != nil {
		// The similarities of the searches are replaced by those of the prediction rule.
		rows.searches.Verify(v)
	}
	if rows.threshold != nil {
		s.Threshold = new(v.Searches(*rows.threshold))
	}
	s.Impostors, s.ImpostorPairs = len(v.Impostor), impostorPairs(rows.queries, rows.gallery)
	for _, far := range fars {
		s.TARAtFAR = append(s.TARAtFAR, tarAtFAR{
			FAR: far, Pairs: v.PairsAt(far), Searches: v.SearchesAt(far),
			TooFewPairs: far*float64(s.ImpostorPairs) < 1, TooFewQueries: far*float64(s.Impostors) < 1,
		})
	}
	return nil
}

// impostorPairs counts the pairs of a query and a gallery row that are of different classes and of the same few-shot episode. A dataset
// without episodes counts as one. If the queries are their own gallery, a pair counts once.
func impostorPairs(queries, gallery retrieval.Rows) (n int64) {
	type class struct{ episode, label int32 }
	classOf := func(rows retrieval.Rows, i int) class {
		if queries.Episodes == nil || gallery.Episodes == nil {
			return class{0, rows.Labels[i]}
		}
		return class{rows.Episodes[i], rows.Labels[i]}
	}
	episodeSizes, classSizes := map[int32]int64{}, map[class]int64{}
	for i := range gallery.Labels {
		c := classOf(gallery, i)
		episodeSizes[c.episode]++
		classSizes[c]++
	}
	for i := range queries.Labels {
		c := classOf(queries, i)
		n += episodeSizes[c.episode] - classSizes[c]
	}
	if queries.IDs != nil && slices.Equal(queries.IDs, gallery.IDs) {
		return n / 2
	}
	return n
}

// rateTable returns the table of true and false accept rates.
func (s scores) rateTable() [][]string {
	cells := func(p retrieval.OperatingPoint, tooFew bool) []string {
		if tooFew {
			return []string{"-", "-"}
		}
		return []string{report.Percent(p.TAR), fmt.Sprintf("%.3f", p.Threshold)}
	}
	table := [][]string{{"FAR", "TAR of pairs", "threshold", "TAR of searches", "threshold"}}
	for _, p := range s.TARAtFAR {
		table = append(table, slices.Concat([]string{fmt.Sprintf("%g", p.FAR)}, cells(p.Pairs, p.TooFewPairs), cells(p.Searches, p.TooFewQueries)))
	}
	return table
}

// rates describes the true and false accept rates of a threshold in searches. impostors is the number of searches by impostors.
func rates(p retrieval.OperatingPoint, impostors int) string {
	if p.FAR == 0 {
		return fmt.Sprintf("a TAR of %s %% at a FAR below 1 in %d", report.Percent(p.TAR), impostors)
	}
	return fmt.Sprintf("a TAR of %s %% at a FAR of %s %%", report.Percent(p.TAR), report.Percent(p.FAR))
}
