package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// This file defines the columns of a table, and formats each number once. The terminal, the page and the files only choose
// among the columns. A tableRow's Delivered has the scores of its runs' delivered models on the images of the table, and is nil if
// it has none. A figure is a mean over seeds, with its deviation.
//
// The images of the table are those on which all Delivered scores were measured: onTest, onValidation or the training images. A row's
// Runs lists all its runs, whereas Delivered.Runs counts those that have scores. Published has the recalls in the paper that a row's
// recipe comes from. Gain is nil except in the Metrix paper's rows with mixup, and hasGains reports whether the table has such a row.

// form is a set of outputs, with one bit for each.
type form int

const (
	inTerminal form = 1 << iota
	inText          // table.md, the page and piped output
	inLaTeX
	inCSV
	inFiles    = inText | inLaTeX | inCSV
	everywhere = inTerminal | inFiles
)

// cell is a text or a number. value is empty for a missing entry, and deviation is empty for a single run.
type cell struct{ value, deviation string }

func (c cell) String() string {
	if c.deviation != "" {
		return c.value + " ± " + c.deviation
	}
	return cmp.Or(c.value, "–")
}

// column has a cell for each row of a table.
type column struct {
	title         string
	terminalTitle string // replaces title on a terminal, unless empty
	csvTitle      string // replaces title in table.csv, unless empty
	in            form   // the outputs that show the column
	isText        bool   // The cells are words, not numbers.
	isMean        bool   // The cells can have deviations.
	// rankingImages names the images (test, validation or training) of a column with a Recall@1 that can choose the best row. If they
	// have chosen it, LaTeX sets that row's cell in bold. It is empty for other columns.
	rankingImages string
	always        bool                   // The column is shown even if all cells are empty.
	cellOfRow     func(r *tableRow) cell // returns the cell of a row
}

// columns returns the columns of one output, without the empty ones.
func (t *Table) columns(in form) []column {
	all := slices.Concat(t.nameColumns(), t.methodColumns(), t.scoreColumns(), t.differenceColumns(), t.selectionColumns())
	return slices.DeleteFunc(all, func(c column) bool {
		hasValue := func(r *tableRow) bool { return c.cellOfRow(r).value != "" }
		shown := c.in&in != 0 && (c.always || t.anyRow(hasValue))
		return !shown
	})
}

// cells writes some columns as text, the header first.
func (t *Table) cells(columns []column) [][]string {
	cells := make([][]string, 1+len(t.Rows))
	for _, c := range columns {
		cells[0] = append(cells[0], c.title)
		for i := range t.Rows {
			cells[1+i] = append(cells[1+i], c.cellOfRow(&t.Rows[i]).String())
		}
	}
	return cells
}

// Cells is the table as text, its header first.
func (t *Table) Cells() [][]string { return t.cells(t.columns(inText)) }

// anyRow reports whether at least one row meets a condition.
func (t *Table) anyRow(meets func(r *tableRow) bool) bool {
	return slices.ContainsFunc(t.Rows, func(r tableRow) bool { return meets(&r) })
}

// scoredImages names the images that the scores are measured on, or will be once a run has finished.
func (t *Table) scoredImages() string { return cmp.Or(t.DeliveredScoresOf, onTest) }

// nameColumns returns the columns of a row's name, and of its number of runs.
func (t *Table) nameColumns() []column {
	runs := column{title: "runs", in: inText, cellOfRow: func(r *tableRow) cell { return cell{value: fmt.Sprintf("%d of %d", r.Finished, len(r.Runs))} }}
	seeds := column{title: "seeds", in: inCSV, cellOfRow: func(r *tableRow) cell { return cell{value: strconv.Itoa(r.scores().Runs)} }}
	// A number of seeds that all rows share is in the LaTeX caption. Otherwise it needs a column there.
	if t.commonSeeds() == 0 {
		seeds.in |= inLaTeX
	}
	// The heading above the names is the table's corner, and so says what the numbers are.
	name := column{
		title: t.scoredImages() + " images, in %", csvTitle: "name", in: everywhere, isText: true, always: true,
		cellOfRow: func(r *tableRow) cell { return cell{value: r.Name} },
	}
	return []column{name, runs, seeds}
}

// commonSeeds returns the number of runs that each scored row has, or 0 if they differ in that.
func (t *Table) commonSeeds() (seeds int) {
	for _, r := range t.Rows {
		seeds = max(seeds, r.scores().Runs)
	}
	if t.anyRow(func(r *tableRow) bool { return r.Delivered != nil && r.Delivered.Runs != seeds }) {
		return 0
	}
	return seeds
}

