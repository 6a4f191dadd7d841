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

// bar shows one run: in the live line of a terminal, or else in a line now and then. It implements launch.Screen.
type bar struct {
	view  *printer
	begin time.Time
	// last is the time of the last line of progress.
	last  time.Time
	shown int64 // step of the last line, which is not written again during an evaluation
	// score, fault and warning are the last texts of their kinds, so that each is told only once.
	score   string
	fault   string
	warning string
	did     string          // the last line about long work beside the steps
	logged  map[string]bool // the kinds of work that have had a line
}

func (p *printer) progress() *bar {
	p.live(progress.Status{Stage: progress.Starting})
	return &bar{view: p, begin: time.Now(), logged: map[string]bool{}}
}

// Update shows what the coordinator knows. total is the number of steps of the run.
func (b *bar) Update(s *api.RunStatus, total int64) {
	if s == nil {
		return
	}
	if s.Last != nil && total > 1 { // A head search has one step, and prints its own tables.
		b.noteScore(s.Last)
	}
	b.noteProblems(s)
	if b.view.console != nil {
		b.draw(s)
	} else if time.Since(b.last) >= firstLine {
		b.log(s, total)
	}
}

// noteScore tells a new score.
func (b *bar) noteScore(last *api.Score) {
	score := fmt.Sprintf("R@1 %.1f%%", 100*last.RecallAt1)
	var m scoring.Reported
	if json.Unmarshal(last.Metrics, &m) == nil && m.SampledFrom > 0 {
		score += fmt.Sprintf(", standard error %.1f (%d of %d queries)", 100*m.StandardError(), m.Queries+m.Skipped, m.SampledFrom)
	}
	score += onImages(last)
	if score != b.score {
		b.score = score
		b.Note(event.Event{Text: fmt.Sprintf("step %d: %s", last.Step, score)})
	}
}

// noteProblems tells new faults and warnings of the workers.
func (b *bar) noteProblems(s *api.RunStatus) {
	fault := strings.Join(faults(s), "; ")
	if fault != "" && fault != b.fault {
		e := event.Event{Kind: event.Warning, Code: event.Incident, Prefix: "FAULT: ", Text: fault, Remedy: "Test that machine with `metrix doctor`."}
		if s.Members[0].Progress.Unwritable {
			e.Remedy = "Free space there, or mount it again; training continues meanwhile."
		}
		b.Note(e)
	}
	b.fault = fault
	if text := modelWarning(s); text != "" && text != b.warning {
		b.warning = text
		e := event.Warn(text)
		e.Code = event.Incident
		e.Lasting = true
		b.Note(e)
	}
}

// draw sets the live line.
func (b *bar) draw(s *api.RunStatus) {
	// stage.Of derives the run's stage and the progress within it. A run that is in no stage is shown as writing its results.
	now := stage.Of(s)
	now.Stage = cmp.Or(now.Stage, progress.Writing)
	var figures []string
	if now.What == progress.Steps {
		if s.Last != nil && now.Stage == progress.Training { // A refit's score is on its training images, so it is not shown.
			figures = append(figures, fmt.Sprintf("R@1 %.1f", 100*s.Last.RecallAt1))
		}
		figures = append(figures, stepFigures(s)...)
	}
	b.view.live(now, figures...)
}

// log writes a line if there is news.
func (b *bar) log(s *api.RunStatus, total int64) {
	// Doing describes long work other than training steps. Its line takes the place of the steps'.
	if len(s.Members) > 0 && s.Members[0].Progress.Doing != "" {
		doing := usertext.Line(s.Members[0].Progress.Doing)
		work := stage.Of(s).What
		if time.Since(b.begin) >= firstLine && doing != b.did && b.isDue(work) {
			b.did = doing
			b.logLine(work, doing)
		}
		return
	}
	figures := stepFigures(s)
	// A head search, whose total is 1, has no steps to report.
	if len(figures) == 0 || total == 1 || int64(s.Step) == b.shown || !b.isDue(progress.Steps) {
		return
	}
	if now := stage.Of(s); now.What == progress.Steps && now.Left() > 0 {
		figures = append(figures, fmt.Sprintf("%v left", now.Left().Round(time.Second)))
	}
	b.shown = int64(s.Step)
	b.logLine(progress.Steps, append([]string{fmt.Sprintf("step %d of %d", s.Step, total)}, figures...)...)
}

// isDue reports whether a kind of work gets a line now.
func (b *bar) isDue(work string) bool { return !b.logged[work] || time.Since(b.last) >= lineInterval }

func (b *bar) logLine(work string, figures ...string) {
	b.logged[work] = true
	b.last = time.Now()
	b.Note(event.OfProgress(figures...))
}

// Note writes a line of its own above the live line.
func (b *bar) Note(e event.Event) {
	e.Prefix = "  " + e.Prefix
	b.view.Send(e)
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
