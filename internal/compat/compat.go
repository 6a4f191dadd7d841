// Package compat translates the age of a recipe, its version and data.protocol legacy, into named options. Other packages ask for an
// option, and never for a release.
package compat

import "github.com/metrixml/metrix/recipe"

// Options are the ways in which a run behaves as an earlier release did. Those of a new recipe are all false, unless it asks for halves.
type Options struct {
	Halves          bool // the first half of the sorted classes trains, and the second tests
	DisjointClasses bool // a class in both given splits is an error
	FeaturesBySplit bool // cached features are computed split by split, in the order of the index
	FirstDefaults   bool // the built-in recipes had other weights, no head search and no defaults for GPUs

	Ungrouped        bool // splits and scores ignore related images, and --from draws its own split
	StrictSelection  bool // any loss against the initial model rejects a candidate
	AlwaysRefitsHead bool // the head search ignores data.refit
	FeaturesByBatch  bool // it computes features as a training step does, and caches whole batches

	RoundedValidation bool // data.validation is rounded to 1/n, and holds out that much of the classes and again of the other images
	SeparateClasses   bool // a class is held out without those that share a group with it
	OnlyWeightsFrom   bool // --from RUN draws new proxies

	EmbeddingsAcrossShards bool // embedding mixup ignores mix.partners
	ConstantEMADecay       bool // the EMA has no warm-up
	Float64Softmax         bool // arcface and cosface round as all other losses do
	FormsAllTriplets       bool // on xla, batch-hard mining forms all triplets, and leaves the loss to the host if they are too many
	FusedMeanIsZero        bool // on xla, their feature mixup with all negatives has no loss

	SelectsByRecall bool // checkpoints are compared by Recall@1 alone
	AnyParentIsKept bool // step 0 stands for the run of --from even if the model or its input differs, and a head is loaded as it is stored

	ClippedByteScale bool // train.wire byte scales by the second moment alone, also with optimizer.clip_norm
	NoCatalogues     bool // a head search leaves out unlabelled images, also if each class has a single labelled one

	SingleImageCatalogues bool // a head search leaves them out if any class has a second labelled image
	KeepsRefutedThreshold bool // a run delivers the threshold of validation, whatever its test shows

	SubmitterChoosesDecoder bool // metrix job fixes data.decoder by what its own machine has and can read
	EmbedsQueriesTwice      bool // the workers gather a second embedding of each query that is in the gallery
	RefitEvaluatesFirst     bool // a refit has an evaluation before its first step

	ChecksOnlyTheTest bool // a validation split need not give a score, and the pack of a benchmark may have classes in both splits

	TablesKeepShards bool // the paper's rows with live batch norm have the shards of their recipes in a sweep of a table
	UnsampledLabels  bool // with unlabelled images, Partial FC takes the proxies of other classes

	TablesIgnoreMemory bool // the paper's rows take one shard also in an enlarged batch, and with the gradient cache
}

// Of returns the options of a recipe.
func Of(r *recipe.Recipe) Options {
	legacy, first := r.Data.Protocol == recipe.ProtocolLegacy, r.Version == 1
	return Options{
		Halves: legacy || r.Data.Protocol == recipe.ProtocolHalves, DisjointClasses: legacy, FeaturesBySplit: legacy && !r.Searches(), FirstDefaults: legacy,
		Ungrouped: legacy || first, StrictSelection: legacy || first, AlwaysRefitsHead: first,
		FeaturesByBatch:   legacy || first,
		RoundedValidation: legacy || r.Version < 3, SeparateClasses: r.Version < 3, OnlyWeightsFrom: r.Version < 3,
		EmbeddingsAcrossShards: r.Version < 4, ConstantEMADecay: r.Version < 4,
		Float64Softmax:   r.Version < 4,
		FusedMeanIsZero:  r.Version < 9 && r.Loss.Params["average_mixes"] != 0,
		FormsAllTriplets: r.Version < 10,
		SelectsByRecall:  r.Version < 5, AnyParentIsKept: r.Version < 5,
		ClippedByteScale:      r.Version < 6,
		NoCatalogues:          legacy || r.Version < 6,
		SingleImageCatalogues: r.Version < 7, KeepsRefutedThreshold: r.Version < 7,
		SubmitterChoosesDecoder: r.Version < 11, EmbedsQueriesTwice: r.Version < 11, RefitEvaluatesFirst: r.Version < 11,
		ChecksOnlyTheTest: r.Version < 8,
		TablesKeepShards:  r.Version < 11,
		UnsampledLabels:   r.Version < 11,

		TablesIgnoreMemory: r.Version < 12,
	}
}

// Settings are the overrides that give another recipe the options of r, so that a sweep goes on as it began.
func Settings(r *recipe.Recipe) (set []string) {
	switch r.Version {
	case 1:
		set = []string{"version=1", "data.refit=no"}
	case 2:
		set = []string{"version=2"}
	}
	if Of(r).FirstDefaults {
		set = append(set, "data.protocol="+recipe.ProtocolLegacy, "model.search=none")
	}
	return set
}
