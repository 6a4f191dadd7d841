package scoring

import (
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// Selection is the best of the evaluations so far. Workers, results and reports all choose with it.
type Selection struct {
	Best   float64 // the Recall@1 of the best model; -1 if no model is the best yet
	BestAt run.Step
	Merit  float64 `json:",omitzero"` // to beat
	Floor  Jobs    `json:",omitzero"` // the scores of step 0
}

// Offer reports whether an evaluation is the best so far, by the rule of Jobs.Merit. The best one is the best again if it is repeated, as
// after the loss of rank 0.
func (s *Selection) Offer(r *recipe.Recipe, e *Evaluation) bool {
	if compat.Of(r).SelectsByRecall {
		return s.offerByRecall(r, e)
	}
	e = e.Compared()
	scores := ScoresOf(e)
	merit := scores.Merit(e.Step > 0, s.Floor, compat.Of(r).StrictSelection)
	switch {
	case e.Step == 0:
		if r.Model.Pretrained == "" { // random weights are nothing to fall back on, so they veto nothing
			return false
		}
		s.Floor = scores
		if r.DeliversLast() && !r.Searches() {
			return false
		}
	case r.DeliversLast(), s.Best < 0:
	case merit < s.Merit, merit == s.Merit && e.Step != s.BestAt:
		return false
	}
	s.Best, s.BestAt, s.Merit = e.RecallAt1(), e.Step, merit
	return true
}

// offerByRecall is Offer up to version 4: by Recall@1, and without a loss against a pretrained model on known or new classes.
func (s *Selection) offerByRecall(r *recipe.Recipe, e *Evaluation) bool {
	margin := e.Margin
	e = e.Compared()
	recall, scores := e.RecallAt1(), e.Jobs()
	if scores == (Jobs{}) && (margin > 0 || s.Floor != Jobs{}) { // the model of another run has a floor in any case
		scores.Known = tally(&e.Metrics)
	}
	switch {
	case e.Step == 0:
		random := r.Model.Pretrained == ""
		if !random || compat.Of(r).StrictSelection { // random weights are nothing to fall back on, so they veto nothing
			s.Floor = scores
		}
		if random || r.DeliversLast() && !r.Searches() {
			return false
		}
	case r.DeliversLast():
	case scores.Worse(s.Floor, compat.Of(r).StrictSelection), recall < s.Best, recall == s.Best && e.Step != s.BestAt:
		return false
	}
	s.Best, s.BestAt = recall+margin, e.Step
	return true
}

// TakeEvaluations takes over what the step log says of the evaluations and of broken images. The best model is in a folder.
func TakeEvaluations(r *Result, best string, records []StepRecord, isBest func(*Evaluation) bool) {
	for _, rec := range records {
		r.Replaced += rec.Replaced
		e := rec.Evaluation
		if e == nil {
			continue
		}
		if e.Step == 0 {
			r.Untrained = e
		} else {
			r.Final = e
		}
		if isBest(e) {
			r.Best, r.BestCheckpoint = e, best
		}
	}
}
