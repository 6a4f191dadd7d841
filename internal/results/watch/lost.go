package watch

import (
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
)

// lossesKept is how many lost workers of a run the dashboard names. Earlier losses show only in the run's events.
const lossesKept = 5

// Loss is a worker that has left a run before its end.
type Loss struct {
	Worker, Host string
	Step         int64  // the last step that was published before the loss
	Reason       string // the reason given in the first plan without the worker
}

// takePlan notes the members that a new plan lacks.
func (e *entry) takePlan(plan api.Plan) {
	e.finished = plan.Phase == api.Finished
	if plan.Phase.Over() { // The workers leave now. A resume begins with others.
		e.members = nil
		return
	}
	for _, m := range e.members {
		if !plan.Has(m.Worker) {
			e.lostWorkers = append(e.lostWorkers, Loss{m.Worker, m.Host, e.history.LastStep(), plan.Reason})
		}
	}
	e.lostWorkers = slices.Clone(e.lostWorkers[max(0, len(e.lostWorkers)-lossesKept):]) // A page may still show the old list.
	e.members = plan.Members
}

// Lost returns the workers that a run has lost, the last one first. It is empty once the run has finished.
func (r *Run) Lost() []Loss {
	if r.Status == nil || r.Status.Phase == api.Finished {
		return nil
	}
	lost := slices.Clone(r.Losses)
	slices.Reverse(lost)
	return lost
}

// isDeserted reports whether a run that had begun has lost all of its workers.
func (r *Run) isDeserted() bool {
	s := r.Status
	return s != nil && s.Phase == api.Waiting && len(s.Members) == 0 && (len(r.Losses) > 0 || s.Checkpoint != nil || r.Step() > 0)
}
