package recipe

// This file has the rules (rules.go) that concern the batch and the length of the run. The fields of a rule are:
//
//	key              the recipe's key that the rule decides
//	applies, set     the condition, which always holds if it is nil, and the action
//	when, value      the same condition and action in words, for the reference
//	replaces         the stated values that the rule may change: none by default, the base recipe's (baseValue), or all (anyValue)
//	change, because  the texts that tell the user what has happened to a stated value, and why
//	source           the origin of a default
//
// Rules are applied in order, so a rule sees what those above it have set. Of several rules for one key, the last that applies wins.
// Nothing checks that a rule's texts agree with its functions, so change them together.
//
// The constants whose names begin with "when" are texts that rules share. The actions take the rule's key, so one action can serve
// several keys, as fitBase does for batch.classes, batch.micro and batch.shards. Three kinds of change recur:
//
//	fittedToData   the data has too few classes for the batch, which is made smaller
//	scaledToBatch  the batch has another size than the base batch, and a key follows that size
//	sized          batch.gpus chooses the key for a number of GPUs (gpurules.go)

// batchSizeRules choose the sampler and the size of the batch. The last rule records the size for which the learning rate was chosen.
// Later rules scale a key by the final batch size divided by the size for which that key was chosen. Their texts call this the growth.
func (s *resolution) batchSizeRules() []rule {
	return []rule{
		// batch.by_size, batch.independent, batch.super_classes and batch.sampler each choose how the classes of a batch are drawn.
		// The first two rules turn off a built-in recipe's choice if it conflicts with another of these keys.
		{
			key: "batch.by_size", value: "`no`",
			when: "a built-in recipe states it, and `batch.super_classes`, `batch.sampler` or `batch.independent` is set",
			applies: func(key string) bool {
				return s.isOfBuiltIn(key) && (s.Batch.SuperClasses > 0 || s.Batch.Sampler != "" || s.Batch.Independent == "yes")
			},
			set:      s.setTo("no"),
			replaces: anyValue,
			change:   "replaced by another sampler",
			because:  func() string { return "batch.super_classes, batch.sampler or batch.independent chooses the classes" },
		},
		{
			key: "batch.independent", value: "`no`",
			when: "a built-in recipe states it, and `batch.super_classes` or `batch.by_size` is set",
			applies: func(key string) bool {
				return s.isOfBuiltIn(key) && (s.Batch.SuperClasses > 0 || s.Batch.drawsBySize())
			},
			set:      s.setTo("no"),
			replaces: anyValue,
			change:   "replaced by another sampler",
			because:  func() string { return "batch.super_classes or batch.by_size chooses the classes" },
		},

		// Data with many classes gets batches of pairs: two images of each class. A head search has few steps, and needs many classes
		// in each. In fine-tuning, small classes would have to repeat their images to fill the usual batch.
		{key: "batch.images", value: "2", when: whenLargeSearch, applies: s.searchesManyClasses, set: s.takePairs},
		{key: "batch.images", value: "2", when: whenSmallClasses, applies: s.tunesOnSmallClasses, set: s.takePairs},
		{
			key: "batch.classes", value: "128", when: whenLargeSearch,
			applies: s.searchesManyClasses, set: s.setTo("128"),
		},
		{
			key: "batch.classes", value: "32", when: whenSmallClasses + "; and `batch.images` is 2",
			applies: s.tunesOnPairs, set: func(string) { s.Batch.Classes = pairClasses },
		},

		// The batch is first fitted to the data, and then sized for the GPUs. The first rule fits a value that is still the base
		// recipe's, and shardRules fit batch.micro and batch.shards to match. The second rule lowers any value that is still too large.
		{
			key: "batch.classes", value: "as many as there are, rounded down to fill the shards", when: whenFewClasses,
			applies: s.baseIsTooLarge, set: s.fitBase, source: s.dataOrigin,
			replaces: baseValue, change: fittedToData,
		},
		{
			key: "batch.classes", value: "as many as there are", when: whenFewClasses,
			applies: s.tooFewClasses, set: s.takeAllClasses,
			replaces: anyValue, change: fittedToData, because: s.whyFewerClasses,
		},
		{
			key: "batch.classes", value: "enough for a shard on each GPU, as far as the data has them", when: whenSized,
			applies: s.followsGPUs, set: s.sizeClasses,
			replaces: anyValue, change: sized,
		},
		{
			key: "batch.images", value: "more if the classes run out, up to their mean size", when: whenSized,
			applies: s.imagesFollowGPUs, set: s.sizeImages,
			replaces: anyValue, change: sized,
		},
		// baseBatchSize is the number of images in the base batch, fitted to the data but not sized for GPUs.
		{
			key: "optimizer.lr_batch_size", value: "the batch size of the base recipe, as it fits the data",
			when:    "the batch size differs from that, and the head is not searched",
			applies: func(string) bool { return s.batchSize() != s.baseBatchSize() && !s.Searches() },
			set:     func(string) { s.Optimizer.LRBatchSize = s.baseBatchSize() },
		},
	}
}

