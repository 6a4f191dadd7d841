package recipe

import (
	"slices"
	"strings"
	"sync"

	"github.com/metrixml/metrix/dataset"
)

// This file has the rows of the table of rules (rules.go) that concern the model and the images.
//
// The field key of a row may list several keys, with spaces between them. The row calls set for each of them if applies holds, or if
// it has no applies. value and when say the same in words, for docs/reference/recipe.md, so they are the best description of the two
// functions, and must be changed with them. source tells the user where a default comes from. Of several rows for one key, the last
// that applies wins.
//
// A row changes only open keys, which the user has not stated, unless it has replaces: anyValue. change and because then tell the user
// what has happened to the stated value, and why.
//
// These functions recur: setTo gives a key a constant, and takeFromModel the initial model's value. modelHas says that the initial
// model has a value for the key. sameBackboneHas also needs the same model.arch as that model, and sameInputSizeHas the same data.size. s.Data and
// s.Model are the sections of the recipe, as the earlier rows have left them.
//
// The parent run is the one that --from names. A raw pack is a dataset in one file whose images are already decoded.

// initialModelRules find the model from which the run starts. Most later rules ask about it, so findModel also stores what is known of
// it in s.initialModel.
func (s *resolution) initialModelRules() []rule {
	return []rule{
		{
			key: "model.pretrained", value: "that of `--from`, if given; with its commit or step", when: always,
			set: s.findModel, source: s.nameOrigin,
			replaces: anyValue, change: "as it was found",
		},
		{
			key: "model.parent", value: "the hash of the weights", when: "there is an initial model",
			applies: s.lacksHash, set: s.setHash, source: s.modelOrigin,
			replaces: anyValue, change: "replaced by --from",
		},
	}
}

// evaluationRules bound the images that are held out and searched. The split depends on them, so they precede all rules that
// count the training classes.
func (s *resolution) evaluationRules() []rule {
	return []rule{
		{key: "eval.held_out", value: "20000", when: always, set: s.setTo("20000")},
		{key: "eval.gallery", value: "100000", when: always, set: s.setTo("100000")},
		{key: "model.search_images", value: "200000", when: always, set: s.setTo("200000")},
		{key: "data.refit", value: "`auto`", when: always, set: s.setTo("auto")},
	}
}

// readingRules decide how the images are listed and decoded. They precede all rules that measure or count the images.
func (s *resolution) readingRules() []rule {
	return []rule{
		{
			key: "data.pattern data.label data.layout data.protocol", value: "the parent run's",
			when:    "`--from` names a run on the same images",
			applies: s.inheritsReading, set: s.readAsParent, source: s.parentOrigin,
		},
		{
			key: "data.store data.exif_rotation", value: "the initial model's", when: "metrix has trained it",
			applies: s.modelHas, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			key: "data.store data.decoder data.exif_rotation", value: "the pack's", when: "the data is a raw pack",
			applies: s.packHas, set: s.readAsPacked, source: s.dataOrigin,
		},
		{
			key: "data.decoder", value: "`turbo`",
			when:    "libjpeg-turbo is installed, the data has JPEG files that are not generated, and `data.store` is 0",
			applies: s.wantsTurbo, set: s.setTo(dataset.DecoderTurbo), source: s.turboOrigin,
		},
		{
			key: "data.decoder", value: "the initial model's",
			when:    "metrix has trained it, its decoder is installed, and the data is no raw pack",
			applies: s.decodesAsModel, set: s.takeFromModel, source: s.modelOrigin,
		},
	}
}

