package recipe

// This file has the rows of the table of rules (rules.go) that concern the loss, the head search, mixup, the optimizer and the
// prediction of classes.
//
// A row calls set for each of its keys if applies holds; value and when say the same in words, for the reference. A row changes
// only open keys, unless replaces also allows a value of the base recipe (baseValue) or any stated value (anyValue). change and
// because then tell the user what has happened. Of several rows for one key, the last that applies wins.
//
// A row's key may list several keys, with spaces between them; levelKeys makes such a list for the three levels of mixup. A row without
// applies always applies. source names where the value comes from. A row sees what the rows above it have decided, so a new row goes
// below those of every key that it reads.
//
// The growth is the batch size as a multiple of the size for which a key's value was chosen. The constants whose names begin with
// "when" are texts that rows share (rules.go). Nothing checks that a row's texts agree with its functions, so change them together.

// lossRules choose the loss, the schedule and the head search. The search depends on the head and on batch norm.
func (s *resolution) lossRules() []rule {
	return []rule{
		{
			key: "loss.form", value: "`supcon`", when: whenFineTuned,
			applies: func(string) bool { return s.fineTunesBackbone() }, set: s.setTo("supcon"),
		},
		{
			key: "loss.form", value: "`supcon`", when: whenLargeSearch,
			applies: s.searchesManyClasses, set: s.setTo("supcon"),
		},
		// Hyperparameters that supcon refuses and multi-similarity accepts were written for the latter, the default of other runs.
		{
			key: "loss.form", value: "`multi_similarity` in place of `supcon`", when: "`loss.params` fit only that loss",
			applies: s.paramsFitOnlyMultiSimilarity, set: s.takeMultiSimilarity,
			replaces: baseValue, change: "replaced to fit loss.params",
		},
		// A loss may have preferred hyperparameters, which new recipes get in place of its defaults. loss.second and loss.third are
		// further terms of the loss.
		{
			key: "loss.params", value: "as in [losses.md](losses.md), for each that is not set",
			when:    "the base recipe is not a resolved recipe",
			applies: s.hasPreferredParams, set: s.addPreferredParams,
			replaces: anyValue, change: "with the loss's defaults",
		},
		{
			key: "loss.second.params loss.third.params", value: "as in [losses.md](losses.md), for each that is not set",
			when:    always,
			applies: s.termHasPreferredParams, set: s.addPreferredTermParams,
			replaces: anyValue, change: "with the loss's defaults",
		},
		{
			key: "loss.proxy_init", value: "`class_means`",
			when:    "the backbone of an initial model is trained with proxies, and `semi.labelled` is 1",
			applies: s.startsAtClassMeans, set: s.setTo("class_means"),
		},
		{
			key: "schedule.name", value: "`cosine`", when: whenPretrained,
			applies: s.startsPretrained, set: s.setTo("cosine"),
		},
		{
			key: "schedule.warmup_epochs", value: "1", when: whenPretrained,
			applies: s.startsPretrained, set: s.setTo("1"),
		},
		// To whiten is to fit the head in closed form, which a run may do in its first step and at its end. The second row for
		// model.search has no condition, since possibleSearch returns the value unchanged if the run can do all of it.
		{
			key: "model.search", value: "`auto`",
			when:    whenFineTuned + ", the head is `residual`, all images are labelled, and batch norm is not `live`",
			applies: func(string) bool { return s.fineTunesBackbone() && s.canWhiten() && !s.hasLiveBatchNorm() }, set: s.setTo("auto"),
		},
		{
			key: "model.search", value: "`whitening` or `none` in place of `auto`",
			when:     "the run cannot whiten at its end, or not at all",
			set:      func(string) { s.Model.Search = s.possibleSearch() },
			replaces: anyValue, change: "cut to what the run can do", because: s.whyLessSearch,
		},
		// model.inner_blocks appends the features of earlier blocks of the backbone to the pooled ones.
		{
			key: "model.inner_blocks", value: "`auto`",
			when:    "the head of a vision transformer or ResNet is searched, and `engine.name` is not `cuda`",
			applies: s.canSearchInnerBlocks, set: s.setTo("auto"),
		},
		{
			key: "model.inner_blocks", value: "`no` in place of `auto`", when: "the row above does not apply",
			applies:  func(key string) bool { return s.Model.InnerBlocks == "auto" && !s.canSearchInnerBlocks(key) },
			set:      s.setTo("no"),
			replaces: anyValue,
			change:   "cut to what the run can do",
			because: func() string {
				return "only a head search chooses inner blocks, of a vision transformer or ResNet, and not on engine cuda"
			},
		},
	}
}

