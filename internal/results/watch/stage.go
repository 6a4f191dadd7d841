package watch

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/stage"
)

// Stage is the card with which the dashboard opens: what a run is doing now. The templates read its fields.
type Stage struct {
	Label       string   // names the run if there are several
	Title       string   // what the run is doing, or why nothing is known of that
	Active      bool     // work is under way, or is about to go on
	Done, Total int      // the units of that work; 0 if it is not counted
	Count       string   // the work in words, such as "3 of 40 steps"
	Left        string   // the estimated time until the work is done; empty if it is unknown
	Figures     []Figure // the step, the loss, the scores and so on
	Faults      []string // why the run has failed, and the faults that its workers report
	Advice      string   // what the user should do; empty if nothing
}

// Figure is a named value.
type Figure struct{ Name, Value string }

// Current returns the stages of the runs that are active or have failed, or else the stage of the newest run.
func (p *Page) Current() (all []Stage) {
	// A section is a run on the page, and the newest comes first. Status is the coordinators' view of the run, or nil.
	for _, section := range p.Sections() {
		if section.Status != nil && section.Status.Phase != api.Finished {
			all = append(all, p.stageOf(section.Run))
		}
	}
	if len(all) == 0 && len(p.Runs) > 0 {
		all = append(all, p.stageOf(p.Runs[len(p.Runs)-1]))
	}
	return all
}

// stageOf returns the card of a run. Without a status from the coordinators, the card only says why there is none, and has the figures.
func (p *Page) stageOf(r *Run) Stage {
	card := Stage{Title: "No coordinator answers", Figures: r.figures()}
	if len(p.Runs) > 1 {
		card.Label = r.Name
	}
	if r.Ended { // The dashboard no longer follows the run's coordinators.
		card.Title = "Ended"
	}
	if r.Status == nil {
		return card
	}
	// The run had begun, and has lost all its workers.
	if r.isDeserted() {
		return p.withoutWorkersStage(card)
	}
	// now is the progress of the work that rank 0 reports in its heartbeats. Its Stage is empty once the run is over.
	now := stage.Of(r.Status)
	card.Title = usertext.Capital(cmp.Or(now.Stage, string(r.Status.Phase)))
	card.Active = now.Stage != ""
	card.Done, card.Total = now.Done, now.Total
	card.Count = now.What // What names the units of the work, such as "steps".
	if now.Total > 0 {
		card.Count = fmt.Sprintf("%d of %d %s", now.Done, now.Total, now.What)
	}
	if left := now.LeftText(); left != "" {
		card.Left = "about " + left
	}
	if r.Status.Phase == api.Failed {
		card.Faults = append(card.Faults, r.Status.Reason)
	}
	for _, m := range r.Status.Members {
		if m.Progress.Fault != "" {
			card.Faults = append(card.Faults, m.Worker+": "+m.Progress.Fault)
		}
	}
	return card
}

// withoutWorkersStage completes the stage of a run without workers.
func (p *Page) withoutWorkersStage(card Stage) Stage {
	// Continuation is set if a command such as metrix train serves the dashboard. That command restarts its workers, or ends. If a
	// coordinator serves it, nothing does, so the user must act.
	if p.Continuation != nil {
		card.Title = "Waiting for workers"
		card.Active = true
		return card
	}
	card.Title = "Cut off"
	card.Advice = "The run has no worker left. Repeat the commands that started its workers, and it continues from the last checkpoint. " +
		"A Kubernetes Job does that itself, unless it has failed."
	return card
}

// LastKnown returns the stages for a page whose server no longer answers: only the label and the figures, without the speed.
func (p *Page) LastKnown() []Stage {
	all := p.Current()
	for i, s := range all {
		all[i] = Stage{Label: s.Label, Figures: slices.DeleteFunc(s.Figures, func(f Figure) bool { return f.Name == speedFigureName })}
	}
	return slices.DeleteFunc(all, func(s Stage) bool { return len(s.Figures) == 0 })
}

// speedFigureName names the figure that LastKnown leaves out, since it would suggest that the run goes on.
const speedFigureName = "Images per second"

// figures returns the figures that the run has so far, such as its step, loss and Recall@1.
func (r *Run) figures() (all []Figure) {
	add := func(name, format string, values ...any) {
		all = append(all, Figure{name, fmt.Sprintf(format, values...)})
	}
	// Points are the points of the training curves, and Total is the number of steps of the run.
	if points := r.History.Points; len(points) > 0 && r.History.Total > 1 { // a head search counts as one step
		last := points[len(points)-1]
		add("Step", "%d of %d", r.Step(), r.History.Total)
		add("Loss", "%.4g", last.Loss)
		add(speedFigureName, "%.0f", last.ImagesPerSecond)
	}
	if scores := r.History.Scores; len(scores) > 0 && scores[0].Step == 0 {
		add("Initial Recall@1 ("+r.Images()+" images)", "%.1f %%", 100*scores[0].RecallAt1)
	}
	// The headline is the Recall@1 of the model that the run keeps.
	if f := r.headline(); f.Value != "" && r.Step() > 0 {
		all = append(all, f)
	}
	if r.Status == nil {
		return all
	}
	if c := r.Status.Checkpoint; c != nil && c.Step > 0 {
		add("Last checkpoint", "step %d", c.Step)
	}
	return all
}

// addWarnings adds the warnings of a run's workers to the page, each text once. s may be nil.
func (p *Page) addWarnings(s *api.RunStatus) {
	if s == nil {
		return
	}
	for _, m := range s.Members {
		if text := m.Progress.Warning; text != "" && !slices.Contains(p.Warnings, text) {
			p.Warnings = append(p.Warnings, text)
		}
	}
}
