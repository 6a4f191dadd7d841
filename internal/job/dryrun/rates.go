package dryrun

import (
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/recipe"
)

// Rates are the peak learning rates of a run, after scaling to its batch size.
type Rates struct {
	Head        float64 `json:"head"`
	Backbone    float64 `json:"trunk"` // before any layer-wise decay; 0 with cached features
	Proxies     float64 `json:"proxies,omitempty"`
	WarmupSteps int64   `json:"warmup_steps"`
	Scaling     string  `json:"scaling,omitempty"` // how the learning rate was scaled, for people

	drops                string // text on the steps at which the learning rates change
	otherHyperparameters string // text on the other hyperparameters that follow the batch size
}

func (d *Plan) rates(r *recipe.Recipe) Rates {
	o := r.Optimizer
	rates := Rates{Head: r.NewSchedule().Base, WarmupSteps: r.NewSchedule().Warmup(d.PerEpoch)}
	rates.drops = d.drops(r.NewSchedule())
	if !r.KeepsFeatures() {
		rates.Backbone = rates.Head * o.BackboneLRScale
	}
	if d.Proxies > 0 {
		rates.Proxies = rates.Head * o.ProxyLRScale
	}
	if rates.Head != o.LR {
		rates.Scaling = fmt.Sprintf("%s scaling of %.3g from a batch of %d to %d", o.LRScaling, o.LR, o.LRBatchSize, d.Batch.Rows)
	}
	if o.LRBatchSize > 0 && o.LRBatchSize != d.Batch.Rows {
		rates.otherHyperparameters = scaledHyperparameters(r)
	}
	return rates
}

// mostDrops is the largest number of learning rate drops that are listed for the schedule "step".
const mostDrops = 5

// drops states, after a semicolon, the steps at which the schedule multiplies the learning rate. It is empty if the run reaches none.
func (d *Plan) drops(s optim.Schedule) string {
	verb := "drops"
	if s.Factor > 1 {
		verb = "rises"
	}
	steps := s.Decays(d.PerEpoch)
	every := int64(s.EveryEpochs) * int64(d.PerEpoch) // the steps between two drops of the schedule "step"
	// That schedule drops for ever. One drop more than are listed shows whether the list would be too long.
	if s.Name == "step" {
		for i := int64(1); i <= mostDrops+1; i++ {
			steps = append(steps, i*every)
		}
	}
	var reached []string
	for _, step := range steps {
		if step < d.Steps {
			reached = append(reached, fmt.Sprint(step))
		}
	}
	switch {
	case len(reached) == 0 || s.Factor == 1:
		return ""
	case len(reached) == 1:
		return fmt.Sprintf("; the rate %s at step %s", verb, reached[0])
	case s.Name == "step" && len(reached) == mostDrops+1:
		return fmt.Sprintf("; the rate %s every %d steps", verb, every)
	}
	last := len(reached) - 1
	return fmt.Sprintf("; the rate %s at steps %s and %s", verb, strings.Join(reached[:last], ", "), reached[last])
}

// scaledHyperparameters states the hyperparameters that follow the batch size beside learning rate and warm-up, each after a semicolon.
func scaledHyperparameters(r *recipe.Recipe) (text string) {
	o := r.Optimizer
	if strings.HasPrefix(o.Name, "adam") {
		text += fmt.Sprintf("; betas %v and %v", o.Betas[0], o.Betas[1])
	}
	if o.Average > 0 {
		text += fmt.Sprintf("; EMA decay %v", o.Average)
	}
	form, _ := r.Loss.NewForm() // Of has already reported any error
	if groups := classorder.GroupCount(r.Batch.Classes, form.GroupClasses); groups > 1 {
		text += fmt.Sprintf("; negatives in %d groups", groups)
	}
	if r.Mix.Level != "none" {
		text += "; one lambda per " + r.Mix.Config().At(r.Mix.Level).Per
	}
	return text
}

// Schedule states the learning rates, the warm-up and the number of steps.
func (d *Plan) Schedule(terms output.Terms) string {
	r := d.Rates
	text := fmt.Sprintf("learning rate %.3g for the head", r.Head)
	if r.Backbone > 0 {
		text += fmt.Sprintf(", %.3g for the %s", r.Backbone, terms.Backbone)
	}
	if r.Proxies > 0 {
		text += fmt.Sprintf(", %.3g for the proxies", r.Proxies)
	}
	if r.Scaling != "" {
		text += " (" + r.Scaling + ")"
	}
	return fmt.Sprintf("%s; %d steps, %d of them warm-up%s%s", text, d.Steps, min(r.WarmupSteps, d.Steps), r.drops, r.otherHyperparameters)
}

// With fewer steps than these, a larger batch can lose accuracy (docs/reference/results.md). Group norm needs more steps than batch norm.
// Fine-tuning with SupCon lost nothing in the fewest steps that were measured.
const (
	enoughSteps              = 300
	enoughStepsWithGroupNorm = 1000
	enoughStepsToFineTune    = 40
)

// FewSteps warns of a batch above optimizer.lr_batch_size that leaves too few steps.
func (d *Plan) FewSteps(r *recipe.Recipe) []string {
	leastSteps, alternative := int64(enoughSteps), "Use a smaller batch"
	if r.Model.Norm == "group" && r.Model.Pretrained == "" {
		leastSteps, alternative = enoughStepsWithGroupNorm, "Use model.norm batch, which needs far fewer steps than group norm, or a smaller batch"
	}
	if r.Model.Pretrained != "" && r.Loss.Form == "supcon" && !r.KeepsFeatures() {
		leastSteps = enoughStepsToFineTune
	}
	base := r.Optimizer.LRBatchSize
	isEnlarged := base != 0 && d.Batch.Rows > base
	if !isEnlarged || d.Steps >= leastSteps || r.Searches() { // A head search has its own fixed schedule.
		return nil
	}
	perEpoch := int64(d.PerEpoch)
	remedy := fmt.Sprint("train.epochs=", (leastSteps+perEpoch-1)/perEpoch) // rounded up
	if r.Train.Steps > 0 {
		remedy = fmt.Sprint("train.steps=", leastSteps)
	}
	switch r.Schedule.Name {
	case "step":
		remedy += " and a proportionally larger schedule.every_epochs"
	case "multistep":
		remedy += " and proportionally later milestones"
	}
	return []string{fmt.Sprintf("with a batch of %d, the run has only %d steps; below about %d, a large batch can lose accuracy (see 'metrix help docs/guides/scaling.md'). %s, or --set %s",
		d.Batch.Rows, d.Steps, leastSteps, alternative, remedy)}
}
