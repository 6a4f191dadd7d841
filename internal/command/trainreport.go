package command

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// This file lays out the report of a run that has ended (runOutcome) for a terminal, where a default run must fit 100 columns and
// 30 lines. The layout for pipes is in traindetails.go.
//
// The report compares up to three models: the initial one, the trained one, and that of the twin, which is the same run without mixup.
// A head search is a run on cached features in which validation chooses the head. A catalogue is a dataset with unlabelled images,
// whose labels the run guesses.

// introduction names the data and the model of a job. Only a terminal shows it, since a pipe has already got the
// details from job.Prepare.
func introduction(j *job.Job) output.Report {
	lines := output.Report{
		{Label: "data", Text: introduceData(j)},
		{Label: "model", Text: introduceModel(j)},
	}
	return lines.Only(output.Summary)
}

// introduceData counts the labelled images and the classes of a job, and says how the images are divided.
func introduceData(j *job.Job) string {
	split := j.Split
	text := fmt.Sprintf("%d images of %d classes", len(split.Pool.Images), len(split.Pool.Classes))
	unlabelled := split.Guessed
	if split.Unscored() { // The data is a catalogue without test images.
		return text + fmt.Sprintf(", and %d unlabelled ones", unlabelled)
	}
	// split.Test is the division for the final test, so its Train has all images that the tested model may learn from.
	trainImages := len(split.Test.Train)
	testQueries := len(split.Test.Queries)
	switch {
	case split.IsTestSeen(): // The initial model was fitted on all possible test queries.
		text += fmt.Sprintf(": %d for %s, no test queries", trainImages, split.UseOfTrain())
	case unlabelled > 0:
		text += fmt.Sprintf(": %d for training, %d test queries; and %d unlabelled ones", trainImages, testQueries, unlabelled)
	case j.Recipe.Data.Protocol != recipe.ProtocolAll: // The protocol "all" holds no images out.
		text += fmt.Sprintf(": %d for %s, %d test queries", trainImages, split.UseOfTrain(), testQueries)
	}
	return text
}

// introduceModel names the initial model of a job, and says how it is trained.
func introduceModel(j *job.Job) string {
	r := j.Recipe
	pretrainedWithoutCommit, _, _ := strings.Cut(r.Model.Pretrained, "@")
	initialModel := cmp.Or(j.From, relative(pretrainedWithoutCommit), r.Model.Arch)
	text := fmt.Sprintf("%s, %s px, %d dimensions; %s", initialModel, j.ImageSize(), r.Model.Dim, summary.Method(r))
	if !r.Searches() { // A head search has no number of steps to name.
		text += fmt.Sprintf(" for %d steps", j.Needs.Steps)
	}
	if r.Workers > 1 {
		text += fmt.Sprintf(" on %d workers", r.Workers)
	}
	return text
}

// runReport has the warnings, the scores and the models of a run. Its lines are the details for a pipe and the digest for a
// terminal. own is the run of the job's recipe. runs has the stored results of its twin, if any, and then its own; s is their summary.
func runReport(own job.Run, plan job.Outline, runs []report.StoredRun, s *summary.Run) (output.Report, error) {
	o, err := newRunOutcome(own, plan, runs, s)
	if err != nil {
		return nil, err
	}
	return append(o.details(), o.digest()...), nil
}

// digest is what a terminal shows in place of the details.
func (o *runOutcome) digest() (lines output.Report) {
	if len(o.Warnings) > 0 {
		lines.Add(output.Gap(output.Warnings)) // A gap is the empty line that begins a section.
	}
	for _, w := range o.Warnings {
		lines.Add(output.FromEvent(event.Event{Kind: event.Warning, Text: w.Text, Remedy: w.Remedy}))
	}
	lines.Add(output.Gap(output.Scores))
	if text := o.selectionText(); text != "" {
		lines.Add(scoreLine("selected", "%s", text))
	}
	label := "scores" // Only the table's first line has a label. Verbatim keeps the lines from being wrapped.
	for _, row := range scoreTable(o.Run) {
		lines.Add(output.Line{Label: label, Text: row, Section: output.Scores, Verbatim: true})
		label = ""
	}
	// If the run's data combines several datasets, each gets a line with its own test scores.
	if test := o.result.TestScores(); test != nil {
		for _, d := range test.Datasets {
			recall, _ := d.Metrics.RecallAt(1)
			lines.Add(scoreLine("dataset", "%s: Recall@1 %s %%, MAP@R %s %%", d.Name, report.Percent(recall), report.Percent(d.Metrics.MAPAtR)))
		}
	}
	return lines.Only(output.Summary)
}