// scores returns Delivered, or empty scores if that is nil.
func (r *tableRow) scores() *delivered { return cmp.Or(r.Delivered, new(delivered)) }

// scoreColumn returns a column of a score's means over seeds, on the images of the table. pick selects the score, and may
// return nil.
func (t *Table) scoreColumn(title string, in form, pick func(*delivered) *figure) column {
	return column{title: title, csvTitle: t.scoredImages() + " " + title, in: in, isMean: true, cellOfRow: func(r *tableRow) cell { return pick(r.scores()).cell() }}
}

// scoreColumns returns the columns of the recalls, mAP, MAP@R and the validation score.
func (t *Table) scoreColumns() []column {
	// withRoom has the outputs that show further scores beside Recall@1. The paper's gains leave a terminal no room for them.
	withRoom := everywhere
	if t.hasGains() {
		withRoom = inFiles
	}
	all := t.recallAt1Columns(withRoom)
	for _, k := range t.laterKs() {
		in := inFiles
		if t.saturated(k) { // Such a column says nothing, so only table.csv keeps it.
			in = inCSV
		}
		all = append(all, t.recallColumns(k, in)...)
	}
	mapAtR := t.scoreColumn("MAP@R", withRoom, func(d *delivered) *figure { return d.MAPAtR })
	mapAtR.always = true
	all = append(all, t.scoreColumn("mAP", withRoom, func(d *delivered) *figure { return d.MAP }), mapAtR)
	// If the table's own scores are of the validation images, a further validation column would repeat them.
	if t.scoredImages() == onValidation {
		return all
	}
	return append(all, column{
		title: "validation R@1", terminalTitle: "val. R@1", in: everywhere, isMean: true, rankingImages: onValidation,
		cellOfRow: func(r *tableRow) cell { return r.scores().ValidationRecallAt1.cell() },
	})
}

// recallAt1Columns returns the columns of Recall@1, its standard error, the published score and the difference from that.
// errorOutputs has the outputs with room for the standard error.
func (t *Table) recallAt1Columns(errorOutputs form) []column {
	both := t.recallColumns(1, everywhere)
	measured, published := both[0], both[1]
	measured.always = true
	measured.rankingImages = t.scoredImages()
	measured.terminalTitle = "Recall@1"
	published.terminalTitle = "paper"
	standardError := column{title: "SE(R@1)", terminalTitle: "SE", csvTitle: measured.csvTitle + " SE", in: inCSV, cellOfRow: func(r *tableRow) cell {
		if r.Delivered == nil {
			return cell{}
		}
		return cell{value: Percent(r.Delivered.RecallError)}
	}}
	// A row with several runs shows its deviation instead, so without single runs only table.csv has the standard error.
	if t.hasSingleRuns() {
		standardError.in = errorOutputs &^ inLaTeX
	}
	gap := column{title: "R@1 − published", csvTitle: "R@1 minus published", in: inText | inCSV, cellOfRow: func(r *tableRow) cell {
		paper := r.published(1)
		// A published recall is a test score, so it is compared only with one. Points subtracts the first score from the second.
		if paper == nil || r.Delivered == nil || t.scoredImages() != onTest {
			return cell{}
		}
		return cell{value: signed(scoring.Points(paper.Value, r.Delivered.recallAt1().Mean))}
	}}
	return []column{measured, standardError, published, gap}
}

// hasSingleRuns reports whether any row has the scores of exactly one run.
func (t *Table) hasSingleRuns() bool {
	return t.anyRow(func(r *tableRow) bool { return r.scores().Runs == 1 })
}

// recallColumns returns the columns of the measured and the published Recall@k.
func (t *Table) recallColumns(k int, in form) []column {
	title := fmt.Sprint("R@", k)
	return []column{
		t.scoreColumn(title, in, func(d *delivered) *figure { return recallAt(d.Recall, k) }),
		{title: "published " + title, in: in, cellOfRow: func(r *tableRow) cell { return r.published(k).cell() }},
	}
}

// laterKs returns the values of K above 1 for which any row has a measured or a published recall.
func (t *Table) laterKs() (ks []int) {
	for _, r := range t.Rows {
		for _, f := range r.scores().Recall {
			ks = append(ks, f.K)
		}
		for _, p := range r.Published {
			ks = append(ks, p.K)
		}
	}
	slices.Sort(ks)
	return slices.DeleteFunc(slices.Compact(ks), func(k int) bool { return k == 1 })
}