// lengthRules decide the length of the run. Counts of steps follow the batch size. The key of a rule may be several keys, separated
// by spaces.
func (s *resolution) lengthRules() []rule {
	return []rule{
		{key: "train.epochs", value: "10", when: whenPretrained, applies: s.startsPretrained, set: s.setTo("10")},
		// The two keys list the drops of the learning rate, in epochs and in steps. The user's list displaces the built-in one.
		{
			key: "schedule.milestones schedule.milestone_steps", value: "none",
			when:    "a built-in recipe states it, and you set the other of the two",
			applies: s.yieldsMilestones, set: s.setTo("[]"),
			replaces: anyValue, change: "replaced by your milestones",
		},
		// countKeys are the keys that count steps, such as train.steps (stepcounts.go).
		{
			key: countKeys, value: "divided by the batch size's growth",
			when:    "a built-in recipe states it for another batch size",
			applies: s.scalesCounts, set: s.scaleCounts,
			replaces: anyValue, change: scaledToBatch,
		},
	}
}

// shardRules divide the batch, whose size is final by now, into micro-batches and shards. They also choose the precision.
func (s *resolution) shardRules() []rule {
	return []rule{
		// batch.micro is the number of images in a shard, or 0 if batch.shards alone divides the batch. It is settled first, since
		// it may decide batch.shards.
		{
			key: "batch.micro", value: "lowered with the batch", when: whenFewClasses,
			applies: s.baseIsTooLarge, set: s.fitBase,
			replaces: baseValue, change: fittedToData,
		},
		{
			key: "batch.micro", value: "the next lower value that divides the batch", when: whenIndivisible,
			applies: s.microDoesNotFit, set: s.fitMicro,
			replaces: anyValue, change: "lowered to divide the batch", because: s.whyDivide,
		},
		{
			key: "batch.micro", value: "the next lower one of which each GPU gets equally many", when: whenSized,
			applies: s.microFollowsGPUs, set: s.sizeMicro,
			replaces: anyValue, change: sized,
		},
		// The gradient cache keeps the activations of only one shard in memory at a time.
		{
			key: "batch.gradient_cache", value: "`on`", when: whenMicro,
			applies: func(string) bool { return s.Batch.Micro > 0 }, set: s.setTo("on"),
		},
		// This rule gives batch.shards its default. The next ones adapt a stated value to the data, the batch size and the GPUs.
		{
			key: "batch.shards", value: "[as few as keep the hardware busy](../guides/recipes.md#the-default-shards)",
			when: always,
			set:  func(string) { s.Batch.Shards = s.defaultShards() }, source: s.shardsOrigin,
		},
		{
			key: "batch.shards", value: "lowered with the batch",
			when:    whenFewClasses + ", and the value is not the default for that batch",
			applies: s.baseIsTooLarge, set: s.fitBase,
			replaces: baseValue, change: fittedToData,
		},
		{
			key: "batch.shards", value: "as many as keep at least the classes and images that a shard of the base recipe has",
			when:    whenLarger,
			applies: s.grows, set: s.scaleShards,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "batch.shards", value: "the batch size divided by `batch.micro`",
			when:    "`batch.micro` differs from that of the base recipe",
			applies: s.hasOwnMicro, set: func(string) { s.Batch.Shards = s.batchSize() / s.Batch.Micro },
			replaces: baseValue, change: "replaced by batch.micro",
		},
		{
			key: "batch.shards", value: "the next lower value that divides the batch", when: whenIndivisible,
			applies: s.shardsDoNotFit, set: s.fitShards,
			replaces: anyValue, change: "lowered to divide the batch", because: s.whyDivide,
		},
		// Live batch norm takes its statistics from one shard. It starves if the rules above have made the shards too small.
		{
			key: "batch.shards", value: "as few as give live batch norm 4 classes and 16 images",
			when:    whenResized + ", and a row above has changed the value",
			applies: s.starvesBatchNorm, set: s.feedBatchNorm,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "batch.shards", value: "equally many for each GPU, [within some limits](large-batches.md#the-size-of-the-batch)",
			when:    whenSized,
			applies: s.followsGPUs, set: s.sizeShards,
			replaces: anyValue, change: sized,
		},
		// A worker needs at least one shard.
		{
			key: "workers", value: "at most `batch.shards`", when: always,
			applies: func(string) bool { return s.Workers > s.Batch.Shards }, set: s.limitWorkers,
			replaces: anyValue, change: "lowered to batch.shards",
		},
		// The loss may be computed in fewer and larger shards than the backbone, if that is faster (largeloss.go).
		{
			key: "loss.shards", value: "one for every 256 images",
			when:    "`batch.shards` has its default, `batch.micro` is 0, and there are more than 256 shards or images are compared with proxies; unless that moves a scaled batch's mixup to the host",
			applies: func(string) bool { return s.wantsLossShards() }, set: func(string) { s.Loss.Shards = s.largeLossShards() },
		},
		{
			key: "engine.precision", value: "`bf16`", when: "the run is for GPUs that have it",
			applies: s.hasBF16OnGPUs, set: s.setTo("bf16"),
		},
		{
			key: "engine.precision", value: "`bf16`",
			when:    whenPretrained + ", and `onednn` computes it with the instruction set `avx512_core_bf16`, the `paired` kernels and the `blocked` layout",
			applies: s.hasBF16OnCPUs, set: s.setTo("bf16"),
		},
	}
}