// verdictLine ends the report of a run. Its label is green if training has improved the Recall@1 of every kind of queries.
func verdictLine(s *summary.Run) output.Line {
	line := output.Conclusion(s.Verdict)
	if len(s.Scores) > 0 && !slices.ContainsFunc(s.Scores, lacksGain) {
		line.Style = console.Good
	}
	return line
}

// lacksGain reports whether the trained model was not compared with the initial one, or was not found to be better.
func lacksGain(q summary.QueryScores) bool {
	return q.TrainingGain == nil || q.TrainingGain.Verdict != scoring.Better
}

// nextSteps names the report page, unless page is empty, and suggests commands that use the model. own is the run of the job's recipe,
// as opposed to its twin.
func (p *printer) nextSteps(ctx context.Context, j *job.Job, own job.Run, page string) (lines output.Report) {
	lines.Add(output.Gap(output.Files))
	if page != "" {
		lines.Add(output.Field("report", page).In(output.Files))
	}
	// Address turns the local copy of an output folder in a bucket into its address. If Stored is nil, it returns the folder itself.
	out := j.Stored.Address(own.Out)
	images := relative(j.Data)
	lines.Detailf("") // A pipe gets its own empty line, since it does not show gaps.
	lines.Add(p.next("embed", out, images, "--out", job.RunName(images)+".npy").In(output.Files))
	if own.Recipe.KeepsFeatures() && !bucket.Is(j.Data) && !j.Outline().Catalogue {
		lines.Add(p.suggestFineTuning(ctx, j, own, images, out)...)
	}
	return lines
}

// suggestFineTuning gives the command that fine-tunes all layers of the model in the folder out, and its duration if that is known.
func (p *printer) suggestFineTuning(ctx context.Context, j *job.Job, own job.Run, images, out string) (lines output.Report) {
	tune := output.Line{
		Prefix:   "or train all layers: ",
		Text:     fmt.Sprintf("metrix train %s --from %s", quote(images), quote(out)),
		Short:    p.command("train", images, "--from", out) + "  # fine-tunes all layers",
		Section:  output.Files,
		Verbatim: true,
	}
	expected := p.timeFineTuning(ctx, j, own)
	if expected != nil && expected.Seconds > 0 { // The time is measured only on a CPU.
		tune.Short += " in " + expected.Total()
	}
	lines.Add(tune)
	if expected != nil {
		lines.Detailf("that takes  %v", expected)
	}
	return lines
}

// timeFineTuning estimates how long it takes to fine-tune all layers of a run's model, or returns nil if it cannot. That
// needs a short measurement, during which a terminal shows a line of progress.
func (p *printer) timeFineTuning(ctx context.Context, j *job.Job, own job.Run) *dryrun.Duration {
	if p.console == nil { // The output is no terminal.
		return j.FineTuning(ctx, own.Out)
	}
	ctx, end := p.stage(ctx, estimating)
	defer end()
	return j.FineTuning(ctx, own.Out)
}

// selectionText describes the model that the scores belong to, and how it was selected. o.Model names that model: by its head after a head
// search, and otherwise by its step, as in "step 300". The result is empty if there is nothing to say.
func (o *runOutcome) selectionText() string {
	switch {
	case o.choice == headValidated:
		return "Validation, which selects the head, chose: " + o.Model
	// The head was fitted with the guessed labels of unlabelled images.
	case o.choice == guessesValidated, o.choice == guessesUnvalidated:
		return o.Model
	// A warning already says that no head was validated, or there is no model yet.
	case o.choice == headUnvalidated, o.Model == "":
		return ""
	}
	return o.selectedStepText()
}