// saturated reports whether Recall@k is 100 % wherever it was measured, as it is in a gallery of at most k images.
func (t *Table) saturated(k int) bool {
	var values []string
	for _, r := range t.Rows {
		if f := recallAt(r.scores().Recall, k); f != nil {
			values = append(values, Percent(f.Mean))
		}
	}
	// The printed values are compared, so a recall that is rounded to 100.0 counts. Without any value, the result is false.
	return slices.Equal(slices.Compact(values), []string{Percent(1)})
}

// shownComparison returns the row's Comparison if the table shows it. That compares its Recall@1 with its baseline's, or else with
// the first row's. A row of the paper without a gain is itself a baseline, and is compared with nothing.
func (r *tableRow) shownComparison() *scoring.Comparison {
	isBaseline := r.ofPaper && r.Gain == nil
	if r.Delivered == nil || isBaseline {
		return nil
	}
	return r.Comparison
}

// differenceColumns returns the columns of each row's difference from its baseline, or else from the first row.
func (t *Table) differenceColumns() []column {
	// pair returns two columns for a metric: the difference, and its standard error.
	pair := func(metric string, in form, comparisonOf func(*tableRow) *scoring.Comparison) []column {
		cells := func(r *tableRow) (difference, standardError cell) {
			if c := comparisonOf(r); c != nil && r.shownComparison() != nil {
				return cell{value: signed(c.Points())}, cell{value: Percent(c.StandardError)}
			}
			return cell{}, cell{}
		}
		return differencePair("Δ"+metric, "delta "+metric, in, cells)
	}
	recall := pair("R@1", everywhere, func(r *tableRow) *scoring.Comparison { return r.Comparison })
	// A terminal has shorter titles for these two columns.
	difference, standardError := &recall[0], &recall[1]
	standardError.terminalTitle = "SE(Δ)"
	if t.hasGains() {
		difference.terminalTitle = "gain"
		standardError.terminalTitle = "SE"
	}
	// This column of table.csv names the row from which the difference is taken.
	base := column{title: "delta from", in: inCSV, isText: true, cellOfRow: func(r *tableRow) cell {
		return cell{value: cmp.Or(r.shownComparison(), new(scoring.Comparison)).Baseline.Name}
	}}
	mapAtR := pair("MAP@R", inText|inCSV, func(r *tableRow) *scoring.Comparison { return r.scores().MAPAtRComparison })
	// gainColumns has the gain that the paper has published, and the gain that was measured after the last step.
	return slices.Concat(recall, gainColumns(), mapAtR, []column{base})
}

// differencePair returns the columns of a difference and of its standard error.
func differencePair(title, csv string, in form, cells func(*tableRow) (difference, standardError cell)) []column {
	return []column{
		{title: title, csvTitle: csv, in: in, cellOfRow: func(r *tableRow) cell {
			difference, _ := cells(r)
			return difference
		}},
		{title: "SE(" + title + ")", csvTitle: csv + " SE", in: in, cellOfRow: func(r *tableRow) cell {
			_, standardError := cells(r)
			return standardError
		}},
	}
}

// selectionColumns returns the columns of table.csv that say how a row's checkpoint was selected, and which row is the best. The other
// outputs say that in their verdict.
func (t *Table) selectionColumns() []column {
	checkpointCell := func(r *tableRow) cell {
		switch {
		case r.Delivered == nil:
			return cell{}
		case r.unfinished: // Delivered includes the scores that a run has reached so far.
			return cell{value: "of an unfinished run"}
		case r.SelectedOnTest:
			return cell{value: "selected on the test images"}
		case r.Delivered.ValidationRecallAt1 != nil: // All runs of the row validate.
			return cell{value: "selected on the validation images"}
		}
		return cell{value: "last"}
	}
	bestCell := func(r *tableRow) cell {
		if r.Best {
			return cell{value: "1"}
		}
		return cell{value: "0"}
	}
	return []column{{title: "checkpoint", in: inCSV, isText: true, always: true, cellOfRow: checkpointCell}, {title: "best row", in: inCSV, cellOfRow: bestCell}}
}

// cell writes a figure in percent. f may be nil.
func (f *figure) cell() (c cell) {
	if f != nil {
		c.value = Percent(f.Mean)
	}
	if f != nil && f.Deviation != nil {
		c.deviation = Percent(*f.Deviation)
	}
	return c
}

// signed writes a difference in percentage points, with its sign. A difference that is rounded to zero is always +0.0.
func signed(points float64) string {
	text := fmt.Sprintf("%+.1f", points)
	if text == "-0.0" {
		return "+0.0"
	}
	return text
}
