package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// This file writes the verdict of a Table. A row's index serves both t.Rows, which has its scores, and t.sources, which has its
// recipe and runs. Delivered has the scores of the row's delivered models, and is nil while it has none. t.DeliveredScoresOf names
// the images of these scores: test, validation or training.

// conclude chooses the best row, compares it with the second best, and states the result. If the table has the paper's rows,
// the result is their gain from mixup (see gainSentence). m caches the comparisons of rows.
func (t *Table) conclude(m *Memo) {
	order, rankedBy := t.ranked()
	if len(order) > 1 {
		best, second := t.sources[order[0]], t.sources[order[1]]
		t.Comparison = m.compare(second, best).recallAt1 // nil if the two cannot be compared
	}
	if t.Comparison != nil {
		t.Rows[order[0]].Best = true
		t.BestBy = rankedBy
	}
	// The result is the first of these statements that can be made.
	switch claim := t.gainSentence(); {
	case claim != "":
		t.Result = claim
	case t.Comparison != nil:
		t.Result = t.verdict(order)
	case len(order) > 1:
		t.Result = fmt.Sprintf("%s and %s cannot be compared, since their queries or galleries differ. Score both on the same images with `metrix eval RUN IMAGES`.",
			t.Rows[order[0]].Name, t.Rows[order[1]].Name)
	case len(order) == 1:
		only := t.Rows[order[0]]
		t.Result = fmt.Sprintf("%s has a Recall@1 of %s %% on the %s images.", only.Name, Percent(only.Delivered.recallAt1().Mean), t.DeliveredScoresOf)
	case t.anyRun(func(r *Run) bool { return r.State == Finished && r.Result.IsTestSeen() }):
		t.Result = "No run has scores."
	default:
		t.Result = "No run has scores yet."
	}
	t.Result = strings.TrimSpace(t.Result + " " + t.selectionCaveat())
}

// ranked returns the indices of the rows that have scores, the best first, and the images whose Recall@1 has ordered them.
// Validation scores order the rows wherever they are comparable, so that the test images do not choose the best row.
func (t *Table) ranked() (order []int, by string) {
	for i, row := range t.Rows {
		if row.Delivered != nil {
			order = append(order, i)
		}
	}
	by = t.DeliveredScoresOf
	score := func(i int) float64 { return t.Rows[i].Delivered.recallAt1().Mean }
	if by != onValidation && t.validateAlike(order) {
		by = onValidation
		score = func(i int) float64 { return t.Rows[i].Delivered.ValidationRecallAt1.Mean }
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(score(b), score(a)) })
	return order, by
}

// validateAlike reports whether the given rows all have validation scores, and hold out their images in the same way. Otherwise the
// row with the smallest validation gallery would have the best validation score. The rows must have Delivered scores.
func (t *Table) validateAlike(rows []int) bool {
	for _, i := range rows {
		if t.sources[i].holdout() != t.sources[rows[0]].holdout() || t.Rows[i].Delivered.ValidationRecallAt1 == nil {
			return false
		}
	}
	return true
}

// holdout has what decides the size of a validation set.
type holdout struct {
	data, protocol  string  // the dataset, and data.protocol
	fraction        float64 // data.validation
	images, gallery int     // the upper bounds eval.held_out and eval.gallery
	searches        bool    // the run is a head search
}

func (row *Row) holdout() holdout {
	r := row.Runs[0].Recipe
	data := row.Data
	// The path stands in for a missing name of the dataset, but not in a row of stored runs, whose dataset may have been moved or changed.
	if !row.ofRuns {
		data = cmp.Or(data, r.Data.Path)
	}
	return holdout{data, r.Data.Protocol, r.Data.Validation, r.Eval.HeldOut, r.Eval.Gallery, r.Searches()}
}

// verdict puts Comparison, which compares the first two of the ranked rows, into words.
func (t *Table) verdict(order []int) string {
	best, second := t.sources[order[0]], t.sources[order[1]]
	c := t.Comparison
	// If neither row is clearly better (Level), the sentence has a signed difference. The table shows each row's difference from its
	// base row. If the base of the second row is the best one, the sentence takes the table's comparison, so that the signs agree.
	secondWithBase := t.Rows[order[1]].Comparison
	if c.Verdict == scoring.Level && secondWithBase != nil && baseOf(second, t.sources) == best {
		c = secondWithBase
	}
	rankedByOtherImages := t.BestBy != t.DeliveredScoresOf // Validation has ranked the rows, and the comparison is of other scores.
	text := c.Sentence()
	// The images of the comparison are named, unless the test images have both ranked and scored the rows.
	if rankedByOtherImages || t.DeliveredScoresOf != onTest {
		text = fmt.Sprintf("On the %s images, %s", t.DeliveredScoresOf, text)
	}
	switch {
	case rankedByOtherImages && len(order) > 2:
		text = fmt.Sprintf("%s has the best validation Recall@1, and %s the second best. %s", best.Name, second.Name, text)
	case rankedByOtherImages:
		text = fmt.Sprintf("%s has the best validation Recall@1. %s", best.Name, text)
	case len(order) > 2:
		text += " They are the two best rows."
	}
	return text + verdictCaveat(second, best)
}

// selectionCaveat is a sentence that names the rows whose checkpoints the test images have selected. It is empty if there are none.
func (t *Table) selectionCaveat() string {
	var selectedRows []string
	scoredCount := 0
	for _, row := range t.Rows {
		if row.SelectedOnTest {
			selectedRows = append(selectedRows, row.Name)
		}
		if row.Delivered != nil {
			scoredCount++
		}
	}
	switch len(selectedRows) {
	case 0:
		return ""
	case scoredCount:
		return "The test images selected the checkpoints, so the scores are optimistic."
	}
	return fmt.Sprintf("The test images selected the checkpoints of %s, so those scores are optimistic.", enumerate(selectedRows, "and"))
}