// mixupRules decide what is mixed. They precede the size of the batch, since mixed feature maps limit what fits on a GPU.
func (s *resolution) mixupRules() []rule {
	return []rule{
		// mix.hardest is the number of hardest negatives that an image is mixed with, and 0 stands for all negatives.
		{
			key: "mix.hardest", value: "1, or 2 if the loss learns nothing from a single mix",
			when:    "`mix.level` is `feature`",
			applies: func(string) bool { return s.Mix.Level == "feature" },
			set: func(string) {
				// The first result of leastMix is a value of mix.per, which mixupPartnerRules decide.
				_, fewestMixes := s.leastMix()
				s.Mix.Hardest = fewestMixes
			},
		},
		{
			key:   levelKeys("weight", "alpha", "pairs", "hardest"),
			value: "as in `mix`; but for images, and for feature maps unless `mix.level` is `feature`, `hardest` 0 becomes 1 or 2",
			when:  always,
			set:   s.takeFromMix, source: s.mixOrigin,
		},
	}
}

// learningRateRules decide the learning rates, and scale the optimizer, the warmup and the loss to the size of the batch.
func (s *resolution) learningRateRules() []rule {
	return []rule{
		{key: "optimizer.lr_scaling", value: "`auto`", when: always, set: s.setTo("auto")},
		{
			key: "optimizer.proxy_lr_scale", value: "the published one, but at most 10", when: always,
			set: func(string) { s.Optimizer.ProxyLRScale = min(s.publishedProxyScale(), 10) },
		},
		// The key optimizer.trunk_lr_scale is the field BackboneLRScale.
		{
			key:     "optimizer.trunk_lr_scale",
			value:   "0.01 for transformers, 0.1 for convolutional networks, and up to 1 for a backbone with batch norm and [large weights](../guides/finetune.md#the-backbones-learning-rate)",
			when:    whenPretrained,
			applies: s.startsPretrained, set: func(string) { s.Optimizer.BackboneLRScale = s.defaultBackboneScale() },
		},
		{
			key:     "optimizer.trunk_lr_scale",
			value:   "such that a pretrained backbone's learning rate does not grow beyond 4 times its default",
			when:    whenLarger + ", `optimizer.lr_scaling` is `auto`, and the optimizer is Adam",
			applies: s.backboneRateIsTooHigh, set: s.limitBackboneRate,
			replaces: baseValue, change: scaledToBatch,
		},
		// Adam's betas and optimizer.average, the decay of the weights' moving average, apply once per step. Raised to the power of
		// the growth, they still average over the same number of images. takesOtherSteps holds if the batch size has changed the
		// number of the run's steps.
		{
			key: "optimizer.betas", value: "raised to the power of the batch size's growth, but at least 0.8 and 0.95",
			when:    whenLarger,
			applies: func(key string) bool { return s.grows(key) && s.usesBetas() }, set: s.scaleBetas,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "optimizer.average", value: "raised to the power of the batch size's growth",
			when:    whenResized + ", and `train.steps` is 0",
			applies: s.takesOtherSteps, set: s.scaleEMA,
			replaces: baseValue, change: scaledToBatch,
		},
		// memory.start_step is the step at which the cross-batch memory begins. If scalesCounts holds, lengthRules have already
		// scaled it.
		{
			key: "memory.start_step", value: "divided by the batch size's growth",
			when:    whenResized + ", and `train.steps` is 0",
			applies: func(key string) bool { return s.takesOtherSteps(key) && !s.scalesCounts(key) }, set: s.scaleMemoryStart,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "schedule.min_lr", value: "lowered with the learning rate",
			when:    "the batch size is below `optimizer.lr_batch_size`",
			applies: func(key string) bool { return s.growth(key) < 1 }, set: s.scaleMinLR,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "schedule.min_lr", value: "at most the scaled learning rate",
			when:    "the batch size is below `optimizer.lr_batch_size`",
			applies: s.minLRIsTooHigh, set: func(string) { s.Schedule.MinLR = s.peakLR() },
			replaces: anyValue,
			change:   "lowered to the learning rate",
			because:  func() string { return "that is the learning rate of this smaller batch" },
		},
		// A larger batch gets a least number of warm-up steps, called the floor. The steps of an epoch are not known yet, so the
		// two rows after this one set limits that the run applies: in epochs, and as a share of the steps before the learning rate drops.
		{
			key: "schedule.warmup_steps", value: "100, but at most a fifth of `train.steps`", when: whenLarger,
			applies: s.wantsWarmupFloor, set: s.setWarmupFloor,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "schedule.warmup_limit_epochs", value: "a fifth of `train.epochs`",
			when:    whenLarger + ", `schedule.warmup_steps` is 100, and `train.steps` is 0",
			applies: s.needsWarmupEpochLimit, set: s.limitWarmup,
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "schedule.warmup_limit_share", value: "0.5 in place of 0",
			when:    whenLarger + ", `schedule.warmup_steps` is that of the scaling, and the learning rate drops in steps",
			applies: s.warmupMayOutlastDrop, set: func(string) { s.Schedule.WarmupLimitShare = warmupShare },
			replaces: baseValue, change: scaledToBatch,
		},
		// Groups of negatives keep multi-similarity's hardest negative as hard as in the base batch (negativegroups.go).
		{
			key: "loss.group_classes", value: "the classes of the base batch, in place of 0",
			when:    whenLarger + ", the batch has at least twice as many classes and less than three times the images of a class, `loss.form` is `multi_similarity`, and there is no memory",
			applies: s.wantsGroups, set: func(string) { s.Loss.GroupClasses = s.baseClasses() },
			replaces: baseValue, change: scaledToBatch,
		},
	}
}

