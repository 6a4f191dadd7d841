package dryrun

import (
	"cmp"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/recipe"
)

// sumText writes a sum of losses as a formula. It is empty for a single loss.
func sumText(r *recipe.Recipe) string {
	terms := r.Loss.Terms()
	if len(terms) == 0 {
		return ""
	}
	text := weighted(cmp.Or(r.Loss.Weight, 1), r.Loss.Form)
	for _, t := range terms {
		text += " + " + weighted(t.Weight, t.Form)
		if t.Memory == "wait" {
			text += " (while the memory is used)"
		}
	}
	return text
}

func weighted(weight float64, form string) string {
	if weight == 1 {
		return form
	}
	return fmt.Sprintf("%g x %s", weight, form)
}

// lossOnGPUs is sumText for a run on GPUs. If the host computes the loss, it says why.
func (d *Plan) lossOnGPUs(r *recipe.Recipe) string {
	reason := r.MixupSetup(d.Data.Train.Classes).LossOnHost()
	if !engine.HasOnGPUs(r.Engine.Name, engine.DeviceLoss) {
		reason = "the engine " + r.Engine.Name + " has no losses of its own"
	}
	if reason == "" {
		return sumText(r)
	}
	return cmp.Or(sumText(r), r.Loss.Form) + ", on the host, since " + reason
}
