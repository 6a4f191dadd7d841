package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// This file writes the texts below a table: its caption and its notes. t.Rows are the rows as they are shown, and t.sources are the
// rows of the sweep from which they were made, in the same order. A form is a set of outputs, such as inText, which stands
// for table.md, the page and piped output. A row's Delivered has the scores of its runs' final models, and is nil if it has none on
// the table's images. t.images names those images: test, validation or training. A clause is a text without a capital or a full stop.

// Caption explains the columns of the table as Table.Cells returns it.
func (t *Table) Caption() string { return strings.Join(t.captionSentences(inText), " ") }

// captionSentences returns the sentences that explain the columns of an output.
func (t *Table) captionSentences(output form) []string {
	subject := usertext.Capital(t.scoredImages()) + " scores of the runs' final models"
	if t.anyRun(refitted) {
		subject += " before their refit"
	}
	sentences := []string{subject + ", in percent."}
	switch seeds := t.commonSeeds(); { // seeds is 0 if the rows differ in their numbers of runs.
	case seeds > 1:
		sentences = append(sentences, fmt.Sprintf("Mean ± standard deviation over %d seeds.", seeds))
	case t.hasDeviations():
		sentences = append(sentences, "Mean ± standard deviation over seeds.")
	}
	if t.anyRow(func(r *tableRow) bool { return r.unfinished }) {
		sentences = append(sentences, "Unfinished runs have their scores so far.")
	}
	if t.hasSingleRuns() && output == inText { // Some row has only one scored run.
		sentences = append(sentences, "SE(R@1) is the standard error over the queries.")
	}
	switch t.scoredImages() {
	case onTraining:
		sentences = append(sentences, "These images were trained on.")
	case onValidation:
		sentences = append(sentences, "No run has test scores, and these images chose the models, so the scores are optimistic.")
	}
	return append(sentences, t.differenceCaption(output)...)
}

// differenceCaption returns the sentences that explain the columns of differences, or nil if the table shows none.
func (t *Table) differenceCaption(output form) (sentences []string) {
	if !t.anyRow(func(r *tableRow) bool { return r.shownComparison() != nil }) {
		return nil
	}
	first := "the first row"
	// Rows whose runs have all failed do not count as the first.
	if referenceRow(t.sources) != t.sources[0] {
		first += " that has not failed"
	}
	// A row of the paper with mixup is compared with its baseline, and that difference is its gain. Any row that is neither such a row
	// nor a baseline (ofPaper) is compared with the first.
	base := first
	if t.hasGains() {
		base = "the baseline with the same loss and without mixup"
	}
	if t.hasGains() && t.anyRow(func(r *tableRow) bool { return !r.ofPaper }) {
		base += ", or else from " + first
	}
	standardError := "paired by query and seed, and clustered by class"
	if t.anyRow((*tableRow).isUnpaired) {
		standardError = "paired where the runs allow it"
	}
	sentences = append(sentences, fmt.Sprintf("Δ is the difference from %s. Its standard error (SE) is %s.", base, standardError))
	// That column exists if the test images have selected the checkpoints of a row with a gain.
	if output == inText && t.anyRow(hasLastGain) {
		sentences = append(sentences, "The column “last ΔR@1” is of the last step, which the test images did not select.")
	}
	return sentences
}

// isUnpaired reports whether the table shows a difference for the row that is not taken query by query.
func (r *tableRow) isUnpaired() bool {
	c := r.shownComparison()
	return c != nil && !c.Paired
}

// hasDeviations reports whether some row has scores of several runs, and so standard deviations.
func (t *Table) hasDeviations() bool {
	return t.anyRow(func(r *tableRow) bool { return r.scores().Runs > 1 })
}

// anyRun reports whether a condition holds for some run of any row.
func (t *Table) anyRun(is func(*Run) bool) bool {
	return slices.ContainsFunc(t.sources, func(row *Row) bool { return slices.ContainsFunc(row.Runs, is) })
}

// refitted reports whether a run delivers a model that was trained again after its scores were taken.
func refitted(r *Run) bool {
	if r.State != Finished {
		return false
	}
	// A refit is a run of its own, finished or pending. A head search instead refits its head after the test.
	return r.Result.Refit != nil || r.Result.Pending != "" || r.Result.Tested != nil && r.Result.Tested.Refitted
}

// Note is something that the figures of a table do not show.
type Note struct {
	Text    string // the note in pipes, files and pages; empty if it only sums up other notes
	Warning string // the note as a clause for a terminal; empty if it needs no attention, or if another note sums it up
}

