package recipe

import (
	"cmp"
	"fmt"
	"math"
)

// The rules scale defaults and the values of the base recipe to the batch size (scaling.go). They do not scale what a later layer has
// stated for the run's own batch. This file has the notes that point out such values, each with its remedy. For example:
//
//	the recipe file sets batch.shards to 4, so each shard grows with the batch; --set batch.shards=16 changes that
//
// The notes ask the resolution where a value comes from: statedBy names the kind of the last layer that has set it, inBase means the
// first file, and isOfBuiltIn a built-in recipe. isReplaced means that a rule has decided the value. The batch size is rows().

// scalingNotes collects those notes.
type scalingNotes struct {
	*resolution
	byPath map[string]string // the note of each key; a later note replaces an earlier one
}

// notesOnScaling names the values that keep a recipe from following its batch size, by their keys.
func (s *resolution) notesOnScaling() map[string]string {
	n := scalingNotes{s, map[string]string{}}
	// A head search is never scaled, and a resolved recipe needs no notes at its own size.
	isResolvedAtOwnSize := s.baseIsResolved() && s.rows() == s.base.rows()
	if s.Searches() || isResolvedAtOwnSize {
		return n.byPath
	}
	// An optimizer.lr_batch_size of 0 turns all scaling off.
	if key := "optimizer.lr_batch_size"; s.Optimizer.LRBatchSize == 0 && n.isForOtherSize(key) {
		n.noteIfInFile(key, "the hyperparameters do not follow the batch size", fmt.Sprint(key, "=", n.rowsWhenStated(key)))
	}
	if s.scaled() {
		n.noteLearningRate()
		n.noteStepCounts()
		n.noteUnscaledHorizons()
	}
	if s.scaledUp() {
		n.noteShards()
		n.noteBetas()
		n.noteWarmup()
		n.noteMixupDraws()
	}
	return n.byPath
}

// noteIfInFile adds a note if a file has set the key last. Whoever overrides a key is taken to know its effect.
func (n scalingNotes) noteIfInFile(key, consequence, remedy string) {
	if n.statedBy(fromFile, key) {
		n.byPath[key] = fmt.Sprintf("the recipe file sets %s to %s, so %s; --set %s changes that", usualPath(n.Recipe, key), n.value(key), consequence, remedy)
	}
}

// rowsWhenStated is the batch size after the layer that has set a key, or the run's if no layer has.
func (n scalingNotes) rowsWhenStated(key string) int { return cmp.Or(n.statements[key].rows, n.rows()) }

// isForOtherSize reports whether the batch size has changed since a key was stated.
func (n scalingNotes) isForOtherSize(key string) bool { return n.rowsWhenStated(key) != n.rows() }

// growthSinceStated is the factor of that change.
func (n scalingNotes) growthSinceStated(key string) float64 {
	return float64(n.rows()) / float64(n.rowsWhenStated(key))
}

// isUnscaled reports whether the rules take a key to be meant for the run's batch, and so leave it as it is.
// growth is the factor by which the rules scale. Unlike growthSinceStated, it can be 1 although a later layer has changed the size.
func (n scalingNotes) isUnscaled(key string) bool { return n.growth(key) == 1 }

// isLeftBehind reports whether a key is unscaled, although the batch size has changed since it was stated.
func (n scalingNotes) isLeftBehind(key string) bool {
	return n.isUnscaled(key) && n.isForOtherSize(key)
}

// noteLearningRate tells a user who has stated a rate that it is scaled, or that a file has turned the scaling off.
func (n scalingNotes) noteLearningRate() {
	const rate, baseSize, scaling = "optimizer.lr", "optimizer.lr_batch_size", "optimizer.lr_scaling"
	o := n.Optimizer
	if o.LRScaling == "none" {
		if !n.statedBy(fromOverride, rate) {
			n.noteIfInFile(scaling, "the learning rate does not follow the batch size", "optimizer.lr_scaling=auto")
		}
		return
	}
	// The rate of an extending file surprises only if no layer names the batch size that it is for.
	inExtendingFile := n.stated(rate) && !n.inBase(rate) && !n.stated(baseSize)
	isUsersRate := (inExtendingFile || n.statedBy(fromOverride, rate)) && !n.isOfBuiltIn(rate)
	knowsOfScaling := n.stated(scaling) || n.statedBy(fromOverride, baseSize)
	if isUsersRate && !knowsOfScaling {
		n.byPath[rate] = fmt.Sprintf("optimizer.lr is the rate for a batch of %d, and is scaled to %.3g for %d; --set optimizer.lr_scaling=none uses it as it is",
			o.LRBatchSize, n.peakLR(), n.rows())
	}
	// A first file that gives batch.gpus, the classes and the rate together has probably chosen the rate for that batch.
	seemsChosenForBatch := n.baseIsSized() && n.inBase(rate) && n.inBase("batch.classes")
	if seemsChosenForBatch && !n.stated(baseSize) {
		n.byPath[rate] = fmt.Sprintf("the recipe file has batch.gpus, so optimizer.lr is the rate for the default batch of %d, and is scaled to %.3g for %d; "+
			"if it was chosen for that batch, add --set optimizer.lr_batch_size=%[3]d", o.LRBatchSize, n.peakLR(), n.rows())
	}
}

