package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/embeddings/evalset"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// This file builds the reports of metrix eval: for a dataset's own images (evalReport), for stored embeddings (embeddingsReport), and
// for searches in an index (indexReport). All three embed the type scores, whose methods, in the second half of the file, make the lines
// that they share. Detailf adds a line that only a pipe and --verbose get.
//
// A pipe shows a line as Prefix and Text. A terminal shows Label in the margin, and Short in place of Text if it is set. Line.In gives a
// line its section on a terminal, and For(output.Summary) shows it only there. view.Terms has the words for seen and unseen classes.

// show reports a search among a dataset's own images. next is a last line, which the caller supplies.
func (e evalReport) show(view output.Renderer, next output.Line) error {
	if err := e.showRanking(view, e.heading()); err != nil {
		return err
	}
	lines := e.closingLines(view.Terms())
	if g := e.Geometry; g != nil {
		const figures = "alignment %.4f, uniformity %.4f, utilisation %.4f"
		lines.Add(scoreLine("geometry", figures, g.Alignment, g.Uniformity, g.Utilisation))
		lines.Add(scoreLine("", "with mixed embeddings: "+figures, *g.AlignmentMixed, *g.UniformityMixed, *g.UtilisationMixed))
	}
	lines.Add(next.In(output.Scores))
	return view.Show(lines...)
}

// heading says which images a model was scored on.
func (e evalReport) heading() (lines output.Report) {
	part := "all"
	if e.Split != evalset.SplitAll {
		part = e.Split + " split"
	}
	model := func(path string) string {
		if e.published {
			return path
		}
		return fmt.Sprintf("%s (step %d)", path, e.Step)
	}
	data := func(path string) string {
		return fmt.Sprintf("%s of %s, %s of %s", usertext.Count(e.Images, "image", "images"), usertext.Count(e.Classes, "class", "classes"), part, path)
	}
	// relative shortens a path below the working directory.
	lines.Add(
		output.Line{Label: "model", Text: model(e.Checkpoint), Short: model(relative(e.Checkpoint))},
		output.Line{Label: "data", Text: data(e.Data), Short: data(relative(e.Data))},
		galleryLine(e.Gallery),
	)
	for _, note := range e.notes {
		lines.Add(output.FromEvent(note).In(output.Facts))
	}
	return lines
}

// galleryLine returns the line that says what the queries were searched in.
func galleryLine(text string) output.Line {
	return output.Line{Label: "gallery", Prefix: "gallery: ", Text: text}
}

// show reports a search among stored embeddings.
func (e embeddingsReport) show(view output.Renderer) error {
	contents := fmt.Sprintf("%d rows of %d values, %d classes", e.Rows, e.Dim, e.Classes)
	if e.Gallery != "" {
		contents += ", searched in " + e.Gallery
	}
	// e.Gallery is the file of --gallery, whereas e.scores.Gallery describes the gallery in words.
	lines := output.Report{{Label: "queries", Text: e.Embeddings}, {Text: contents}, galleryLine(e.scores.Gallery)}
	for _, path := range e.Normalised {
		lines.Add(output.Line{Label: "note", Text: "the rows of " + path + " were not of unit length and have been normalised"})
	}
	if err := e.showRanking(view, lines); err != nil {
		return err
	}
	return view.Show(e.closingLines(view.Terms())...)
}

// show reports what the searches of queries in an index have answered.
func (r *indexReport) show(view output.Renderer) error {
	var err error
	// Accuracy is nil if the index has the class of no query. There is then no ranking to show.
	if r.Accuracy == nil {
		err = view.Show(r.heading()...)
	} else {
		ranking := r.scores // The copy is changed only for this output.
		// Skipped counts the queries without a match, and Strangers those whose class the index lacks.
		ranking.Metrics.Skipped = max(0, ranking.Metrics.Skipped-r.Strangers) // These queries count as impostors below.
		err = ranking.showRanking(view, r.heading())
	}
	if err != nil {
		return err
	}
	return view.Show(r.thresholdLines()...)
}

// errorRate is a rate of errors at the model's threshold. A pipe lists it, and a terminal's verdict states it.
type errorRate struct {
	scoring.Rate        // Count errors among Of queries
	label        string // names the rate in the list
	verb, object string // the verdict says "VERB 5 % of the OBJECT"; it leaves out a rate without a verb
}

