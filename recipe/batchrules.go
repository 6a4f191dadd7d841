package recipe

import (
	"cmp"
	"fmt"
)

// This file has the conditions and actions of the rules about the size of the batch and its shards. They fit the batch to a dataset with
// few classes, make stated shards divide a batch that has changed, and choose the default shards.
//
// In a resolution, s.Batch is the batch as the rules have left it so far. s.base is the recipe after the first file, and baseBatch is
// its batch with the defaults filled in. Batch.Micro and Batch.Shards are 0 while they are not set.
//
// batchtable.go lists these rules in their order. A condition or an action takes its rule's key, often as an unnamed string.
// s.trainingClasses() is the number of classes that a batch can draw from, or 0 if that is unknown. Batch.SuperClasses, if not 0, is the
// number of super classes in a batch, and must divide Batch.Classes. KeepsFeatures means a run on cached features.

// batchSize is the number of images in the global batch, including unlabelled ones.
func (r *Recipe) batchSize() int { return r.Batch.Classes*r.Batch.Images + r.Semi.Unlabelled }

// cachedShards is the default number of shards of a batch of cached features. Each shard has its own forward pass, whose
// overhead is larger than the work on its rows, so there are few. But each worker needs at least one shard.
const cachedShards = 4

// fittedBase is the batch of the first file, with no more classes than the data has.
func (s *resolution) fittedBase() Batch { return s.fitToData(s.baseBatch()) }

// fitToData returns b with at most as many classes as the data has. b stays as it is if the number of classes is unknown (0).
func (s *resolution) fitToData(b Batch) Batch {
	classes := s.trainingClasses()
	if classes == 0 || classes >= b.Classes {
		return b
	}
	if b.Shards == 0 {
		return s.fitBatch(b, classes)
	}
	// If b states exactly the shards that the smaller batch would get by default, they are taken to be meant for that batch, and are
	// kept. Other stated shards are lowered with the classes.
	withOpenShards := b
	withOpenShards.Shards = 0
	smaller := s.fitBatch(withOpenShards, classes)
	smaller.Shards = s.defaultShardsOf(smaller)
	if smaller.Shards == b.Shards {
		return smaller
	}
	return s.fitBatch(b, classes)
}

// fitBatch is like smallerBatch, but rounds the classes down so that they fill the default shards of cached features equally.
func (s *resolution) fitBatch(b Batch, classes int) Batch {
	if s.KeepsFeatures() && b.Shards == 0 && b.Micro == 0 {
		classes -= classes % min(classes, cachedShards)
	}
	return smallerBatch(b, classes)
}

// smallerBatch returns b with at most available classes, in shards about as large as before. Micro and Shards stay 0 if they are
// 0 in b. If no number of classes suits the super classes and the shards, b is returned as it is.
func smallerBatch(b Batch, available int) Batch {
	mostPerShard := b.Classes // the most classes of a shard
	switch {
	case b.Micro > 0:
		mostPerShard = max(1, b.Micro/b.Images)
	case b.Shards > 0:
		mostPerShard = max(1, b.Classes/b.Shards)
	}
	for classes := available; classes > 1; classes-- {
		if b.SuperClasses > 0 && classes%b.SuperClasses != 0 {
			continue
		}
		// The classes of a shard must divide those of the batch, and stay above half of the most that a shard could have.
		most := min(mostPerShard, classes)
		for perShard := most; 2*perShard > most; perShard-- {
			if classes%perShard != 0 {
				continue
			}
			b.Classes = classes
			if b.Micro > 0 {
				b.Micro = perShard * b.Images
			}
			if b.Shards > 0 {
				b.Shards = classes / perShard
			}
			return b
		}
	}
	return b
}

// baseBatchSize is the number of images for which the learning rate was chosen: those of the base batch, before batch.gpus enlarges it
// and after it is fitted to the data.
func (s *resolution) baseBatchSize() int {
	b := s.fitToData(s.unsizedBatch())
	return b.Classes*b.Images + s.base.Semi.Unlabelled
}

// baseIsTooLarge reports whether the data has too few classes for the batch of the first file, and a key still has that file's
// value. It is the condition of fitBase.
func (s *resolution) baseIsTooLarge(key string) bool {
	return s.fittedBase().Classes < s.baseBatch().Classes && s.value(key) == s.base.value(key)
}

// fitBase gives batch.classes, batch.micro or batch.shards the value that it has in fittedBase.
func (s *resolution) fitBase(key string) {
	b := s.fittedBase()
	switch key {
	case "batch.micro":
		s.Batch.Micro = b.Micro
	case "batch.shards":
		s.Batch.Shards = b.Shards
	default: // The key is batch.classes.
		s.remarkIfStated(key, s.fewerClassesRemark(s.Batch.Classes))
		s.Batch.Classes = b.Classes
	}
}

// tooFewClasses is the condition of takeAllClasses: the data is known to have fewer classes than the batch so far.
func (s *resolution) tooFewClasses(string) bool {
	return s.trainingClasses() > 0 && s.trainingClasses() < s.Batch.Classes
}