// backboneRules decide the backbone and its input. A key that describes a model and has no rule of its own is inherited from the
// initial model.
func (s *resolution) backboneRules() []rule {
	return []rule{
		{
			key: "model.arch", value: "the initial model's", when: "it is known",
			applies: s.modelHas, set: s.takeFromModel, source: s.modelOrigin,
		},
		{key: "model.norm model.width", value: "the architecture's", when: always, set: s.takeFromArchitecture},
		{
			key: "data.augment.scale", value: "[0.3, 1]", when: whenPretrained,
			applies: s.startsPretrained, set: s.setTo("[0.3, 1]"),
		},
		{
			key: inheritedDataKeys(), value: "the initial model's", when: "it is known",
			applies: s.modelHas, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			key: inheritedModelKeys(), value: "the initial model's", when: "`model.arch` is that model's",
			applies: s.sameBackboneHas, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			// Without antialiasing, a smaller grid of patches would skip most of a transformer's position embeddings.
			key: "model.positions", value: "`antialiased`", when: "`data.size` is below that of the initial model",
			applies: s.shrinksGrid, set: s.setTo("antialiased"),
		},
		{
			key: "data.width", value: "the initial model's", when: "`data.size` is that model's",
			applies: s.sameInputSizeHas, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			key: "data.fit", value: "`squeeze`",
			when:    "it is `auto`, the median aspect ratio of the images is at least 1.6 (1.4 for upright ones), `data.width` is 0, and metrix has not trained the initial model",
			applies: s.squeezes, set: s.setTo(dataset.FitSqueeze), source: s.dataOrigin,
		},
		{key: "data.resize", value: "8/7 of `data.size`", when: always, set: s.setUsualResize},
		{
			key: "data.resize", value: "the initial model's, in proportion to `data.size`", when: "it is known",
			applies: s.modelHas, set: s.resizeAsModel, source: s.modelOrigin,
		},
		{
			key: "data.resize", value: "`data.size`", when: "`data.fit` is `squeeze`, and the initial model's is not",
			applies: s.newlySqueezed, set: func(string) { s.Data.Resize = s.Data.Size },
		},
		{
			key: "data.augment.ratio", value: "0.75 to 1.333 times the input's aspect ratio",
			when:    "`data.width` is above 0",
			applies: func(string) bool { return s.Data.Width > 0 }, set: s.cropLikeInput,
		},
		{
			key: "data.augment.ratio", value: "0.75 to 1.333 times the quartiles of the images' aspect ratios",
			when:    "`data.fit` is `squeeze`, `data.width` is 0, and the backbone is trained",
			applies: s.cropsSqueezed, set: s.cropLikeImages, source: s.dataOrigin,
		},
		{
			key: "data.augment.ratio", value: "the initial model's",
			when:    "metrix has trained its backbone on an input of the same shape",
			applies: s.cropsAsModel, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			key: "model.batchnorm", value: "`frozen`", when: whenPretrained + " with batch norm",
			applies: func(string) bool { return s.hasFineTuningDefaults() && s.Model.Norm == "batch" }, set: s.setTo("frozen"),
		},
		{
			// KeepsFeatures says that the backbone is frozen, and its features are cached.
			key: "model.batchnorm model.lora model.drop_path", value: "the initial model's",
			when:    "`model.arch` is that model's, and the backbone is trained",
			applies: func(key string) bool { return s.sameBackboneHas(key) && !s.KeepsFeatures() },
			set:     s.takeFromModel,
			source:  s.modelOrigin,
		},
		{
			// Only a vision transformer has a patch size.
			key: "model.pool", value: "`class` in place of `max`",
			when:     "a built-in recipe states it, and the backbone is a vision transformer",
			applies:  func(key string) bool { return s.isOfBuiltIn(key) && s.Model.Pool == "max" && s.arch().Patch > 0 },
			set:      s.setTo("class"),
			replaces: anyValue,
			change:   "replaced to fit model.arch",
			because:  func() string { return "a vision transformer has no feature map" },
		},
	}
}

// headRules fit the head to the backbone. The pooled features of a pretrained model are a good embedding already, so fine-tuning
// begins with them.
func (s *resolution) headRules() []rule {
	return []rule{
		{
			key: "model.inner_blocks", value: "the initial model's",
			when:    "the run goes on with that model's head, and `model.cut` is after the pooling or empty",
			applies: s.keepsInnerBlocks, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			key: "model.head", value: "`residual`",
			when:    whenPretrained + ", and `model.dim` can be the number of pooled features",
			applies: s.keepsPooled, set: s.setTo("residual"),
		},
		{
			key: "model.head", value: "the initial model's",
			when:    "metrix has trained it, and that head can have `model.dim`",
			applies: s.keepsHead, set: s.takeFromModel, source: s.modelOrigin,
		},
		{
			key: "model.dim", value: "the number of pooled features",
			when:    "`model.head` is `none`, `plain_norm` or `residual`",
			applies: s.headKeepsSize, set: s.takePooledSize,
		},
		{
			key: "model.dim", value: "the initial model's",
			when:    "metrix has trained it, and `model.head` can hold its head",
			applies: s.keepsDim, set: s.takeFromModel, source: s.modelOrigin,
		},
	}
}

// These functions return the lists of inheritedKeys, which are computed only once.
var (
	inheritedDataKeys  = sync.OnceValue(func() string { return inheritedKeys("data") })
	inheritedModelKeys = sync.OnceValue(func() string { return inheritedKeys("model") })
)

// inheritedKeys lists, with spaces between them, the keys of a section that backboneRules simply takes from the initial model. Those
// are all keys that describe a model, except the ones in excluded, whose own rows decide when they are inherited.
func inheritedKeys(sectionName string) string {
	excluded := strings.Fields(`data.store data.decoder data.exif_rotation data.width data.resize data.augment.ratio
		model.arch model.inner_blocks model.head model.dim model.batchnorm model.lora model.drop_path`)
	var keys []string
	r := new(Recipe) // An empty recipe serves to list the section's keys.
	eachKey(fieldAt(r, sectionName).value.(section), sectionName, func(key string, _ field) {
		// A key with RoleRun belongs to one run, as data.path does, and says nothing about the model.
		if RoleOf(key) != RoleRun && !slices.Contains(excluded, key) {
			keys = append(keys, key)
		}
	})
	return strings.Join(keys, " ")
}