// errorRates returns the rates that the report states for the model's threshold, or nil if the model has none.
func (r *indexReport) errorRates() (rates []errorRate) {
	effect := r.Errors
	if effect == nil {
		return nil
	}
	// Rejected counts the rejections among all queries of known classes, and Lost among those whose predicted class would be right.
	if effect.Rejected.Of > 0 {
		rates = []errorRate{
			{Rate: effect.Rejected, label: "queries of known classes rejected"},
			{Rate: effect.Lost, label: "correct matches rejected", verb: "rejects", object: "correct matches"},
		}
	}
	return append(rates, errorRate{Rate: effect.Accepted, label: "strangers accepted", verb: "accepts", object: r.impostorsWord()})
}

// thresholdLines have the errors at the model's threshold and at others.
func (r *indexReport) thresholdLines() (lines output.Report) {
	rates := r.errorRates()
	if rates == nil {
		lines.Detailf("The model has no threshold, so every query gets a class, even a stranger.")
	} else {
		lines.Detailf("at the threshold %.4f:", r.Errors.Threshold)
	}
	for _, rate := range rates {
		lines.Detailf("  %-33s  %v", rate.label, rate.Rate)
	}
	if r.simulatesImpostors() {
		lines.Detailf("The index has the classes of all queries, so each was also searched without its class, as a stranger. " +
			"These impostors are simulated, and real ones may be accepted more often.")
	}
	if len(r.TradeOff) > 0 {
		lines.Detailf("other thresholds, with rates in percent:")
		lines.Add(output.Line{Label: "others", Section: output.Result, Table: &output.Table{Rows: report.ThresholdTable(r.TradeOff)}})
	}
	lines.Add(r.rateLines()...)
	// The last lines say where the threshold comes from. Calibrated is the checkpoint in which --calibrate has just stored it.
	source := output.Line{Label: "threshold", Prefix: "The threshold ", Section: output.Scores}
	switch {
	case r.Calibrated != "":
		source.Text = fmt.Sprintf("%.4f was calibrated on these queries, and is stored in %s. Repeat exports to use it.", r.Errors.Threshold, r.Calibrated)
		lines.Add(source)
	case r.ThresholdSource != nil:
		source.Text = fmt.Sprintf("%.4f is %v.", r.Errors.Threshold, r.ThresholdSource)
		lines.Add(source)
	}
	if r.Report != "" {
		lines.Detailf("The report %s has it, too.", r.Report)
	}
	lines.Add(output.Conclusion(r.verdict(rates)).For(output.Summary))
	return lines
}

// verdict returns the last sentences of the report: the accuracy, and the errors at the threshold. rates is the result of errorRates.
func (r *indexReport) verdict(rates []errorRate) string {
	text := "The index has the class of no query."
	if a := r.Accuracy; a != nil {
		text = fmt.Sprintf("%s %% of the queries get their class.", report.Percent(a.Share()))
	}
	if rates == nil {
		return text + " The model has no threshold, so an impostor gets a class too."
	}
	var clauses []string
	for _, rate := range rates {
		if rate.verb != "" && rate.Of > 0 {
			clauses = append(clauses, fmt.Sprintf("%s %s %% of the %s", rate.verb, report.Percent(rate.Share()), rate.object))
		}
	}
	if clauses == nil {
		return text
	}
	return text + " The threshold " + strings.Join(clauses, ", and ") + "."
}

// The lines that all three reports share.

// scoreLine returns a line for the section of the scores.
func scoreLine(label, format string, args ...any) output.Line {
	return output.Line{Label: label, Section: output.Scores, Text: fmt.Sprintf(format, args...)}
}

// showRanking shows a heading and the retrieval metrics. Only then does it compute the NMI, which takes far longer, and shows that too.
// The NMI, or normalised mutual information, compares a clustering of the embeddings with their classes.
func (s scores) showRanking(view output.Renderer, heading output.Report) error {
	if err := view.Show(slices.Concat(heading, s.metricLines(view.Terms()))...); err != nil {
		return err
	}
	if err := s.finishNMI(); err != nil { // With --nmi, this sets s.NMI, in this copy of the scores only.
		return err
	}
	var lines output.Report
	if s.NMI != nil {
		lines.Add(output.Line{Label: "NMI", Prefix: "NMI ", Text: fmt.Sprintf("%.2f%%", 100*(*s.NMI))})
	}
	if s.Metrics.Skipped > 0 {
		lines.Detailf("%d embeddings were not used as queries, because no other one has their class%s", s.Metrics.Skipped, s.apartFromHidden())
	}
	if s.Accuracy != nil {
		accuracy := fmt.Sprintf("of the predicted class: %v, without a threshold (eval.prediction: %s)", s.Accuracy, s.Prediction)
		lines.Add(output.Line{Label: "accuracy", Prefix: "accuracy ", Text: accuracy})
	}
	return view.Show(lines...)
}

