package dryrun

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/recipe"
)

// Rates are the peak learning rates of a run, after scaling to its batch size.
type Rates struct {
	Head        float64 `json:"head"`
	Trunk       float64 `json:"trunk"` // before any layer-wise decay; 0 with cached features
	Proxies     float64 `json:"proxies,omitempty"`
	WarmupSteps int64   `json:"warmup_steps"`
	Scaling     string  `json:"scaling,omitempty"` // for people
}

func (d *Plan) rates(r *recipe.Recipe) Rates {
	o := r.Optimizer
	rates := Rates{Head: r.NewSchedule().Base, WarmupSteps: int64(math.Round(r.Schedule.WarmupEpochs * float64(d.PerEpoch)))}
	if !r.KeepsFeatures() {
		rates.Trunk = rates.Head * o.TrunkLRScale
	}
	if d.Proxies > 0 {
		rates.Proxies = rates.Head * o.ProxyLRScale
	}
	if rates.Head != o.LR {
		rates.Scaling = fmt.Sprintf("%s scaling of %.3g from a batch of %d to %d", o.LRScaling, o.LR, o.LRBatchSize, d.Batch.Rows)
	}
	return rates
}

// Schedule states the learning rates, the warm-up and the number of steps.
func (d *Plan) Schedule() string {
	r := d.Rates
	text := fmt.Sprintf("learning rate %.3g for the head", r.Head)
	if r.Trunk > 0 {
		text += fmt.Sprintf(", %.3g for the trunk", r.Trunk)
	}
	if r.Proxies > 0 {
		text += fmt.Sprintf(", %.3g for the proxies", r.Proxies)
	}
	if r.Scaling != "" {
		text += " (" + r.Scaling + ")"
	}
	return fmt.Sprintf("%s; %d steps, %d of them warm-up", text, d.Steps, min(r.WarmupSteps, d.Steps))
}

// enoughSteps comes from the curve in docs/scaling.md: a larger batch lost nothing in 1125 steps, and 2 points of Recall@1 in 300.
const enoughSteps = 1000

// FewSteps warns of a batch above optimizer.lr_batch_size that leaves too few steps.
func (d *Plan) FewSteps(r *recipe.Recipe) []string {
	if base := r.Optimizer.LRBatchSize; base == 0 || d.Batch.Rows <= base || d.Steps >= enoughSteps || r.Searches() {
		return nil
	}
	remedy := fmt.Sprint("train.epochs=", (enoughSteps+d.PerEpoch-1)/d.PerEpoch)
	if r.Train.Steps > 0 {
		remedy = fmt.Sprint("train.steps=", enoughSteps)
	}
	if r.Schedule.Name == "step" {
		remedy += " and a proportionally larger schedule.every_epochs"
	}
	return []string{fmt.Sprintf("with a batch of %d, the run has only %d steps; below about %d, large batches can lose accuracy under any scaling rule "+
		"(docs/scaling.md). Use a smaller batch, or --set %s", d.Batch.Rows, d.Steps, enoughSteps, remedy)}
}
