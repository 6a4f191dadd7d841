package worker

import (
	"fmt"

	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// The spread of a batch is 1 minus the mean cosine similarity between its embeddings of different classes.
const (
	collapsedSpread = 1e-3 // the smallest spread of healthy runs is about 0.03
	recoveredSpread = 1e-2
	collapseFactor  = 10  // factor by which the spread must have shrunk, since untrained embeddings can be very similar
	collapseSteps   = 3   // consecutive steps with a collapsed spread
	settlingSteps   = 200 // after the warm-up and these steps, a small spread counts even if it has never been larger
)

// collapse watches for a model that maps all images to one point. It only reports, so it is not part of the run's state.
type collapse struct {
	widestSpread   float64 // the largest spread that this process has seen
	collapsedSteps int     // steps in a row with a collapsed spread
	warning        string  // message for the user; empty unless the embeddings have collapsed
}

// observe takes the spread of a step, and reports whether the embeddings are collapsed. settled says that the warm-up and settlingSteps
// are over. Once a collapse has been reported, it lasts until the spread exceeds recoveredSpread.
func (c *collapse) observe(spread float64, settled bool) bool {
	c.widestSpread = max(c.widestSpread, spread)
	hasShrunk := spread < c.widestSpread/collapseFactor
	looksCollapsed := spread < collapsedSpread && (settled || hasShrunk)
	wasReported := c.collapsedSteps >= collapseSteps
	if looksCollapsed {
		c.collapsedSteps++
	} else if !wasReported || spread > recoveredSpread {
		c.collapsedSteps = 0
	}
	return c.collapsedSteps >= collapseSteps
}

// watchCollapse logs when the embeddings collapse and when they recover. similarity is the step's mean cosine similarity between
// embeddings of different classes.
func (t *trainer) watchCollapse(similarity float64) {
	settled := t.step > settlingSteps+run.Step(t.schedule.Warmup(t.sampler.StepsPerEpoch()))
	collapsed := t.collapse.observe(1-similarity, settled)
	switch {
	case collapsed && t.collapse.warning == "":
		t.collapse.warning = fmt.Sprintf("the embeddings are collapsing: at step %d, images of different classes have a mean cosine similarity of %.4f. "+
			"Unless that is temporary, the model will be poor. %s (see 'metrix help docs/guides/troubleshooting.md')", t.step, similarity, collapseRemedy(t.cfg.Recipe))
		t.log.Warn(t.collapse.warning)
	case !collapsed && t.collapse.warning != "":
		t.collapse.warning = ""
		t.log.Info("the embeddings have recovered from their collapse", "step", t.step)
	}
}

// collapseRemedy returns the advice for a run whose embeddings collapse. The remedy for the likeliest cause comes first.
func collapseRemedy(r *recipe.Recipe) string {
	lower := "a lower learning rate, such as " + quarterRate(r)
	switch {
	case r.Loss.Form == "triplet" && r.Loss.Params["hard"] != 0:
		return "Batch-hard mining often collapses. Start again with --set loss.params.hard=0, or with " + lower
	case r.Model.Norm == "group" && r.Model.Pretrained == "":
		return "Start again with --set model.norm=batch, or with " + lower
	}
	return "Start again with " + lower + ", or with a longer warm-up"
}

// quarterRate returns the overrides that divide all learning rates by four. optimizer.lr is scaled to the batch size as before.
func quarterRate(r *recipe.Recipe) string {
	o := r.Optimizer
	set := fmt.Sprintf("--set optimizer.lr=%.2g", o.LR/4)
	if r.Schedule.MinLR > 0 {
		set += fmt.Sprintf(" --set schedule.min_lr=%.2g", r.Schedule.MinLR/4)
	}
	// If the rate is scaled up for a large batch, the recipe may have lowered trunk_lr_scale to cap the backbone's rate. With a lower
	// optimizer.lr it would choose a higher scale, and undo the division for the backbone. So the overrides keep the present scale.
	if r.Model.Pretrained != "" && r.NewSchedule().Base > o.LR { // Base is optimizer.lr after the scaling.
		set += fmt.Sprintf(" --set optimizer.trunk_lr_scale=%g", o.BackboneLRScale)
	}
	return set
}
