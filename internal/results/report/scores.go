package report

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// A run's result has up to two kinds of scores. The evaluations during training are Untrained, Best and Final, which ResultTable shows.
// The test stage after training fills Tested. If Tested.Validated is set, the evaluations were of validation images, and TestTable shows
// the test scores. Otherwise the evaluations were of the test images already. terms has the words for seen and unseen classes, which
// differ between pages and piped output.
//
// The functions that take runs need at least one. The last is the run that the report is about, and one before it is its twin.

// ScoreTable is the scores of some models, or of some kinds of queries.
type ScoreTable struct {
	Columns retrieval.Metrics // Columns has the metrics that the header names.
	Rows    []ScoreRow
}

// ScoreRow is one row of a ScoreTable.
type ScoreRow struct {
	Title   string
	Metrics retrieval.Metrics
}

// Cells returns the header and the rows as text, or nil if there are no rows.
func (t ScoreTable) Cells() [][]string {
	if len(t.Rows) == 0 {
		return nil
	}
	cells := [][]string{Header(t.Columns)}
	for _, row := range t.Rows {
		cells = append(cells, Scores(row.Title, row.Metrics))
	}
	return cells
}

// Telling returns the cells of the informative columns.
// It is Cells without the recalls, such as R@1000 of a small set, that round to 100% in every row. Recall@1 always stays.
func (t ScoreTable) Telling() [][]string {
	cells := t.Cells()
	if slices.ContainsFunc(cells, func(row []string) bool { return len(row) != len(cells[0]) }) { // Some rows were measured with other K.
		return cells
	}
	// The columns are deleted from right to left, so that the indices of the others stay valid.
	for i, recall := range slices.Backward(t.Columns.Recall) {
		isBelowFull := func(row ScoreRow) bool {
			return i >= len(row.Metrics.Recall) || row.Metrics.Recall[i].Value < fullRecall
		}
		if recall.K == 1 || slices.ContainsFunc(t.Rows, isBelowFull) {
			continue
		}
		column := 1 + i // The title comes first.
		for at, row := range cells {
			cells[at] = slices.Delete(row, column, column+1)
		}
	}
	return cells
}

// fullRecall is the least share that Percent rounds to 100.
const fullRecall = 0.9995

// ResultTable returns the scores of the runs in percent, below those of the untrained network. A run has a row for its
// delivered model and, if that is of an earlier step, a row for its last model.
func ResultTable(runs []StoredRun, terms output.Terms) (table ScoreTable) {
	// add appends the rows of an evaluation, unless it is nil. The first evaluation decides the columns.
	add := func(title string, e *scoring.Evaluation) {
		if e == nil {
			return
		}
		if table.Rows == nil {
			table.Columns = e.Metrics
		}
		table.Rows = append(table.Rows, Rows(title, e, terms)...)
	}
	// The first row is the model of step 0. It is marked if the last run has found no better one.
	initialTitle := runs[0].initialModelName()
	if best := runs[len(runs)-1].result.Best; best != nil && best.Step == 0 {
		initialTitle += " (best)"
	}
	add(initialTitle, runs[0].result.Untrained)
	for _, r := range runs {
		// delivered is the evaluation of the best model, or of the last one if the recipe delivers that or there is no best one.
		switch delivered, last := r.ownSource().Delivered(), r.result.Final; {
		// Only the evaluation of a head search has a chosen head, which gets the one row.
		case last != nil && last.Chosen() != nil:
			add("chosen: "+last.Chosen().String(), last)
		// The last model is the delivered one, or there is no evaluation yet, for which add adds nothing.
		case last == nil || delivered.Step == last.Step:
			add(r.Name, last)
		default:
			// A best model of step 0 is already the first row.
			if delivered.Step > 0 {
				add(fmt.Sprintf("%s (best, step %d)", r.Name, delivered.Step), delivered)
			}
			add(r.Name+" (last step)", last)
		}
	}
	return table
}

