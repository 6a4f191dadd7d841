package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// This file sets a table's scores beside those of the paper. A Row has the runs of one recipe, and its tableRow is what the Table shows
// of them: Table.Rows[i] is made from Table.sources[i]. A figure summarises a score over the seeds. Scores are stored as fractions,
// and shown in percent, or in points if they are differences.
//
// Row.Published has the recalls that the recipe's source reports. It is nil if they do not apply, as on another dataset. Row.Baseline
// is the row with the same loss and no mixup, and is set only for the paper's rows with mixup.

// publishedRecall is a published Recall@K. Test is the measured Recall@K of a row's best models, absent until a run has finished.
type publishedRecall struct {
	retrieval.RecallAt         // K, and the published Value
	Test               *figure `json:"test,omitempty"`
}

// published returns the published Recall@k of a row, or nil.
func (r *tableRow) published(k int) *publishedRecall {
	at := slices.IndexFunc(r.Published, func(p publishedRecall) bool { return p.K == k })
	if at < 0 {
		return nil
	}
	return &r.Published[at]
}

// cell writes a published score in percent, with a second decimal if its source has one. p may be nil.
func (p *publishedRecall) cell() cell {
	if p == nil {
		return cell{}
	}
	percent := math.Round(1e4*p.Value) / 100
	return cell{value: strings.TrimSuffix(fmt.Sprintf("%.2f", percent), "0")} // 68.25, or 68.2 for 68.20
}

// testScores returns the test scores of the best models of a row's finished runs.
func testScores(row *Row) (tests []retrieval.Metrics) {
	for _, r := range row.Runs {
		if r.State == Finished && r.Result.Test != nil {
			tests = append(tests, *r.Result.Test)
		}
	}
	return tests
}

// besidePublished pairs each published recall of a row with the measured one, whose figure is nil if no run has that K.
func besidePublished(row *Row) (all []publishedRecall) {
	tests := testScores(row)
	for _, p := range row.Published {
		all = append(all, publishedRecall{p, figureOf(recalls(tests, p.K))})
	}
	return all
}

// gain is what mixup adds to the Recall@1 of the baseline with the same loss, which is the claim of the paper.
type gain struct {
	Baseline  string  `json:"baseline"`            // the name of the baseline's row
	Published float64 `json:"published,omitempty"` // the gain in the paper; absent on another dataset
	// Test is the gain of the best models on the test images, over the seeds that have finished in both rows.
	Test *figure `json:"test,omitempty"`
	// Last is the paired difference of the last evaluations, if those were on the test images. No selection of a checkpoint
	// can have favoured it.
	Last *scoring.Difference `json:"last,omitempty"`
}

// gainOf returns the gain of a row of the paper, or nil if the row has no baseline. The Memo caches comparisons of rows.
func (m *Memo) gainOf(row *Row) *gain {
	if row.Baseline == nil {
		return nil
	}
	// publishedAt1 returns a row's published Recall@1, or 0 if it has none.
	publishedAt1 := func(row *Row) float64 {
		value, _ := retrieval.Metrics{Recall: row.Published}.RecallAt(1)
		return value
	}
	var gains []float64
	onTestImages := true // all evaluations during training were on the test images
	// pairs matches the finished runs of the baseline and of the row by seed.
	for _, pair := range pairs(row.Baseline, row) {
		baselineRun, mixupRun := pair[0], pair[1]
		baselineScores, mixupScores := baselineRun.Result.TestScores(), mixupRun.Result.TestScores()
		if baselineScores != nil && mixupScores != nil {
			gains = append(gains, mixupScores.RecallAt1()-baselineScores.RecallAt1())
		}
		onTestImages = onTestImages && baselineRun.kind() == onTest && mixupRun.kind() == onTest
	}
	g := &gain{Baseline: row.Baseline.Name, Published: publishedAt1(row) - publishedAt1(row.Baseline), Test: figureOf(gains)}
	if onTestImages {
		g.Last = m.difference(row.Baseline, row, ownEvaluations) // This compares the evaluations during training, not the best models.
	}
	return g
}

// markPapersRows sets ofPaper for the rows that have a baseline, or are the baseline of another row.
func (t *Table) markPapersRows() {
	isBaseline := map[*Row]bool{}
	for _, row := range t.sources {
		isBaseline[row.Baseline] = true
	}
	for i, row := range t.sources {
		t.Rows[i].ofPaper = row.Baseline != nil || isBaseline[row]
	}
}

// hasGains reports whether any row has a baseline, and so a gain from mixup.
func (t *Table) hasGains() bool {
	return t.anyRow(func(r *tableRow) bool { return r.Gain != nil })
}

// hasLastGain reports whether the table shows a row's gain after the last step. It does if the test images have selected the best
// models (SelectedOnTest), whose scores are then optimistic.
func hasLastGain(r *tableRow) bool { return r.SelectedOnTest && r.Gain != nil && r.Gain.Last != nil }

// gainColumns returns the columns of the published gain of the paper's rows, and of the gain after the last step.
func gainColumns() []column {
	// A column has a title, and may have others for the terminal and for table.csv. in says which outputs show it, and of makes a
	// row's cell. differencePair makes two columns, for a difference and its standard error.
	published := column{title: "published ΔR@1", terminalTitle: "paper's gain", csvTitle: "published delta R@1", in: everywhere, cellOfRow: func(r *tableRow) cell {
		if r.Gain == nil || r.Published == nil {
			return cell{}
		}
		return cell{value: signed(100 * r.Gain.Published)}
	}}
	last := differencePair("last ΔR@1", "last step's delta R@1", inText|inCSV, func(r *tableRow) (difference, standardError cell) {
		if !hasLastGain(r) {
			return cell{}, cell{}
		}
		return cell{value: signed(100 * r.Gain.Last.RecallAt1)}, cell{value: Percent(r.Gain.Last.RecallError)}
	})
	return append([]column{published}, last...)
}

// gainSentence tests the claim of the paper: it tells the user how the paper's rows with mixup compare with their baselines. It is
// empty if no row can be compared yet.
func (t *Table) gainSentence() string {
	verdicts := map[scoring.Verdict]int{} // the number of rows that are better than, level with, or worse than their baseline
	var measuredGains []float64           // the measured gains of the delivered models, in points
	var publishedGains []float64          // the paper's gains, as fractions
	var compared []*Row
	for i, r := range t.Rows {
		if r.Gain == nil || r.Comparison == nil { // The row has no baseline, or cannot be compared with it yet.
			continue
		}
		compared = append(compared, t.sources[i])
		verdicts[r.Comparison.Verdict]++
		measuredGains = append(measuredGains, r.Comparison.Points())
		if r.Published != nil {
			publishedGains = append(publishedGains, r.Gain.Published)
		}
	}
	if measuredGains == nil {
		return ""
	}
	text := fmt.Sprintf("Metrix leads its baseline in %d of %d rows, is level in %d, and trails in %d. Its mean gain is %+.1f points of Recall@1",
		verdicts[scoring.Better], len(measuredGains), verdicts[scoring.Level], verdicts[scoring.Worse], figureOf(measuredGains).Mean)
	if publishedGains != nil {
		text += fmt.Sprintf(", and %s in the paper", signed(100*figureOf(publishedGains).Mean))
	}
	return text + "." + claimCaveat(compared) // The caveat warns if the rows differ from their baselines in more than mixup.
}
