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
// first file, and isOfBuiltIn a built-in recipe. isReplaced means that a rule has decided the value.
// baseIsResolved means that the first file sets every key. A run is scaled if its batch size differs from optimizer.lr_batch_size,
// and scaledUp if it is larger.

// scalingNotes collects those notes.
type scalingNotes struct {
	*resolution
	noteOfKey map[string]string // the note of each key; a later note replaces an earlier one
}

// notesOnScaling returns, by key, a note on each value that keeps the recipe from following its batch size.
func (s *resolution) notesOnScaling() map[string]string {
	n := scalingNotes{s, map[string]string{}}
	// A head search is never scaled, and a resolved recipe needs no notes at its own size.
	isResolvedAtOwnSize := s.baseIsResolved() && s.batchSize() == s.base.batchSize()
	if s.Searches() || isResolvedAtOwnSize {
		return n.noteOfKey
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
	return n.noteOfKey
}

// noteIfInFile adds a note if a file has set the key last. Whoever overrides a key is taken to know its effect.
// consequence is a clause, and remedy an override, key=value. The note calls the key by its usual name, which usualPath gives.
func (n scalingNotes) noteIfInFile(key, consequence, remedy string) {
	if n.statedBy(fromFile, key) {
		n.noteOfKey[key] = fmt.Sprintf("the recipe file sets %s to %s, so %s; --set %s changes that", usualPath(n.Recipe, key), n.value(key), consequence, remedy)
	}
}

// rowsWhenStated is the batch size after the layer that has set a key, or the run's if no layer has.
func (n scalingNotes) rowsWhenStated(key string) int {
	return cmp.Or(n.statements[key].rows, n.batchSize())
}

// isForOtherSize reports whether the batch size has changed since a key was stated.
func (n scalingNotes) isForOtherSize(key string) bool { return n.rowsWhenStated(key) != n.batchSize() }

// growthSinceStated is the batch size as a multiple of the one for which a key was stated.
func (n scalingNotes) growthSinceStated(key string) float64 {
	return float64(n.batchSize()) / float64(n.rowsWhenStated(key))
}

// isUnscaled reports whether the rules take a key to be meant for the run's batch, and so leave it as it is.
// n.growth is the factor by which the rules scale the key. It can be 1 although a later layer has changed the batch size, so that
// growthSinceStated is not.
func (n scalingNotes) isUnscaled(key string) bool { return n.growth(key) == 1 }

// isLeftBehind reports whether a key is unscaled, although the batch size has changed since it was stated.
func (n scalingNotes) isLeftBehind(key string) bool {
	return n.isUnscaled(key) && n.isForOtherSize(key)
}

// noteLearningRate tells a user who has stated a rate that it is scaled, or that a file has turned the scaling off.
func (n scalingNotes) noteLearningRate() {
	// n.peakLR, in the notes below, is the rate after scaling.
	const rateKey, baseSizeKey, scalingKey = "optimizer.lr", "optimizer.lr_batch_size", "optimizer.lr_scaling"
	o := n.Optimizer
	if o.LRScaling == "none" {
		// Whoever overrides the rate has chosen it for this batch, and needs no note.
		if !n.statedBy(fromOverride, rateKey) {
			n.noteIfInFile(scalingKey, "the learning rate does not follow the batch size", "optimizer.lr_scaling=auto")
		}
		return
	}
	// The rate of an extending file surprises only if no layer names the batch size that it is for.
	inExtendingFile := n.stated(rateKey) && !n.inBase(rateKey) && !n.stated(baseSizeKey)
	isUsersRate := (inExtendingFile || n.statedBy(fromOverride, rateKey)) && !n.isOfBuiltIn(rateKey)
	knowsOfScaling := n.stated(scalingKey) || n.statedBy(fromOverride, baseSizeKey)
	if isUsersRate && !knowsOfScaling {
		n.noteOfKey[rateKey] = fmt.Sprintf("optimizer.lr is the rate for a batch of %d, and is scaled to %.3g for %d; --set optimizer.lr_scaling=none uses it as it is",
			o.LRBatchSize, n.peakLR(), n.batchSize())
	}
	// A first file that gives batch.gpus, the classes and the rate together has probably chosen the rate for that batch.
	// baseIsSized says that the file has the same batch.gpus as the run.
	seemsChosenForBatch := n.baseIsSized() && n.inBase(rateKey) && n.inBase("batch.classes")
	if seemsChosenForBatch && !n.stated(baseSizeKey) {
		n.noteOfKey[rateKey] = fmt.Sprintf("the recipe file has batch.gpus, so optimizer.lr is the rate for the default batch of %d, and is scaled to %.3g for %d; "+
			"if it was chosen for that batch, add --set optimizer.lr_batch_size=%[3]d", o.LRBatchSize, n.peakLR(), n.batchSize())
	}
}

// noteStepCounts notes the counts of steps that stand for another number of images, now that the batch size has changed.
func (n scalingNotes) noteStepCounts() {
	const shiftsInTime = "it comes after another number of images than with its own batch"
	if n.Train.Steps > 0 { // For a run that counts epochs, see noteUnscaledHorizons.
		n.adviseCount("memory.start_step", shiftsInTime)
	}
	if n.Schedule.Name == "multistep" {
		n.adviseCount("schedule.milestone_steps", shiftsInTime)
	}
	n.adviseCount("train.eval_every_steps", shiftsInTime)
	// The least warm-up that scaling adds (warmupFloor) is not meant to follow the batch size. A rule may have added it in this
	// resolution, or in the one that made a resolved base recipe.
	addedNow := n.isReplaced("schedule.warmup_steps")
	addedEarlier := n.baseIsResolved() && n.Schedule.WarmupSteps == warmupFloor
	if !addedNow && !addedEarlier {
		n.adviseCount("schedule.warmup_steps", "the warm-up takes another number of images than with its own batch")
	}
	if key := "train.steps"; n.hasCountForOtherSize(key) {
		stepsForSameImages := max(1, n.Train.Steps*int64(n.rowsWhenStated(key))/int64(n.batchSize()))
		n.noteIfInFile(key, fmt.Sprintf("the run sees %.3g times as many images as with its own batch", n.growthSinceStated(key)), fmt.Sprint(key, "=", stepsForSameImages))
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

// noteUnscaledHorizons notes two settings that span a number of steps, in a run that counts epochs: the EMA's decay and the start of
// the cross-batch memory. With another batch size, these steps are another share of the run.
func (n scalingNotes) noteUnscaledHorizons() {
	if n.Train.Steps != 0 {
		return
	}
	const notInBase = "it does not follow the batch size as it would in the base recipe"
	// optimizer.average is the EMA's decay, which the remedy calls by its other name, optimizer.ema_decay. scaledDecay gives
	// the decay that averages over as many images as before.
	if key := "optimizer.average"; n.Optimizer.Average > 0 && n.isLeftBehind(key) {
		n.noteIfInFile(key, notInBase, "optimizer.ema_decay="+number(scaledDecay(n.Optimizer.Average, n.growthSinceStated(key))))
	}
	// scalesCounts says that a rule scales the count, as it does those of a built-in recipe.
	if key := "memory.start_step"; n.Memory.StartStep > 0 && n.isLeftBehind(key) && !n.scalesCounts(key) {
		n.noteIfInFile(key, notInBase, fmt.Sprintf("memory.start_step=%.0f", math.Ceil(float64(n.Memory.StartStep)/n.growthSinceStated(key))))
	}
}

// noteShards notes a number of shards that has stayed while the batch has grown. It advises the most shards that divide the batch,
// up to the number that would keep their size.
func (n scalingNotes) noteShards() {
	const key = "batch.shards"
	inProportion := int(float64(n.Batch.Shards) * n.growthSinceStated(key))
	moreShards := n.shardsOf(inProportion, 1)                     // The 1 is the least number of rows in a shard.
	decidedByOtherKey := n.Batch.Micro != 0 || n.followsGPUs(key) // batch.micro or batch.gpus
	if !decidedByOtherKey && n.isLeftBehind(key) && moreShards > n.Batch.Shards {
		n.noteIfInFile(key, "each shard grows with the batch", fmt.Sprint(key, "=", moreShards))
	}
}

// noteBetas notes betas that are higher than what scaling would make of Adam's defaults.
func (n scalingNotes) noteBetas() {
	const key = "optimizer.betas"
	o := n.Optimizer
	// scaledBetas lowers the betas, so that Adam averages over about as many images as with the base batch.
	advised := scaledBetas(Default().Optimizer.Betas, float64(n.batchSize())/float64(o.LRBatchSize))
	if n.isUnscaled(key) && n.usesBetas() && (o.Betas[0] > advised[0] || o.Betas[1] > advised[1]) {
		n.noteIfInFile(key, "Adam adapts too slowly for the fewer steps of this batch", fmt.Sprintf("optimizer.betas=[%s,%s]", number(advised[0]), number(advised[1])))
	}
}

// noteWarmup has two notes. One is for a warm-up that a file has turned off. The other is for a stated warm-up that has the length of
// the one that scaling adds (warmupFloor), so that a rule limits it in the same way.
func (n scalingNotes) noteWarmup() {
	const key = "schedule.warmup_steps"
	if n.isUnscaled(key) && n.Schedule.WarmupSteps == 0 {
		n.noteIfInFile(key, "the warm-up shrinks as the batch grows", fmt.Sprint(key, "=", warmupFloor))
	}
	inLaterLayer := n.stated(key) && !n.inBase(key)
	isNewRun := n.facts.Begun == nil
	// A rule sets this limit only for a warm-up of that length.
	if inLaterLayer && isNewRun && n.isReplaced("schedule.warmup_limit_share") {
		n.noteOfKey[key] = fmt.Sprintf("schedule.warmup_steps is %d, like the warm-up that scaling adds, so it takes at most half of the steps before a drop of the rate; "+
			"--set schedule.warmup_limit_share=0 lifts that limit", n.Schedule.WarmupSteps)
	}
}

// noteMixupDraws notes mixup that draws one lambda for the whole of a larger batch.
func (n scalingNotes) noteMixupDraws() {
	const noisy = "the noise of lambda does not fall with the batch size"
	// mix.per is the setting for all levels, and each level may have its own.
	if n.drawsPerStep(&n.Mix.MixLevel) {
		n.noteIfInFile("mix.per", noisy, "mix.per=class")
	}
	for level, settings := range n.Mix.levels() {
		if key := "mix." + level + ".per"; n.Mix.mixesAt(level) && n.drawsPerStep(settings) {
			n.noteIfInFile(key, noisy, key+"=class")
		}
	}
}