// notes returns all notes of the table. Those that hold for all rows come first.
func (t *Table) notes() (all []Note) {
	common := t.commonWarnings()
	// saveWarnings are about the files that Save has not written.
	for _, clause := range slices.Concat(t.saveWarnings, common) {
		all = append(all, Note{Text: "Warning: " + clause, Warning: clause})
	}
	// A mismatch is a warning that a row differs from another in more than the user has varied. Confounds sums up all mismatches for
	// the terminal. Other outputs have them in the notes of each row.
	for _, clause := range Confounds(t.sources) {
		all = append(all, Note{Warning: clause})
	}
	for i := range t.Rows {
		all = append(all, t.rowNotes(i, common)...)
	}
	return all
}

// rowNotes returns the notes of one row, without the warnings that are common to all rows.
func (t *Table) rowNotes(i int, common []string) (all []Note) {
	row := &t.Rows[i]
	for _, clause := range row.Warnings {
		if slices.Contains(common, clause) {
			continue
		}
		note := Note{Text: row.Name + ": " + clause}
		if !slices.Contains(row.mismatches, clause) { // A terminal gets the mismatches from Confounds instead.
			note.Warning = "in " + row.Name + ", " + clause
		}
		all = append(all, note)
	}
	if clause := t.differenceNote(i); clause != "" {
		all = append(all, Note{Text: row.Name + ": " + clause})
	}
	for _, r := range row.Runs {
		switch r.State {
		case Failed:
			all = append(all, Note{
				Text:    fmt.Sprintf("%s, seed %d, failed: %s", row.Name, r.Seed, r.Error),
				Warning: fmt.Sprintf("seed %d of %s failed: %s", r.Seed, row.Name, r.Error),
			})
		case Waiting:
			all = append(all, Note{Text: fmt.Sprintf("%s, seed %d, has not been trained yet", row.Name, r.Seed)})
		}
	}
	return all
}

// Notes returns the texts of the table's notes, for files and pages.
func (t *Table) Notes() (texts []string) {
	for _, note := range t.notes() {
		if note.Text != "" {
			texts = append(texts, note.Text)
		}
	}
	return texts
}

// differenceNote returns a clause that says why a row has no paired difference, or why its difference is not the difference
// of the means. It is empty otherwise.
func (t *Table) differenceNote(i int) string {
	row := &t.Rows[i]
	baseSource := baseOf(t.sources[i], t.sources) // the row with which this one is compared
	base := &t.Rows[slices.Index(t.sources, baseSource)]
	switch shown := row.shownComparison(); {
	case base == row || row.Delivered == nil || base.Delivered == nil: // There are no two sets of scores to compare.
		return ""
	case row.Comparison == nil:
		return "no difference from " + base.Name + ", since their queries or galleries differ"
	case shown == nil: // The row is a baseline of the paper, whose comparison the table leaves out.
		return ""
	case !shown.Paired:
		return "no paired difference from " + base.Name + ", which takes a common seed and the per-query scores of both runs; its SE takes the scores as independent"
	case len(pairs(baseSource, t.sources[i])) < max(row.Delivered.Runs, base.Delivered.Runs): // Some runs have no partner.
		return "its Δ is over the seeds that it shares with " + base.Name
	}
	return ""
}

// commonWarnings returns the warnings that every row has.
func (t *Table) commonWarnings() []string {
	if len(t.Rows) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.Rows[0].Warnings), func(text string) bool {
		return slices.ContainsFunc(t.Rows, func(r tableRow) bool { return !slices.Contains(r.Warnings, text) })
	})
}

// scoreWarnings returns clauses about those runs of a row that have a result, but have not ended their training, or lack scores on the
// images of the table. images names those, as Table.scoredImages does.
func scoreWarnings(row *Row, images string) (all []string) {
	for _, r := range row.Runs {
		if r.State != Finished { // Finished only means that the run has a result.
			continue
		}
		if !r.Result.Ended() {
			all = append(all, "the run is not finished; its scores are those so far, after "+usertext.Count(int(r.Result.Steps), "step", "steps"))
		}
		if r.Result.IsTestSeen() && !slices.Contains(all, scoring.TestSeenClause) {
			all = append(all, scoring.TestSeenClause)
		}
		scoredOn, scores := r.deliveredScores()
		if scores == nil || scoredOn == images {
			continue
		}
		subject := "it"
		if len(row.Runs) > 1 {
			subject = fmt.Sprint("seed ", r.Seed)
		}
		all = append(all, fmt.Sprintf("%s has no %s scores, and those of its %s images cannot be compared with the other rows", subject, images, scoredOn))
	}
	return all
}