// takeAllClasses sets batch.classes to all training classes, rounded down to a multiple of batch.super_classes.
func (s *resolution) takeAllClasses(string) {
	classes, supers := s.trainingClasses(), s.Batch.SuperClasses
	if supers > 0 && classes >= supers {
		classes -= classes % supers
	}
	s.Batch.Classes = classes
}

// whyFewerClasses says how many classes can be trained on. classSizes also has the classes that are dropped for their size.
func (s *resolution) whyFewerClasses() string {
	if s.trainingClasses() < len(s.classSizes()) {
		return fmt.Sprintf("there are %d classes with at least %d images to train on", s.trainingClasses(), s.Batch.Images)
	}
	return fmt.Sprintf("there are %d classes to train on", s.trainingClasses())
}

// fewerClassesRemark is the remark for a batch that has fewer classes than the given, stated number.
func (s *resolution) fewerClassesRemark(statedClasses int) string {
	return fmt.Sprintf("%s, so batches are smaller than those of the recipe (%d classes)", s.whyFewerClasses(), statedClasses)
}

// batchMayHaveChanged reports whether the shards may have been chosen for another batch than the run has. The rules then make them
// fit. Otherwise shards that do not divide the batch are the user's mistake, and validation refuses them.
func (s *resolution) batchMayHaveChanged() bool {
	b, base := s.Batch, s.base.Batch
	// If the batch takes about all classes of the data, the data may have set its size.
	takesAllClasses := s.trainingClasses() > 0 && b.Classes+max(1, b.SuperClasses) > s.trainingClasses()
	// The rules for a head search on many classes, and for fine-tuning on small classes, also choose the batch by the data.
	// noKey asks their conditions without leaving a remark.
	followsData := s.searchesManyClasses(noKey) || s.tunesOnSmallClasses(noKey)
	return b.Classes != base.Classes || b.Images != base.Images || takesAllClasses || followsData
}

// divides reports whether the batch can be cut into the given number of equal shards.
func (r *Recipe) divides(shards int) bool {
	return r.Batch.Classes%shards == 0 && r.Semi.Unlabelled%shards == 0
}

// microFits reports whether batch.micro is set, and cuts the batch into equal shards.
func (r *Recipe) microFits() bool {
	return r.Batch.Micro > 0 && r.batchSize()%r.Batch.Micro == 0 && r.divides(r.batchSize()/r.Batch.Micro)
}

// microDoesNotFit is the condition of fitMicro.
func (s *resolution) microDoesNotFit(string) bool {
	return s.Batch.Micro > 0 && !s.microFits() && s.batchMayHaveChanged()
}

// fitMicro lowers batch.micro to the largest size that divides the batch. If the micro-batch is smaller than any shard can be, it
// stays, and validation refuses it.
func (s *resolution) fitMicro(string) {
	for shards := 1; shards <= s.Batch.Classes; shards++ {
		if s.divides(shards) && s.batchSize()/shards <= s.Batch.Micro {
			s.Batch.Micro = s.batchSize() / shards
			return
		}
	}
}

// hasOwnMicro reports whether batch.micro divides the batch, and either it or the batch differs from the base recipe's. It then
// decides batch.shards.
func (s *resolution) hasOwnMicro(string) bool {
	return s.microFits() && (s.Batch.Micro != s.base.Batch.Micro || s.batchMayHaveChanged())
}

// shardsDoNotFit is the condition of fitShards.
func (s *resolution) shardsDoNotFit(string) bool {
	return s.Batch.Micro == 0 && !s.divides(s.Batch.Shards) && s.batchMayHaveChanged()
}

// fitShards lowers batch.shards to the next number that divides the batch, however few rows a shard then has.
func (s *resolution) fitShards(string) { s.Batch.Shards = s.shardsOf(s.Batch.Shards, 1) }

// whyDivide is the reason, as a clause, why batch.micro or batch.shards was lowered.
func (s *resolution) whyDivide() string {
	return fmt.Sprintf("it must divide the batch of %d classes x %d images", s.Batch.Classes, s.Batch.Images)
}

// limitWorkers lowers workers to the number of shards, and leaves a remark that says what would allow more workers. askedWorkers
// keeps the number from before.
func (s *resolution) limitWorkers(key string) {
	s.askedWorkers = s.Workers
	s.Workers = s.Batch.Shards
	s.remarks[key] = fmt.Sprintf("%d workers are started, not %d: each needs one of batch.shards. %s", s.Workers, s.askedWorkers, s.moreShards(s.askedWorkers))
}

// moreShards says what to set so that each of the given number of workers has a shard. The advice is a sentence without a full stop.
func (s *resolution) moreShards(workers int) string {
	switch {
	// Begun is the recipe of the run that is being resumed.
	case s.facts.Begun != nil:
		return "A run that has begun keeps its shards"
	case s.onGPUs():
		return "The key batch.gpus sizes the batch for several GPUs"
	case s.Batch.Micro > 0:
		return "To use all, lower batch.micro or raise batch.classes"
	case s.hasLiveBatchNorm():
		return "Live batch norm uses per-shard statistics, so the shards must not be smaller. A larger batch.classes, or model.norm group, allows more workers"
	}
	for shards := workers; shards <= s.Batch.Classes; shards++ {
		if s.divides(shards) {
			return fmt.Sprintf("To use all, add --set batch.shards=%d, or raise batch.classes", shards)
		}
	}
	return "To use all, raise batch.classes and set batch.shards, which must divide it"
}