// selectedStepText is the selectionText of a run that trains step by step. It begins like "step 300 of 500".
func (o *runOutcome) selectedStepText() string {
	text := fmt.Sprintf("%s of %d", o.Model, o.result.Steps)
	switch {
	case o.SelectedOnTest:
		text += " on the test images"
	case o.choice == lastUnselected: // The evaluations were not used to select a checkpoint.
		text += ", since it is the last"
	}
	if o.stoppedEarly {
		text += " (early stopping)"
	}
	if o.result.Refit != nil {
		text += "; scored, and then refitted with the held-out images"
	}
	return text
}

// scoreTable has a row for each metric and kind of classes (seen or unseen in training), and a column for each model.
func scoreTable(s *summary.Run) []string {
	if len(s.Scores) == 0 {
		return nil
	}
	// ScoresOf is a word for the scored images, such as "test", and Baseline one for the initial model, such as "pretrained".
	headings := []string{s.ScoresOf + " images, in %", s.Baseline, "without mixup", "trained", "standard error"}
	rows := [][]string{headings}
	for _, q := range s.Scores {
		rows = append(rows, metricRow("Recall@1", q, func(m *summary.Score) float64 { return m.RecallAt1 }, q.After.RecallError))
		if q.After.MAP > 0 { // Only re-identification has mAP, which takes the place of MAP@R and has no standard error.
			rows = append(rows, metricRow("mAP", q, func(m *summary.Score) float64 { return m.MAP }, 0))
		} else {
			rows = append(rows, metricRow("MAP@R", q, func(m *summary.Score) float64 { return m.MAPAtR }, q.After.MAPAtRError))
		}
	}
	return align(rows)
}

// metricRow is a row of scoreTable. The cell of a model without scores is empty, and so is that of a standard error of 0.
func metricRow(name string, q summary.QueryScores, metric func(*summary.Score) float64, standardError float64) []string {
	if q.Classes != "" {
		name += ", " + q.Classes + " classes"
	}
	row := []string{name}
	// The scores are those of the initial model, the twin and the trained model. Only the last is never nil.
	for _, score := range []*summary.Score{q.Before, q.WithoutMixup, q.After} {
		cell := ""
		if score != nil {
			cell = report.Percent(metric(score))
		}
		row = append(row, cell)
	}
	if standardError > 0 {
		return append(row, report.Percent(standardError))
	}
	return append(row, "")
}

// align formats rows as lines, with numbers right-aligned under their headings. The first row has the headings. It leaves out empty columns.
func align(rows [][]string) []string {
	headings := rows[0]
	body := rows[1:]
	var text bytes.Buffer
	// The tabwriter adds no padding, and only aligns the first column. Each other cell is padded to the width of its heading.
	w := tabwriter.NewWriter(&text, 0, 0, 0, ' ', 0)
	for _, row := range rows {
		fmt.Fprint(w, row[0], "\t")
		for i := 1; i < len(row); i++ {
			columnHasValues := slices.ContainsFunc(body, func(other []string) bool { return other[i] != "" })
			if columnHasValues {
				fmt.Fprintf(w, "   %*s", len(headings[i]), row[i])
			}
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // Writing to memory cannot fail.
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}

// recallClause is what a sweep says of a run that is done: its Recall@1, beside that of its initial model.
func recallClause(s *summary.Run) string {
	if len(s.Scores) == 0 {
		return s.Verdict
	}
	var clauses []string
	for _, q := range s.Scores {
		clause := report.Percent(q.After.RecallAt1) + " %"
		if len(s.Scores) > 1 {
			clause += " on " + q.Classes + " classes"
		}
		if q.Before != nil {
			clause += fmt.Sprintf(" (%s %s %%)", s.Baseline, report.Percent(q.Before.RecallAt1))
		}
		clauses = append(clauses, clause)
	}
	text := s.ScoresOf + " Recall@1 " + strings.Join(clauses, " and ")
	if s.SelectedOnTest {
		text += ", selected on the test images"
	}
	return text
}
