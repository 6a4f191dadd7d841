package worker

import (
	"cmp"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	phase "github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/run"
)

// activity is what a worker does just now, for those who watch the run.
type activity struct {
	stage string
	phase phase.Status // the latest of the stage. A finished one stays, since other ranks may still work on their shares

	firstStep run.Step // the first that this generation has finished, which also compiles and connects
	firstAt   time.Time
}

// enter begins a stage, and tells the coordinator.
func (t *trainer) enter(stage string) {
	t.activity.stage = stage
	t.activity.phase = phase.Status{}
	t.report()
}

// stepped notes that a step is done.
func (a *activity) stepped(step run.Step) {
	if a.firstAt.IsZero() {
		a.firstStep = step
		a.firstAt = time.Now()
	}
}

// describe returns the stage after so many steps. The time left of training includes evaluations at their rate so far.
func (a *activity) describe(step, total run.Step) api.Stage {
	s := a.phase
	if a.stage == phase.Training && s.Finished() {
		s = phase.Status{What: phase.Steps, Done: int(step), Total: int(total)}
		if !a.firstAt.IsZero() && step > a.firstStep {
			s.Estimate = time.Since(a.firstAt) / time.Duration(step-a.firstStep) * time.Duration(total-step)
		}
	}
	return api.Stage{
		Name: cmp.Or(s.Stage, a.stage, phase.ReadingData), Unit: s.What, Done: s.Done, Total: s.Total, SecondsLeft: s.Left().Seconds(), Shared: s.Shared,
	}
}