// A shard costs several passes over all weights, whatever its size. By default, shards are therefore large. The number of shards
// must not depend on the number of workers or GPUs, because the result of a run depends on the shards.

// These constants are the least number of images of a default shard.
const (
	gpuShardRows   = 64 // on GPUs; with fewer images, launching the kernels takes longer than running them
	cpuShardRows   = 32
	smallShardRows = 64 // on CPUs, for images below smallImagePixels
)

const (
	smallImagePixels = 128 * 128
	manyParameters   = 4_000_000 // With fewer parameters, a shard's fixed cost is small on CPUs.
)

// defaultShards returns the default of batch.shards for the batch so far.
func (s *resolution) defaultShards() int {
	shards, _ := s.defaultShardsAndReason()
	return shards
}

// defaultShardsOf is defaultShards for another batch.
func (s *resolution) defaultShardsOf(b Batch) int {
	other := *s
	other.Recipe = new(*s.Recipe) // a copy, so that s keeps its batch
	other.Batch = b
	other.Batch.GradientCache = s.Batch.GradientCache // The default depends on this key, for which the run's own value counts.
	return other.defaultShards()
}

// shardsOrigin tells the user where the default of batch.shards comes from.
func (s *resolution) shardsOrigin(string) string {
	_, why := s.defaultShardsAndReason()
	return "default: " + why
}

// defaultShardsAndReason returns the default of batch.shards, and the reason for it.
func (s *resolution) defaultShardsAndReason() (shards int, why string) {
	if s.KeepsFeatures() && !s.microFits() {
		return s.shardsOf(cachedShards, 1), "a few, for cached features"
	}
	if forHardware, reason := s.shardsForHardware(); reason != "" {
		return forHardware, reason
	}
	if rows := s.leastShardRowsOnCPU(); rows > 0 {
		return s.shardsOf(s.Batch.Classes, rows), fmt.Sprintf("at least %d images each, for a large model on CPUs", rows)
	}
	return s.Batch.Classes, "one for each class"
}

// shardsForHardware returns the shards that memory, batch norm or GPUs ask for. If none of them does, the reason is empty.
func (s *resolution) shardsForHardware() (shards int, why string) {
	b := s.Batch
	// The first case that holds decides. A micro-batch that divides the batch fixes the shards. Live batch norm needs large ones.
	// The gradient cache is there to save memory, so it gets the smallest. GPUs need shards that keep them busy.
	switch {
	case b.Micro > 0 && s.batchSize()%b.Micro == 0:
		return s.batchSize() / b.Micro, "the batch size divided by batch.micro"
	case s.hasLiveBatchNorm():
		// From one shard for each class, the number is lowered until it divides the classes, and each shard has the 8 classes and
		// 32 images of usualShard. batchNormFallsShortOf is false for a single shard, so the loop ends there at the latest.
		trial := *s.Recipe
		trial.Batch.Shards = b.Classes
		for trial.batchNormFallsShortOf(usualShard) {
			trial.Batch.Shards--
		}
		return trial.Batch.Shards, "at least 8 classes and 32 images each, for live batch norm"
	case b.GradientCache == "on" || b.Micro > 0: // A micro-batch that does not divide the batch still asks for small shards.
		return b.Classes, "one for each class, for the gradient cache"
	case s.onGPUs():
		return s.shardsOf(b.Classes, gpuShardRows), "at least 64 images each, for GPUs"
	}
	return b.Classes, ""
}

// leastShardRowsOnCPU is the least number of images of a shard on CPUs, or 0 if small shards will do.
func (s *resolution) leastShardRowsOnCPU() int {
	if s.KeepsFeatures() || s.Mix.Partners == "shard" { // With partners from the same shard, larger shards would change what is mixed.
		return 0
	}
	network, err := s.NewNetwork() // validation reports the error
	switch {
	case err != nil || network.NumParams() < manyParameters:
		return 0
	case s.Data.Size*cmp.Or(s.Data.Width, s.Data.Size) < smallImagePixels:
		return smallShardRows
	}
	return cpuShardRows
}

// shardsOf is the largest number of shards, up to mostShards, that divides the batch into shards of at least leastRows rows, or else 1.
func (r *Recipe) shardsOf(mostShards, leastRows int) int {
	shards := mostShards
	for shards > 1 && (!r.divides(shards) || r.batchSize()/shards < leastRows) {
		shards--
	}
	return shards
}

// gpus reports whether the run computes on GPUs, and whether these support bf16. Both are false if the facts do not say.
func (s *resolution) gpus() (gpus, bf16 bool) {
	if s.facts.GPU == nil {
		return false, false
	}
	return s.facts.GPU(s.Recipe)
}

func (s *resolution) onGPUs() bool {
	gpus, _ := s.gpus()
	return gpus
}
