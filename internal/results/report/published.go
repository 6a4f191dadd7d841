package report

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// PublishedCaption explains PublishedCells.
const PublishedCaption = "Test scores of the best checkpoints, in percent, beside those of the paper. They are comparable only for unchanged recipes on the published dataset. " +
	"The gain is that of mixup in R@1 over the baseline with the same loss, seed by seed: of the best checkpoints, in the paper, and after the last step with its paired standard error. SE(gain) is that of the best checkpoints."

// publishedRecall is a Recall@K of the paper. Test is that of the best models of a row, absent until a run has finished.
type publishedRecall struct {
	retrieval.RecallAt
	Test *figure `json:"test,omitempty"`
}

// testScores are those of the best models of a row's finished runs.
func testScores(row *Row) (tests []retrieval.Metrics) {
	for _, r := range row.Runs {
		if r.State == Finished && r.Result.Test != nil {
			tests = append(tests, *r.Result.Test)
		}
	}
	return tests
}

func besidePublished(row *Row) (all []publishedRecall) {
	tests := testScores(row)
	for _, p := range row.Published {
		all = append(all, publishedRecall{p, figureOf(recalls(tests, p.K))})
	}
	return all
}

// gain is what mixup adds to the Recall@1 of the baseline with the same loss, which is the claim of the paper.
type gain struct {
	Baseline  string  `json:"baseline"`
	Published float64 `json:"published,omitempty"` // absent on another dataset
	// Test is the gain of the best models on the test images, over the seeds that have finished in both rows.
	Test *figure `json:"test,omitempty"`
	// Last is the paired difference of the last evaluations, if these are of the test images.
	Last *scoring.Difference `json:"last,omitempty"`
}

// gainOf returns the gain of a row of the paper, or nil if the row has no baseline.
func (m *Memo) gainOf(row *Row) *gain {
	if row.Baseline == nil {
		return nil
	}
	published := func(row *Row) float64 {
		value, _ := retrieval.Metrics{Recall: row.Published}.RecallAt(1)
		return value
	}
	var gains []float64
	onTestImages := true
	for _, pair := range pairs(row.Baseline, row) {
		without, with := pair[0].Result.TestScores(), pair[1].Result.TestScores()
		if without != nil && with != nil {
			gains = append(gains, with.RecallAt1()-without.RecallAt1())
		}
		onTestImages = onTestImages && pair[0].kind() == onTest && pair[1].kind() == onTest
	}
	g := &gain{Baseline: row.Baseline.Name, Published: published(row) - published(row.Baseline), Test: figureOf(gains)}
	if onTestImages {
		g.Last = m.difference(row.Baseline, row, "evaluations", evaluations)
	}
	return g
}

// isOfPaper reports whether a row has a baseline, or is that of another.
func (t *Table) isOfPaper(row tableRow) bool {
	return row.Gain != nil || slices.ContainsFunc(t.Rows, func(other tableRow) bool { return other.Gain != nil && other.Gain.Baseline == row.Name })
}

// gainCells are the last columns of a row of the paper.
func (r *tableRow) gainCells() []string {
	if r.Gain == nil {
		return []string{"–", "–", "–", "–", "–"}
	}
	paper, last := r.paperCells(), differenceCells(r.Gain.Last)
	return []string{paper[1], paper[3], last[0], last[1], paper[2]}
}

// claim says how the paper's rows with mixup stand to their baselines. It is empty if none can be compared yet.
func (t *Table) claim() string {
	verdicts := map[scoring.Verdict]int{}
	var gains, published []float64
	var compared []*Row
	for i, r := range t.Rows {
		if r.Gain != nil && r.Comparison != nil {
			compared = append(compared, t.from[i])
			verdicts[r.Comparison.Verdict]++
			gains = append(gains, r.Comparison.Points())
		}
		if r.Gain != nil && r.Comparison != nil && r.Published != nil {
			published = append(published, r.Gain.Published)
		}
	}
	if gains == nil {
		return ""
	}
	text := fmt.Sprintf("Metrix leads its baseline in %d of %d rows, is level in %d, and trails in %d. Its mean gain is %+.1f points of Recall@1",
		verdicts[scoring.Better], len(gains), verdicts[scoring.Level], verdicts[scoring.Worse], figureOf(gains).Mean)
	if published != nil {
		text += fmt.Sprintf(", and %s in the paper", points(figureOf(published).Mean))
	}
	return text + "." + claimCaveat(compared)
}

// PublishedCells has each score of the paper's rows beside the measured one, with a header wherever the values of K change; nil if there are none.
func (t *Table) PublishedCells() (cells [][]string) {
	var last []string
	for _, r := range t.Rows {
		header, row := []string{""}, []string{r.Name}
		for _, p := range r.Published {
			difference := "–"
			if p.Test != nil {
				difference = points(p.Test.Mean - p.Value)
			}
			header = append(header, fmt.Sprint("R@", p.K), "paper", "Δ")
			row = append(row, p.Test.text(100, 1), fmt.Sprintf("%.1f", 100*p.Value), difference)
		}
		header = append(header, "gain", "paper's gain", "last step's gain", "SE", "SE(gain)")
		row = append(row, r.gainCells()...)
		switch {
		case !t.isOfPaper(r) || len(r.Published) == 0 && r.Gain == nil:
		case slices.Equal(header, last):
			cells = append(cells, row)
		default:
			cells, last = append(cells, header, row), header
		}
	}
	return cells
}
