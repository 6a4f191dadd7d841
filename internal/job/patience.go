package job

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/internal/message/event"
)

// train.patience (early stopping) can decide whether a new run holds out validation images. A resume may change that key, but not the split.

// endlessPatience is the largest train.patience.
const endlessPatience = 1_000_000

// keepValidation gives a resumed run a train.patience that fits its split, so that its stored recipe still repeats the run.
func (p *preparation) keepValidation(context.Context) error {
	r, plan := p.Recipe, p.Split
	if p.Purpose == Work || p.Begun == nil || plan == nil || !plan.HasBegun() || !plan.ValidatesOnlyIfAsked() {
		return nil
	}
	switch asksNow, askedAtStart := r.AsksForValidation(), p.Begun.AsksForValidation(); {
	case asksNow && !askedAtStart:
		r.Train.Patience = 0
		warning := event.Warn("")
		warning.Remedy = "For early stopping, start a new run."
		p.send(warning, "train.patience stays 0, since the run began without validation images")
	case askedAtStart && !asksNow:
		r.Train.Patience = endlessPatience
		p.send(event.Note(""), fmt.Sprintf("train.patience is %d instead of 0, so the run keeps its validation images and does not stop early.", endlessPatience))
	}
	return nil
}

// idlePatience warns if no evaluation of the run can stop it early.
func (p *preparation) idlePatience() []string {
	r := p.Recipe
	if p.Images == nil || r.Train.Patience == 0 || r.Searches() || r.Selects(p.Images.HeldOut) {
		return nil
	}
	return []string{"train.patience has no effect, since the run has no validation images"}
}