// initialModelName names the model of step 0: "untrained", "pretrained" or "earlier run".
func (r StoredRun) initialModelName() string { return summary.Baseline(r.Recipe, r.result) }

// TestTable is the test scores of the best models of the runs whose evaluations were for validation. It may have no rows.
func TestTable(runs []StoredRun, terms output.Terms) (table ScoreTable) {
	for _, r := range runs {
		// Tested is never nil if there are test scores.
		if test := r.result.TestScores(); test != nil && r.result.Tested.Validated {
			if table.Rows == nil {
				table.Columns = test.Metrics
			}
			// The first run with test scores gives the table its row of the initial model.
			if initial := r.result.Tested.Initial; initial != nil && table.Rows == nil {
				table.Rows = append(table.Rows, Rows(r.initialModelName(), initial, terms)...)
			}
			name := r.Name
			// A single run that has kept its initial model is named after that model.
			if len(runs) == 1 && r.ownSource().KeepsInitial() {
				name = r.initialModelName()
			}
			table.Rows = append(table.Rows, Rows(name, test, terms)...)
		}
	}
	return table
}

// AllScores returns ResultTable and TestTable as one table, and sentences that say which images were scored.
func AllScores(runs []StoredRun, terms output.Terms) (table ScoreTable, sentences []string) {
	reported := runs[len(runs)-1]
	table, test := ResultTable(runs, terms), TestTable(runs, terms)
	tested := reported.result.Tested
	if reported.result.IsTestSeen() {
		return ScoreTable{}, []string{usertext.Sentence(scoring.TestSeenClause)}
	}
	// Without a test stage, or if all images were trained on (ProtocolAll), there are only the evaluations during training.
	if tested == nil || reported.Recipe.Data.Protocol == recipe.ProtocolAll {
		return table, []string{reported.describeEvaluations()}
	}
	prefix := "test: " // the prefix of ResultTable's rows
	if tested.Validated {
		prefix = "validation: "
	}
	for i, row := range table.Rows {
		table.Rows[i].Title = prefix + row.Title
	}
	if table.Rows == nil {
		table.Columns = test.Columns
	}
	for _, row := range test.Rows {
		table.Rows = append(table.Rows, ScoreRow{"test: " + row.Title, row.Metrics})
	}
	sentences = append([]string{"Tested: " + tested.Description + "."}, tested.Sentences()...)
	// Test scores are optimistic if the test images have chosen the model. With WarnsOfSelection, tested.Sentences says so already.
	if reported.result.SelectedOnTest(reported.Recipe) && !reported.result.WarnsOfSelection() {
		sentences = append(sentences, "Warning: "+scoring.SelectedOnTestClause+".")
	}
	return table, sentences
}

// describeEvaluations says which images the evaluations during training have scored, and whether those scores are optimistic.
func (r StoredRun) describeEvaluations() string {
	switch {
	case r.Recipe.Data.Protocol == recipe.ProtocolAll:
		return "These are scores of images that were trained on."
	case r.Recipe.Searches(): // a head search
		return "These are scores of test images, which had no part in choosing the head."
	case r.kind() == onValidation: // kind names the evaluated images: test, validation or training.
		return "These are scores of the validation images, with which the run chose its best checkpoint, so they are optimistic."
	case !r.result.SelectedOnTest(r.Recipe):
		return "These are scores of " + r.kind() + " images, which had no part in choosing the model."
	}
	return "These are scores of the images with which the run chose its best checkpoint, so they are optimistic."
}

// Rows returns the table rows of an evaluation: one row, or one for seen and one for unseen classes, and then one for each dataset.
func Rows(title string, e *scoring.Evaluation, terms output.Terms) []ScoreRow {
	rows := []ScoreRow{{title, e.Metrics}}
	if title != "" {
		title += ", "
	}
	if e.Known != nil && e.New != nil {
		rows = []ScoreRow{{title + terms.Seen + " classes", *e.Known}, {title + terms.Unseen + " classes", *e.New}}
	}
	for _, d := range e.Datasets {
		rows = append(rows, ScoreRow{title + d.Name, d.Metrics})
	}
	return rows
}

