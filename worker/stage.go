package worker

import (
	"cmp"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	phase "github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/run"
)

// activity is what a worker is doing now, for the run's status. A stage is a part of the run, such as reading data or training. A phase
// is a counted piece of work within a stage, such as embedding the images of an evaluation.
type activity struct {
	stage string
	phase phase.Status // the stage's latest phase; a finished one stays, since other ranks may still work on their shares

	firstStep run.Step  // the first step that this generation has finished, which also compiles and connects
	firstAt   time.Time // when that step ended; zero until then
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

// describe returns the stage and its progress after step, of total steps. refit is nil if the run has no refit. A refit grows with the
// steps of the best model. Any step may become the best, so the time left assumes the longest refit.
func (a *activity) describe(step, total run.Step, refit refitLength) api.Stage {
	s := a.phase
	// During training, the progress is that of the steps, unless a phase is under way.
	if a.stage == phase.Training && s.Finished() {
		s = phase.Status{What: phase.Steps, Done: int(step), Total: int(total), Estimate: a.timeFor(step, total-step)}
	}
	stepsLeft := total - step
	if refit != nil {
		stepsLeft += run.Step(refit(int64(total)))
	}
	runTimeLeft := a.timeFor(step, stepsLeft)
	if runTimeLeft > 0 { // The run cannot end before the phase. 0 means unknown, and stays.
		runTimeLeft = max(runTimeLeft, s.Left())
	}
	return api.Stage{
		Name: cmp.Or(s.Stage, a.stage, phase.ReadingData), // A worker that has entered no stage yet is reading its data.
		Unit: s.What, Done: s.Done, Total: s.Total, SecondsLeft: s.Left().Seconds(), Shared: s.Shared,
		RunSecondsLeft: runTimeLeft.Seconds(),
	}
}

// timeFor estimates how long the given number of further steps takes, with evaluations at their rate so far. done is the current step.
// The result is 0 before the second step.
func (a *activity) timeFor(done, steps run.Step) time.Duration {
	if a.firstAt.IsZero() || done <= a.firstStep {
		return 0
	}
	return time.Since(a.firstAt) / time.Duration(done-a.firstStep) * time.Duration(steps)
}
