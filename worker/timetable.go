package worker

import (
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// timetable says after which steps an evaluation or a checkpoint is due, and when the run is over.
type timetable struct {
	train        recipe.Train
	epoch, total run.Step    // steps of an epoch, and of the whole run
	twoHeads     bool        // the last step replaces the head, and model selection compares the two
	refits       refitLength // nil unless a refit run follows
}

// refitLength returns the number of steps of the refit of a model that was trained for the given number of steps.
type refitLength func(steps int64) int64

func newTimetable(t *method.Training) timetable {
	times := timetable{train: t.Recipe.Train, epoch: run.Step(t.Sampler.StepsPerEpoch()), total: t.Total, twoHeads: t.EvaluatesBeforeLast}
	if split.HasRefitRun(t.Recipe, t.Plan) {
		times.refits = t.Plan.RefitSteps
	}
	return times
}

// evaluates reports whether the state after the given step is evaluated.
func (t *timetable) evaluates(step run.Step) bool {
	return t.regular(step) || t.twoHeads && step == t.total-1
}

// regular reports whether a step has one of the evaluations that early stopping counts: before the first step, after the last, and as
// often as the recipe says.
func (t *timetable) regular(step run.Step) bool {
	return method.IsEvaluated(t.train, step, t.epoch, t.total)
}

// saves reports whether the recipe asks for a checkpoint after the given step.
func (t *timetable) saves(step run.Step) bool {
	return step < t.total && every(run.Step(t.train.CheckpointEverySteps), step)
}

func every(n, step run.Step) bool { return n > 0 && step%n == 0 }

// over reports whether a state is the run's last: all steps are done, or early stopping ends the run.
func (t *timetable) over(s *state) bool {
	return s.step == t.total || s.evaluated && method.StopsEarly(t.train, s.best.BestAt, s.step, t.epoch, t.total)
}
