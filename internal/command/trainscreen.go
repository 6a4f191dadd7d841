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
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// This file has what only a brief printer shows of metrix train. A default run must fit 100 columns and 30 lines.

// estimating is the live line while the speed of this machine is measured.
const estimating = "estimating the time"

// introduce shows the data and the model of a job.
func (p *printer) introduce(j *job.Job) {
	if !p.brief {
		return
	}
	r, plan := j.Recipe, j.Split
	data := fmt.Sprintf("%d images of %d classes", len(plan.Pool.Images), len(plan.Pool.Classes))
	switch {
	case plan.Unscored():
		data += fmt.Sprintf(", and %d unlabelled ones", plan.Guessed)
	case plan.Guessed > 0:
		data += fmt.Sprintf(": %d for training, %d test queries; and %d unlabelled ones", len(plan.Test.Train), len(plan.Test.Queries), plan.Guessed)
	case r.Data.Protocol != recipe.ProtocolAll:
		data += fmt.Sprintf(": %d for %s, %d test queries", len(plan.Test.Train), plan.UseOfTrain(), len(plan.Test.Queries))
	}
	p.Tell(event.About("data", data))

	start, _, _ := strings.Cut(r.Model.Pretrained, "@") // without its commit
	model := fmt.Sprintf("%s, %s px, %d dimensions; %s", cmp.Or(j.From, relative(start), r.Model.Arch), j.ImageSize(), r.Model.Dim, summary.Method(r))
	if !r.Searches() {
		model += fmt.Sprintf(" for %d steps", j.Needs.Steps)
	}
	if r.Workers > 1 {
		model += fmt.Sprintf(" on %d workers", r.Workers)
	}
	p.Tell(event.About("model", model))
}

// outcome shows what needs attention, the files, the next commands, and last the result. page is the report, if there is one.
func (p *printer) outcome(ctx context.Context, j *job.Job, own job.Run, s *summary.Run, page string) {
	if p.inSweep {
		p.console.Paragraph(console.Plain, "done", j.Stored.Address(own.Out)+": "+scoreLine(s))
		return
	}
	next := p.nextCommands(ctx, j, own)
	p.attention(s)
	fmt.Fprintln(p.out)
	if page != "" {
		p.field("report", page)
	}
	p.console.Lines(console.Plain, "next", next...)
	p.result(own, s)
}

// attention shows the warnings of a run.
func (p *printer) attention(s *summary.Run) {
	if len(s.Warnings) > 0 {
		fmt.Fprintln(p.out)
	}
	for _, w := range s.Warnings {
		p.tellBriefly(event.Event{Kind: event.Warning, Text: w.Text, Remedy: w.Remedy})
	}
}

// result shows the scores of a run, and its verdict.
func (p *printer) result(own job.Run, s *summary.Run) {
	fmt.Fprintln(p.out)
	if text := selection(own, s); text != "" {
		p.Tell(event.About("selected", text))
	}
	p.console.Lines(console.Plain, "scores", scoreTable(s)...)
	if test := own.Result.TestScores(); test != nil {
		for _, d := range test.Datasets {
			recall, _ := d.Metrics.RecallAt(1)
			p.console.Paragraph(console.Plain, "dataset", fmt.Sprintf("%s: Recall@1 %.1f %%, MAP@R %.1f %%", d.Name, 100*recall, 100*d.Metrics.MAPAtR))
		}
	}
	style := console.Good
	if slices.ContainsFunc(s.Scores, lacksGain) {
		style = console.Plain
	}
	p.console.Paragraph(style, "result", s.Verdict)
}

func lacksGain(q summary.QueryScores) bool {
	return q.TrainingGain == nil || q.TrainingGain.Verdict != scoring.Better
}

// nextCommands are those of advise, as lines for a shell.
func (p *printer) nextCommands(ctx context.Context, j *job.Job, own job.Run) []string {
	out, images := j.Stored.Address(own.Out), relative(j.Data)
	commands := []string{p.command("embed", out, images, "--out", job.RunName(images)+".npy")}
	if !own.Recipe.KeepsFeatures() || bucket.Is(j.Data) || j.Outline().Catalogue {
		return commands
	}
	tune := p.command("train", images, "--from", out) + "  # fine-tunes all layers"
	ctx, end := p.stage(ctx, estimating)
	defer end()
	if expected := j.FineTuning(ctx, own.Out); expected != nil && expected.Seconds > 0 { // it is measured only on a CPU
		tune += " in " + expected.Total()
	}
	return append(commands, tune)
}

// selection says which model the scores are of.
func selection(own job.Run, s *summary.Run) string {
	switch {
	case own.Recipe.Searches() && len(s.Candidates) > 1 && s.Candidates[1].Guessed > 0:
		return s.Model
	case own.Recipe.Searches() && len(s.Candidates) > 1:
		return "Validation, which selects the head, chose: " + s.Model
	case own.Recipe.Searches() || s.Model == "":
		return ""
	}
	text := fmt.Sprintf("%s of %d", s.Model, own.Result.Steps)
	switch {
	case s.SelectedOnTest:
		text += " on the test images"
	case !own.Result.Selects(own.Recipe):
		text += ", since it is the last"
	}
	if int64(own.Result.Steps) < own.Steps {
		text += " (early stopping)"
	}
	if own.Result.Refit != nil {
		text += "; scored, and then refitted with the held-out images"
	}
	return text
}

// scoreTable has a row for each metric and kind of classes, and a column for each model.
func scoreTable(s *summary.Run) []string {
	if len(s.Scores) == 0 {
		return nil
	}
	rows := [][]string{{s.ScoresOf + " images, in %", s.Baseline, "without mixup", "trained", "standard error"}}
	for _, c := range s.Scores {
		add := func(name string, metric func(*summary.Score) float64, standardError float64) {
			if c.Classes != "" {
				name += ", " + c.Classes + " classes"
			}
			row := []string{name, "", "", "", ""}
			for i, score := range []*summary.Score{c.Before, c.WithoutMixup, c.After} {
				if score != nil {
					row[1+i] = fmt.Sprintf("%.1f", 100*metric(score))
				}
			}
			if standardError > 0 {
				row[4] = fmt.Sprintf("%.1f", 100*standardError)
			}
			rows = append(rows, row)
		}
		add("Recall@1", func(s *summary.Score) float64 { return s.RecallAt1 }, c.After.RecallError)
		if c.After.MAP > 0 {
			add("mAP", func(s *summary.Score) float64 { return s.MAP }, 0)
		} else {
			add("MAP@R", func(s *summary.Score) float64 { return s.MAPAtR }, c.After.MAPAtRError)
		}
	}
	return align(rows)
}

// align sets numbers right under their headings, and leaves out empty columns.
func align(rows [][]string) []string {
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 0, 0, ' ', 0)
	for _, row := range rows {
		fmt.Fprint(w, row[0], "\t")
		for i := 1; i < len(row); i++ {
			if slices.ContainsFunc(rows[1:], func(other []string) bool { return other[i] != "" }) {
				fmt.Fprintf(w, "   %*s", len(rows[0][i]), row[i])
			}
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // to memory
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}