// apartFromHidden completes a clause which says that some queries are alone in their classes. It is empty unless some of them do have
// a match, which is ignored because it is of their own camera or group.
func (s scores) apartFromHidden() string {
	if s.hidesMatches {
		return " outside their camera or group"
	}
	return ""
}

// metricLines have the table of the retrieval metrics, and the mean over classes where large classes decide Recall@1.
func (s scores) metricLines(terms output.Terms) (lines output.Report) {
	table := report.ScoreTable{Columns: s.Metrics, Rows: s.tableRows("", terms)}
	if s.Reranked != nil { // --rerank adds the scores after k-reciprocal re-ranking.
		table.Rows = append(table.Rows, s.Reranked.tableRows("re-ranked", terms)...)
	}
	lines.Add(output.Gap(output.Scores))
	// Telling leaves out the columns of Recall@K, such as R@1000 of a small set, that are 100 % in every row.
	lines.Add(output.Line{Label: "scores", Section: output.Scores, Table: &output.Table{Rows: table.Telling(), Transposed: true}})
	// Imbalance gives a clause with the mean over classes, or "" if large classes do not dominate. Known and New are the metrics of the
	// classes that are, and are not, in the training split.
	imbalances := []string{scoring.Imbalance(&s.Metrics, "queries")}
	if s.Known != nil {
		imbalances = []string{scoring.Imbalance(s.Known, "queries of seen classes"), scoring.Imbalance(s.New, "queries of unseen classes")}
	}
	for _, clause := range imbalances {
		if clause != "" {
			lines.Add(scoreLine("note", "%s", usertext.Sentence(clause)))
		}
	}
	return lines
}

// tableRows returns the rows that the scores have in the table. terms has the words for seen and unseen classes.
func (s scores) tableRows(title string, terms output.Terms) []report.ScoreRow {
	return report.Rows(title, &scoring.Evaluation{Metrics: s.Metrics, Known: s.Known, New: s.New, Datasets: s.Datasets}, terms)
}

// closingLines follow the ranking of a search among images or stored embeddings.
func (s scores) closingLines(terms output.Terms) (lines output.Report) {
	// rates words the true and the false accept rate. s.Impostors counts the searches by impostors.
	if point := s.Threshold; point != nil {
		effect := fmt.Sprintf("%.3f; in these searches it has %s", point.Threshold, rates(*point, s.Impostors))
		lines.Add(output.Line{Label: "threshold", Prefix: `the model's threshold for "unknown" is `, Text: effect, Section: output.Result})
		lines.Detailf("that threshold is %v", s.ThresholdSource)
	}
	lines.Add(s.rateLines()...)
	lines.Detailf("the search took %.1f s", s.SearchSeconds)
	lines.Add(output.Conclusion(s.recallSentence(terms)).For(output.Summary))
	return lines
}

// recallSentence repeats the first Recall@K of the table, for each kind of classes that has a row there.
func (s scores) recallSentence(terms output.Terms) string {
	text := fmt.Sprintf("%d queries were scored.", s.Metrics.Queries)
	if len(s.Metrics.Recall) > 0 {
		first := s.Metrics.Recall[0]
		clauses := []string{fmt.Sprintf("%s %% on %d queries", report.Percent(first.Value), s.Metrics.Queries)}
		if s.Known != nil && s.New != nil {
			clauses = []string{
				fmt.Sprintf("%s %% on %s classes", report.Percent(s.Known.Recall[0].Value), terms.Seen),
				fmt.Sprintf("%s %% on %s classes", report.Percent(s.New.Recall[0].Value), terms.Unseen),
			}
		}
		text = fmt.Sprintf("Recall@%d is %s.", first.K, strings.Join(clauses, " and "))
	}
	if s.Metrics.Skipped > 0 {
		text += fmt.Sprintf(" %d more queries have no other image of their class%s.", s.Metrics.Skipped, s.apartFromHidden())
	}
	return text
}

// rateLines have the table of true accept rates (TAR) at given false accept rates (FAR), without those that the queries cannot show.
func (s scores) rateLines() (lines output.Report) {
	if len(s.TARAtFAR) == 0 {
		return nil
	}
	lines.Add(output.Line{Label: "rates", Section: output.Scores, Table: &output.Table{Rows: s.rateTable()}})
	if slices.ContainsFunc(s.TARAtFAR, func(p tarAtFAR) bool { return p.TooFewPairs || p.TooFewQueries }) {
		lines.Detailf("a dash means too few queries: these cannot show a FAR below 1 in %d for pairs, or 1 in %d for searches", s.ImpostorPairs, s.Impostors)
	}
	return lines
}
