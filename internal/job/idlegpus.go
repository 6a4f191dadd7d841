package job

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/recipe"
)

// This file advises on a Job whose GPUs would be idle. j.Needs is the plan that a dry run prints, and may be nil. It estimates the
// memory of a GPU, and ends in a verdict, which may recommend flags. j.Planned.GPUs is the number of GPUs of one worker.
// An override is a setting key=value, as --set takes it, and j.resolveWith resolves the recipe again with further ones. A card is a
// model of GPU, with its memory.

// GPUAdvice is like Recipe.GPUAdvice, but its remedy for idle GPUs has been checked against the dataset. totalGPUs maps the number of
// workers that the recipe asks for to the number of GPUs.
//
// A batch is divided into batch.shards shards, each of which one GPU computes. So GPUs are idle if the shards are too few, or do not
// divide evenly among them. batch.micro is the number of images in a shard.
func (j *Job) GPUAdvice(r *recipe.Recipe, totalGPUs func(workers int) int) []string {
	// fit.Idle says why GPUs are idle, and is "" if none is. fit.Remedy says how to use them, and fit.Set has its overrides.
	fit := j.fitOfGPUs(totalGPUs)
	warnings := r.AdviceOnGPUSpeed() // These hold for any number of GPUs.

	// The advice on shards is about idle GPUs too, or else about shards with too few images (TooSmall). If it repeats fit.Idle, it is
	// left out in favour of fit's checked remedy below.
	onShards := r.ShardAdvice(fit.GPUs)
	if onShards.TooSmall && j.Needs != nil {
		onShards.Remedy = j.largerShards(fit.GPUs)
	}
	if onShards.Remedy != "" && onShards.Problem != fit.Idle {
		warnings = append(warnings, onShards.String())
	}
	if fit.Idle == "" {
		return warnings
	}
	caveat, overrides := j.checkRemedyMemory(fit, max(1, j.Planned.GPUs))
	// The verdict of a dry run recommends the overrides only if there are fewer shards than GPUs.
	if overrides != nil && r.Batch.Shards < fit.GPUs {
		j.planRemedy(nil, overrides) // No other flag is needed.
	}
	return append(warnings, fit.Idle+"; "+fit.Remedy+caveat)
}

// planRemedy gives the plan's verdict the flags and the overrides that use idle GPUs.
func (j *Job) planRemedy(flags, overrides []string) {
	if j.Needs == nil {
		return
	}
	for _, setting := range overrides {
		flags = append(flags, "--set "+setting)
	}
	j.Needs.ForIdleGPUs = &dryrun.Remedy{Flags: strings.Join(flags, " "), ChangesResult: len(overrides) > 0}
}

// largerShards returns a remedy for small shards that fits the memory of the GPUs, or "" if there is none.
func (j *Job) largerShards(gpus int) string {
	shards := j.Needs.FewerShards(j.Recipe, gpus, max(1, j.Planned.GPUs), j.smallestCard())
	if shards == 0 { // No smaller number of shards fits.
		return ""
	}
	remedy := fmt.Sprint("lower batch.shards to ", shards)
	if j.Recipe.Batch.Micro > 0 {
		remedy = fmt.Sprint("raise batch.micro to ", j.Needs.Batch.Rows/shards)
	}
	return remedy + ", which fits its memory but changes the result"
}

// smallestCard returns this machine's smallest GPU or, without any, the smallest of the common GPU models.
func (j *Job) smallestCard() gpumemory.Card {
	var cards []gpumemory.Card
	if j.Purpose != Submit { // a submitted job's GPUs are elsewhere
		cards, _ = devices.Cards() // on an error, the common GPU models are used
	}
	return slices.Concat(cards, gpumemory.CommonCards())[0] // Both lists begin with their smallest card.
}

// checkRemedyMemory checks that the remedy for idle GPUs fits in GPU memory; perWorker is the number of GPUs of a worker. If the
// remedy's shards are too large, caveat is a clause to append to the remedy. overrides has every override of the remedy. It is nil
// if nothing fits, or if there is nothing to check.
func (j *Job) checkRemedyMemory(fit recipe.GPUFit, perWorker int) (caveat string, overrides []string) {
	if fit.Set == nil || j.Needs == nil { // There is no override to check, or no estimate of the memory.
		return "", nil
	}
	card := j.smallestCard()
	remedied, err := j.resolveWith(fit.Set...)
	if err != nil || j.Needs.WouldFit(remedied, perWorker, card) {
		return "", fit.Set
	}
	batchRows := remedied.Batch.Classes*remedied.Batch.Images + remedied.Semi.Unlabelled
	shardRows := batchRows / remedied.Batch.Shards
	// The shards are too large for the card. Smaller ones are tried, from half their size down to the images of one class.
	for micro := shardRows / 2; micro >= remedied.Batch.Images; micro-- {
		if shardRows%micro != 0 {
			continue
		}
		microOverride := fmt.Sprint("batch.micro=", micro)
		overrides = append(slices.Clone(fit.Set), microOverride)
		withMicro, err := j.resolveWith(overrides...)
		if err == nil && withMicro.Batch.Shards%fit.GPUs == 0 && j.Needs.WouldFit(withMicro, perWorker, card) {
			return fmt.Sprintf("; on %s, that also needs --set %s", card.Name, microOverride), overrides
		}
	}
	return "; that does not fit " + card.Name, nil
}

// fitOfGPUs finds out whether the recipe's shards keep the GPUs busy; checkRemedyMemory deals with their memory. The result has only
// the number of GPUs if the recipe was resolved elsewhere, or cannot be resolved again.
func (j *Job) fitOfGPUs(totalGPUs func(workers int) int) recipe.GPUFit {
	if j.fitGPUs != nil {
		fit, err := j.fitGPUs(totalGPUs)
		if err == nil {
			return fit
		}
	}
	return recipe.GPUFit{GPUs: totalGPUs(j.Recipe.Workers)}
}

// unaskedGPUs returns advice on this machine's idle GPUs, when the workers have asked for fewer GPUs than are visible. It also
// gives the plan's verdict a remedy, if there is one that helps.
func (j *Job) unaskedGPUs(workers, askedGPUs, visible int) string {
	text := fmt.Sprintf("%d of the %d GPUs of this machine are idle; ", visible-askedGPUs, visible)
	fit := j.fitOfGPUs(func(int) int { return visible })
	// The dataset is too small to be worth all GPUs, and Remedy says so.
	if fit.TooSmall {
		return text + fit.Remedy
	}
	caveat, overrides := j.checkRemedyMemory(fit, visible)
	if workers <= 1 { // Of several workers, each would take all GPUs.
		allDevices := []string{"--devices all"}
		shards := j.Recipe.Batch.Shards
		shardsOfAGPU := func(gpus int) int { return (shards + gpus - 1) / gpus }
		// If the present shards suffice for all GPUs and give each less to do, the recipe need not change.
		if shards >= visible && shardsOfAGPU(visible) < shardsOfAGPU(askedGPUs) {
			j.planRemedy(allDevices, nil)
		} else if overrides != nil {
			j.planRemedy(allDevices, overrides)
		}
	}
	if fit.Idle == "" {
		return text + "--devices all uses them"
	}
	return text + "--devices all uses them, and " + fit.Remedy + caveat
}