// Header names the columns of the rows that Scores returns. The first column is for the title, and SE is a standard error.
func Header(m retrieval.Metrics) []string {
	row := []string{""}
	for _, r := range m.Recall {
		row = append(row, fmt.Sprintf("R@%d", r.K))
	}
	if m.MAP > 0 { // MAP is 0 unless it was measured.
		row = append(row, "mAP")
	}
	return append(row, "MAP@R", "R-prec.", "queries", "SE(R@1)", "SE(MAP@R)")
}

// Percent formats a fraction in percent, without the percent sign.
func Percent(x float64) string { return fmt.Sprintf("%.1f", 100*x) }

// Scores returns a table row of scores in percent. It ends with the number of queries and the standard errors of Recall@1 and,
// if it was recorded, of MAP@R.
func Scores(title string, m retrieval.Metrics) []string {
	row := []string{title}
	for _, r := range m.Recall {
		row = append(row, Percent(r.Value))
	}
	if m.MAP > 0 {
		row = append(row, Percent(m.MAP))
	}
	row = append(row, Percent(m.MAPAtR), Percent(m.RPrecision), strconv.Itoa(m.Queries), Percent(m.StandardError()))
	// Classes is 0 in metrics that were stored without the standard error of MAP@R.
	if m.Classes == 0 {
		return append(row, "-")
	}
	return append(row, Percent(m.MAPAtRError))
}

// CandidateTable returns the validation scores of candidate heads, for seen and for unseen classes if those have queries.
// The first row is the header, and an asterisk marks the chosen head.
func CandidateTable(candidates []scoring.Candidate, terms output.Terms) [][]string {
	rows := [][]string{{""}}
	for _, c := range candidates {
		title := "  "
		if c.Chosen {
			title = "* "
		}
		row := []string{title + c.String()}
		for i, tally := range []scoring.Tally{c.Known, c.New} {
			if tally.Queries == 0 {
				continue
			}
			if len(rows) == 1 { // The first candidate also fills the header.
				kind := []string{terms.Seen, terms.Unseen}[i]
				rows[0] = append(rows[0], kind+" R@1", kind+" MAP@R")
			}
			row = append(row, Percent(tally.RecallAt1), Percent(tally.MAPAtR))
		}
		rows = append(rows, row)
	}
	return rows
}

// SizeTable returns the scores of a run's last model with fewer dimensions, and a caption. The first row is the header, and each
// other row is one number of dimensions. rows is nil if there are no such scores.
func SizeTable(result *scoring.Result, terms output.Terms) (caption string, rows [][]string) {
	if result.Final == nil || len(result.Final.Sizes) == 0 {
		return "", nil
	}
	rows = [][]string{{"dimensions"}}
	for _, size := range result.Final.Sizes {
		row := []string{strconv.Itoa(size.Dim)}
		hasSeenAndUnseen := size.Known.Queries > 0 && size.New.Queries > 0
		for i, tally := range []scoring.Tally{size.Known, size.New} {
			if tally.Queries == 0 {
				continue
			}
			kind := ""
			if hasSeenAndUnseen {
				kind = []string{terms.Seen, terms.Unseen}[i] + " "
			}
			if len(rows) == 1 { // The first size also fills the header.
				rows[0] = append(rows[0], kind+"R@1", kind+"MAP@R")
			}
			row = append(row, Percent(tally.RecallAt1), Percent(tally.MAPAtR))
		}
		rows = append(rows, row)
	}
	// The sizes are scored on the images of the run's evaluations, but those of a head search on its validation images.
	isHeadSearch := result.Final.Chosen() != nil
	subject := "Test scores"
	if result.Final.Images == onTraining {
		subject = "Training scores"
	} else if isHeadSearch || (result.Tested != nil && result.Tested.Validated) {
		subject = "Validation scores"
	}
	return subject + " of the last model with fewer dimensions (PCA). A new run with --set model.dim=N delivers that size.", rows
}
