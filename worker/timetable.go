package worker

import (
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// timetable says after which steps something is due.
type timetable struct {
	train        recipe.Train
	epoch, total run.Step // steps of an epoch, and of the whole run
	twoHeads     bool     // the last step replaces the head, and model selection compares the two
}

func newTimetable(r *recipe.Recipe, epoch int) timetable {
	_, last := r.Whitening()
	return timetable{train: r.Train, epoch: run.Step(epoch), total: run.Step(r.Steps(epoch)), twoHeads: last && !r.DeliversLast()}
}

// evaluates reports whether the state after so many steps is evaluated.
func (t *timetable) evaluates(step run.Step) bool {
	return t.regular(step) || t.twoHeads && step == t.total-1
}

// regular reports whether a step has one of the evaluations that early stopping counts: before the first step, after the last, and as
// often as the recipe says.
func (t *timetable) regular(step run.Step) bool {
	return step == 0 || step == t.total || every(run.Step(t.train.EvalEverySteps), step) || every(run.Step(t.train.EvalEveryEpochs)*t.epoch, step)
}

// saves reports whether the recipe asks for a checkpoint of the state after so many steps.
func (t *timetable) saves(step run.Step) bool {
	return step < t.total && every(run.Step(t.train.CheckpointEverySteps), step)
}

func every(n, step run.Step) bool { return n > 0 && step%n == 0 }

// over reports whether a state is the last: all steps are done, or the last evaluations were none the better.
func (t *timetable) over(s *state) bool {
	patience := t.train.Patience
	if s.step == t.total || patience == 0 || !s.evaluated {
		return s.step == t.total
	}
	for step := s.best.BestAt + 1; step <= s.step; step++ {
		if t.regular(step) {
			patience--
		}
	}
	return patience <= 0
}