// mixupPartnerRules decide which images are mixed with each other, and how often lambda is drawn. They depend on the shards.
//
// The rows for model.batchnorm, mix.feature.hardest and batch.spread prevent a leak: with whole classes in a shard, the statistics of live
// batch norm give the labels away. Spreading the classes stops that, but is impossible if feature maps are mixed with all negatives of
// their shard. So the two remedies for that case come first: to freeze batch norm, or else to mix only the hardest negatives (spread.go).
func (s *resolution) mixupPartnerRules() []rule {
	return []rule{
		{
			key: "mix.partners", value: "`shard`",
			when:    "the batch is sized or enlarged for GPUs, and its mixed feature maps fit there only within shards",
			applies: s.outgrowsGPUs, set: s.mixWithinShards,
		},
		{
			key: "model.batchnorm", value: "`frozen` in place of a built-in recipe's `live`",
			when:    whenAllInShards + "; " + whenPretrained + ", and `batch.spread` is not set to `yes`",
			applies: s.freezesAgainstLeak, set: s.setTo("frozen"),
			replaces: anyValue, change: "replaced to fit mix.partners", because: s.whyFrozen,
		},
		{
			key: "mix.feature.hardest", value: "2 in place of a built-in recipe's 0",
			when:    whenAllInShards + "; batch norm is still `live`, and `batch.spread` is not set to `no`",
			applies: s.mixesFewerAgainstLeak, set: s.mixHardest,
		},
		{
			key: "batch.spread", value: "`yes`",
			when:    "batch norm is `live` in several shards, and `batch.images` is above 1; unless feature maps are mixed with all negatives of their shard",
			applies: s.wantsSpread, set: s.setTo("yes"),
		},
		// mix.per says how often lambda, the mixing ratio, is drawn: once per step, per class or per pair. Each level then takes
		// that value, unless it states its own. The last row scales a level's own value from the base recipe.
		{
			key: "mix.per", value: "`class` in place of `step`", when: whenLarger,
			applies: s.needsMoreDraws, set: s.setTo("class"),
			replaces: baseValue, change: scaledToBatch,
		},
		{
			key: "mix.per", value: "`pair`",
			when:    "the loss learns nothing from mixes with one lambda: `nca` and `proxy_nca`",
			applies: s.needsPairDraws, set: s.drawAsLossNeeds,
		},
		{key: levelKeys("per"), value: "as in `mix`", when: always, set: s.takeFromMix, source: s.mixOrigin},
		{
			key: "mix.input.per mix.feature.per mix.embed.per", value: "`class` in place of `step`", when: whenLarger,
			applies: s.levelNeedsMoreDraws, set: s.setTo("class"),
			replaces: baseValue, change: scaledToBatch,
		},
	}
}

// predictionRules decide how the class of a query is predicted.
func (s *resolution) predictionRules() []rule {
	return []rule{
		{key: "eval.prediction", value: "`local_mean`", when: always, set: s.setTo("local_mean")},
		// A run's threshold on the score of a class was found with its own prediction rule, and does not suit another.
		{
			key: "eval.prediction", value: "the initial model's",
			when:    "it is the checkpoint of a run, whose threshold holds for that rule",
			applies: func(string) bool { return s.initialModel != nil && s.initialModel.Checkpoint },
			set:     s.takeFromModel,
			source:  s.modelOrigin,
		},
	}
}