// noteStepCounts notes the counts of steps that stand for another number of images, now that the batch size has changed.
func (n scalingNotes) noteStepCounts() {
	const comesElsewhere = "it comes after another number of images than with its own batch"
	if n.Train.Steps > 0 { // For a run that counts epochs, see noteUnscaledHorizons.
		n.adviseCount("memory.start_step", comesElsewhere)
	}
	if n.Schedule.Name == "multistep" {
		n.adviseCount("schedule.milestone_steps", comesElsewhere)
	}
	n.adviseCount("train.eval_every_steps", comesElsewhere)
	// The least warm-up that scaling adds (warmupFloor) is not meant to follow the batch size. A rule may have added it in this
	// resolution, or in the one that made a resolved base recipe.
	addedNow := n.isReplaced("schedule.warmup_steps")
	addedEarlier := n.baseIsResolved() && n.Schedule.WarmupSteps == warmupFloor
	if !addedNow && !addedEarlier {
		n.adviseCount("schedule.warmup_steps", "the warm-up takes another number of images than with its own batch")
	}
	if key := "train.steps"; n.hasCountForOtherSize(key) {
		sameImages := max(1, n.Train.Steps*int64(n.rowsWhenStated(key))/int64(n.rows()))
		n.noteIfInFile(key, fmt.Sprintf("the run sees %.3g times as many images as with its own batch", n.growthSinceStated(key)), fmt.Sprint(key, "=", sameImages))
	}
}

// hasCountForOtherSize reports whether the user has set a count of steps, other than 0, for another batch size than the run has.
// Of a list of milestones, it looks at the first.
func (n scalingNotes) hasCountForOtherSize(key string) bool {
	return n.isForOtherSize(key) && *countsIn(n.Recipe, key)[0] > 0 && !n.isOfBuiltIn(key)
}

// adviseCount suggests the count that stands for as many images as before, if that differs from the present one.
func (n scalingNotes) adviseCount(key, consequence string) {
	// dividedCounts gives the value as text, with each count divided by the last argument.
	present := dividedCounts(*n.Recipe, key, 1)
	advised := dividedCounts(*n.Recipe, key, n.growthSinceStated(key))
	if n.hasCountForOtherSize(key) && advised != present {
		n.noteIfInFile(key, consequence, key+"="+advised)
	}
}

// noteUnscaledHorizons notes the EMA's decay and the start of the cross-batch memory, in a run that counts epochs.
func (n scalingNotes) noteUnscaledHorizons() {
	if n.Train.Steps != 0 {
		return
	}
	const notInBase = "it does not follow the batch size as it would in the base recipe"
	// optimizer.average is the EMA's decay, which the remedy calls by its other name, optimizer.ema_decay.
	if key := "optimizer.average"; n.Optimizer.Average > 0 && n.isLeftBehind(key) {
		n.noteIfInFile(key, notInBase, "optimizer.ema_decay="+number(scaledDecay(n.Optimizer.Average, n.growthSinceStated(key))))
	}
	if key := "memory.start_step"; n.Memory.StartStep > 0 && n.isLeftBehind(key) && !n.scalesCounts(key) {
		n.noteIfInFile(key, notInBase, fmt.Sprintf("memory.start_step=%.0f", math.Ceil(float64(n.Memory.StartStep)/n.growthSinceStated(key))))
	}
}

// noteShards notes a number of shards that has stayed while the batch has grown. It advises the most shards that divide the batch,
// up to the number that would keep their size.
func (n scalingNotes) noteShards() {
	const key = "batch.shards"
	inProportion := int(float64(n.Batch.Shards) * n.growthSinceStated(key))
	moreShards := n.shardsOf(inProportion, 1)
	decidedByOtherKey := n.Batch.Micro != 0 || n.followsGPUs(key) // batch.micro or batch.gpus
	if !decidedByOtherKey && n.isLeftBehind(key) && moreShards > n.Batch.Shards {
		n.noteIfInFile(key, "each shard grows with the batch", fmt.Sprint(key, "=", moreShards))
	}
}

// noteBetas notes betas that are higher than what scaling would make of Adam's defaults.
func (n scalingNotes) noteBetas() {
	const key = "optimizer.betas"
	o := n.Optimizer
	advised := scaledBetas(Default().Optimizer.Betas, float64(n.rows())/float64(o.LRBatchSize))
	if n.isUnscaled(key) && n.usesBetas() && (o.Betas[0] > advised[0] || o.Betas[1] > advised[1]) {
		n.noteIfInFile(key, "Adam adapts too slowly for the fewer steps of this batch", fmt.Sprintf("optimizer.betas=[%s,%s]", number(advised[0]), number(advised[1])))
	}
}

// noteWarmup notes a warm-up that is turned off, and a stated one that a rule has taken for the warm-up that scaling adds.
func (n scalingNotes) noteWarmup() {
	const key = "schedule.warmup_steps"
	if n.isUnscaled(key) && n.Schedule.WarmupSteps == 0 {
		n.noteIfInFile(key, "the warm-up shrinks as the batch grows", fmt.Sprint(key, "=", warmupFloor))
	}
	inLaterLayer := n.stated(key) && !n.inBase(key)
	isNewRun := n.facts.Begun == nil
	// A rule sets this limit only for a warm-up that it takes for the one that scaling adds.
	if inLaterLayer && isNewRun && n.isReplaced("schedule.warmup_limit_share") {
		n.byPath[key] = fmt.Sprintf("schedule.warmup_steps is %d, like the warm-up that scaling adds, so it takes at most half of the steps before a drop of the rate; "+
			"--set schedule.warmup_limit_share=0 lifts that limit", n.Schedule.WarmupSteps)
	}
}

// noteMixupDraws notes mixup that draws one lambda for the whole of a larger batch.
func (n scalingNotes) noteMixupDraws() {
	const noisy = "the noise of lambda does not fall with the batch size"
	if n.drawsPerStep(&n.Mix.MixLevel) {
		n.noteIfInFile("mix.per", noisy, "mix.per=class")
	}
	for level, settings := range n.Mix.levels() {
		if key := "mix." + level + ".per"; n.Mix.mixesAt(level) && n.drawsPerStep(settings) {
			n.noteIfInFile(key, noisy, key+"=class")
		}
	}
}
