package dryrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/recipe"
)

// UnreachedPhases warns of the phases of a run that would begin only after its last step.
func (d *Plan) UnreachedPhases(r *recipe.Recipe) []string {
	if r.Searches() {
		return nil
	}
	var missed []string
	schedule := r.NewSchedule()
	firstRead := r.Memory.StartStep
	if r.Memory.Start == "empty" {
		firstRead++ // the memory's first step only stores embeddings
	}
	if r.Memory.Size > 0 && firstRead >= d.Steps {
		missed = append(missed, fmt.Sprintf("the memory is used (memory.start_step is %d)", r.Memory.StartStep))
	}
	if !r.KeepsFeatures() && schedule.HeadOnly(d.Steps-1, d.PerEpoch) {
		missed = append(missed, fmt.Sprintf("the backbone is trained (schedule.head_only_epochs is %v)", r.Schedule.HeadOnlyEpochs))
	}
	if warmup := schedule.Warmup(d.PerEpoch); warmup > d.Steps {
		missed = append(missed, fmt.Sprintf("the warm-up is over (it has %d steps)", warmup))
	}
	// keys names the recipe keys from which the steps in decays come: epochs, steps, or both.
	decays, keys := schedule.Decays(d.PerEpoch), "schedule.milestones"
	switch {
	case schedule.Name == "step" && schedule.Factor != 1:
		decays = []int64{int64(schedule.EveryEpochs) * int64(d.PerEpoch)}
		keys = "schedule.every_epochs"
	case schedule.Milestones[0] == 0:
		keys = "schedule.milestone_steps"
	case schedule.MilestoneSteps[0] > 0:
		keys += " and schedule.milestone_steps"
	}
	if at := slices.IndexFunc(decays, func(step int64) bool { return step >= d.Steps }); at >= 0 {
		missed = append(missed, fmt.Sprintf("the learning rate changes at step %d (%s)", decays[at], keys))
	}
	if len(missed) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the run ends at step %d, before %s; unless it is a trial, train longer or move that earlier",
		d.Steps, strings.Join(missed, ", and before "))}
}

// LongWarmup warns if the learning rate drops before the warm-up has ended. It advises a warm-up of half the steps up to that drop.
func (d *Plan) LongWarmup(r *recipe.Recipe) []string {
	schedule := r.NewSchedule()
	start, drop, found := schedule.DropInWarmup(d.PerEpoch)
	if !found || r.Searches() {
		return nil
	}
	advised := (drop - start) / 2
	remedy := fmt.Sprint("--set schedule.warmup_steps=", advised)
	if schedule.WarmupEpochs > 0 {
		remedy += " --set schedule.warmup_epochs=0"
	}
	return []string{fmt.Sprintf("the warm-up of %d steps begins at step %d, and the learning rate drops at step %d, before it has reached its peak; in a new run, %s ends it in time",
		schedule.Warmup(d.PerEpoch), start, drop, remedy)}
}
