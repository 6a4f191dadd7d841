package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/stage"
)

// runProgress shows one run: in the live line of a terminal, which is redrawn in place, or else in a line now and then. It
// implements launch.Screen, whose Update is called with each new status of the run.
type runProgress struct {
	view    *printer  // the command's output; its console is nil without a terminal
	beganAt time.Time // when the run began to be shown

	// These fields describe the last line of progress, which a printer without a terminal writes.
	lastLineAt   time.Time
	lastStep     int64           // its step, which is not written again during an evaluation
	lastWorkText string          // its text, if it was about long work other than steps
	loggedWork   map[string]bool // the kinds of work that have had a line, by progress.Status.What

	// These are the last texts of their kinds, so that each is told only once.
	lastScore, lastFault, lastWarning string
}

// progress begins to show a run, which is starting.
func (p *printer) progress() *runProgress {
	p.live(progress.Status{Stage: progress.Starting})
	return &runProgress{view: p, beganAt: time.Now(), loggedWork: map[string]bool{}}
}

// Update shows what the coordinator knows of the run. s may be nil. s.Last is the latest evaluation, or nil if there has been none.
func (r *runProgress) Update(s *api.RunStatus, totalSteps int64) {
	if s == nil {
		return
	}
	if s.Last != nil && totalSteps > 1 { // A head search has one step, and prints its own tables.
		r.noteScore(s.Last)
	}
	r.noteProblems(s)
	// Without a terminal, lines are at least firstLine apart, which is a few seconds.
	if onTerminal := r.view.console != nil; onTerminal {
		r.draw(s)
	} else if time.Since(r.lastLineAt) >= firstLine {
		r.logNews(s, totalSteps)
	}
}

// noteScore prints the Recall@1 of the latest evaluation, unless its text is that of the one before.
func (r *runProgress) noteScore(last *api.Score) {
	score := fmt.Sprintf("R@1 %.1f%%", 100*last.RecallAt1)
	// SampledFrom is the number of all queries, if the evaluation took only a sample of them.
	var m scoring.Reported
	if json.Unmarshal(last.Metrics, &m) == nil && m.SampledFrom > 0 {
		score += fmt.Sprintf(", standard error %.1f (%d of %d queries)", 100*m.StandardError(), m.Queries+m.Skipped, m.SampledFrom)
	}
	score += scoreImagesPhrase(last) // such as " on test images"
	if score != r.lastScore {
		r.lastScore = score
		r.Note(event.Event{Text: fmt.Sprintf("step %d: %s", last.Step, score)})
	}
}

// noteProblems prints what the workers report, if it has changed. A fault is a problem of a worker's machine, and is printed again if it
// returns. A warning is about the model or the network.
func (r *runProgress) noteProblems(s *api.RunStatus) {
	fault := strings.Join(faults(s), "; ")
	if fault != "" && fault != r.lastFault {
		e := event.Event{Kind: event.Warning, Code: event.Incident, Prefix: "FAULT: ", Text: fault, Remedy: "Test that machine with `metrix doctor`."}
		if s.Members[0].Progress.Unwritable { // It cannot write the output folder. A fault implies that there are members.
			e.Remedy = "Free space there, or mount it again; training continues meanwhile."
		}
		r.Note(e)
	}
	r.lastFault = fault
	if text := modelWarning(s); text != "" && text != r.lastWarning {
		r.lastWarning = text
		e := event.Warn(text)
		e.Code = event.Incident
		e.Lasting = true // The warning still holds after a resume.
		r.Note(e)
	}
}

// draw sets the live line.
func (r *runProgress) draw(s *api.RunStatus) {
	// stage.Of derives the run's stage and the progress within it. A run that is in no stage is shown as writing its results.
	current := stage.Of(s)
	current.Stage = cmp.Or(current.Stage, progress.Writing)
	var figures []string
	// What says what the progress counts. The figures that follow the progress bar are shown only while it counts training steps.
	if current.What == progress.Steps {
		if s.Last != nil && current.Stage == progress.Training { // A refit's score is on its training images, so it is not shown.
			figures = append(figures, fmt.Sprintf("R@1 %.1f", 100*s.Last.RecallAt1))
		}
		figures = append(figures, stepFigures(s)...)
	}
	r.view.live(current, figures...)
}

// logNews writes a line of progress to an output that is no terminal, if something has changed and a line is due.
func (r *runProgress) logNews(s *api.RunStatus, totalSteps int64) {
	// Doing describes long work other than training steps, such as an evaluation. Its line takes the place of the steps', but not
	// within the delay firstLine after the start.
	if len(s.Members) > 0 && s.Members[0].Progress.Doing != "" {
		doing := usertext.Line(s.Members[0].Progress.Doing)
		kind := stage.Of(s).What
		if time.Since(r.beganAt) >= firstLine && doing != r.lastWorkText && r.isDue(kind) {
			r.lastWorkText = doing
			r.logLine(kind, doing)
		}
		return
	}
	figures := stepFigures(s)
	// A head search, which counts as one step, has no steps to report.
	hasNews := len(figures) > 0 && totalSteps != 1 && int64(s.Step) != r.lastStep
	if !hasNews || !r.isDue(progress.Steps) {
		return
	}
	if current := stage.Of(s); current.What == progress.Steps && current.Left() > 0 {
		figures = append(figures, fmt.Sprintf("%v left", current.Left().Round(time.Second)))
	}
	r.lastStep = int64(s.Step)
	r.logLine(progress.Steps, append([]string{fmt.Sprintf("step %d of %d", s.Step, totalSteps)}, figures...)...)
}

// isDue reports whether a kind of work gets a line now: if it has had none yet, or the last line of any kind is old enough.
func (r *runProgress) isDue(work string) bool {
	return !r.loggedWork[work] || time.Since(r.lastLineAt) >= lineInterval
}

// logLine writes a line of figures, and records that this kind of work has had one.
func (r *runProgress) logLine(work string, figures ...string) {
	r.loggedWork[work] = true
	r.lastLineAt = time.Now()
	r.Note(event.OfProgress(figures...))
}

// Note writes a line of its own above the live line.
func (r *runProgress) Note(e event.Event) {
	e.Prefix = "  " + e.Prefix
	r.view.Send(e)
}

// stepFigures are the loss and the throughput, as far as they are known. A run that has just begun or resumed has neither.
func stepFigures(s *api.RunStatus) []string {
	if s.Phase != api.Running || s.Step == 0 || s.Loss == 0 && s.ImagesPerSecond == 0 {
		return nil
	}
	figures := []string{fmt.Sprintf("loss %.4f", float64(s.Loss))}
	if s.ImagesPerSecond > 0 { // The throughput is known from the second step on.
		figures = append(figures, fmt.Sprintf("%.0f images/s", s.ImagesPerSecond))
	}
	return figures
}
