package recipe

import (
	"cmp"
	"maps"
	"reflect"
	"strings"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// A key's own default is declared with its field. Every default that depends on something else is a row of dependents,
// scalingRules or mixDependents.

// dependent is a default that depends on other keys, on the pretrained model, on the data or on the hardware.
type dependent struct {
	key, value, when string // as the documents say it
	// applies is the condition, or nil for always; set writes the value. Without set, a Completer has to: it takes files to know the value.
	applies func(r *filling) bool
	set     func(r *filling)
}

// filling is a recipe that is getting its dependent defaults.
type filling struct {
	*Recipe
	given   func(key string) bool
	gpu     func(r *Recipe) (gpus, bf16 bool) // nil for a run on CPUs
	history history

	weightScale func(m Model) float64 // nil if the pretrained weights are unknown
	factor      float64               // what weightFactor has found, or 0
}

func (r *filling) arch() model.Architecture {
	a, _ := model.Find(r.Model.Arch)
	return a
}

func (r *filling) loss() metrix.Row {
	row, _ := metrix.Find(r.Loss.Form)
	return row
}

// refinesLoss reports whether the recipe has settings that were written for the key's own default, multi-similarity.
func (r *filling) refinesLoss() bool {
	return len(r.Loss.Params) > 0 || r.given("loss.reduction") || r.given("mix.level")
}

// The conditions that several defaults have.
func knownArch(r *filling) bool  { return r.arch().Name != "" }
func pretrained(r *filling) bool { return knownArch(r) && r.Model.Pretrained != "" }
func fineTuned(r *filling) bool  { return r.Version >= 4 && pretrained(r) && !r.KeepsFeatures() }
func inFull(r *filling) bool     { return complete(r.Recipe, "", r.given) }
func hasMicro(r *filling) bool   { return r.Batch.Micro > 0 }

const (
	whenPretrained = "`model.pretrained` is set"
	whenFineTuned  = "`version` is at least 4, a pretrained trunk is trained"
	whenNoLR       = "the recipe file does not set `optimizer.lr`"
	whenOld        = "the recipe sets every key of version 0.1.0, as `recipe.yaml` of a run does"
)

// lrInFile counts as given if a file sets optimizer.lr. An override of it must scale all learning rates alike, so it moves no default.
const lrInFile = "optimizer.lr in a file"

// dependents lists them in the order in which they are applied; of several for a key, the last that applies holds. None applies to a
// key that the recipe sets.
func dependents() []dependent {
	return []dependent{
		{key: "model.arch", value: "the model's, as are its width, registers, pooling and position embeddings", when: whenPretrained},
		{key: "model.positions", value: "`antialiased`", when: whenPretrained + ", `data.size` is below the model's, and `version` is at least 4"},
		{key: "data.size", value: "the model's, as are `data.resize`, `fit`, `filter`, `mean` and `std`", when: whenPretrained},
		{key: "data.fit", value: "`squeeze`, with `data.resize` equal to `data.size` and `data.augment.ratio` following the images", when: "the recipe is `features` or `finetune`, and the median aspect ratio of the images is at least 1.6"},
		{key: "data.decoder", value: "`turbo`", when: "libjpeg-turbo is installed, the dataset has JPEG files that are not generated, `data.store` is 0, and `version` is at least 4"},
		{key: "batch.classes", value: "the number of training classes; built-in recipes are scaled down, too, unless `--set` changes the batch", when: "the data has fewer classes"},
		{key: "batch.shards", value: "a few, by the number of classes", when: "`model.features` is `cached`"},

		{"data.protocol", "`legacy`", whenOld, inFull, func(r *filling) { r.Data.Protocol = ProtocolLegacy }},
		{"version", "1", whenOld, inFull, func(r *filling) { r.Version = 1 }},
		{"eval.queries", "all", whenOld, inFull, func(r *filling) { r.Eval.Queries = allQueries }},
		{"data.resize", "8/7 of `data.size`", "always", nil, func(r *filling) { r.Data.Resize = (r.Data.Size*8 + 3) / 7 }},
		{"data.augment.ratio", "0.75 to 1.333 times the input's aspect ratio", "`data.width` is set", func(r *filling) bool { return r.Data.Width > 0 && r.Data.Size > 0 }, func(r *filling) {
			aspect := float64(r.Data.Width) / float64(r.Data.Size)
			r.Data.Augment.Ratio = []float64{max(0.1, min(0.75*aspect, 10)), max(0.1, min(1.333*aspect, 10))}
		}},
		{"model.norm", "the architecture's", "always", knownArch, func(r *filling) { r.Model.Norm = r.arch().Norm }},
		{"model.width", "the architecture's", "always", knownArch, func(r *filling) { r.Model.Width = r.arch().Width }},

		// The pooled features of a pretrained model are a good embedding already, so fine-tuning begins with them and changes them slowly.
		{"model.batchnorm", "`frozen`", whenPretrained + ", and the trunk has batch norm", func(r *filling) bool { return pretrained(r) && r.Model.Norm == "batch" },
			func(r *filling) { r.Model.BatchNorm = "frozen" }},
		{"schedule.name", "`cosine`", whenPretrained, pretrained, func(r *filling) { r.Schedule.Name = "cosine" }},
		{"schedule.warmup_epochs", "1", whenPretrained, pretrained, func(r *filling) { r.Schedule.WarmupEpochs = 1 }},
		{"train.epochs", "10", whenPretrained, pretrained, func(r *filling) { r.Train.Epochs = 10 }},
		{"data.augment.scale", "[0.3, 1]", whenPretrained, pretrained, func(r *filling) { r.Data.Augment.Scale = []float64{0.3, 1} }},
		{"model.head", "`residual`", whenPretrained + ", and `model.dim` is not", func(r *filling) bool { return pretrained(r) && !r.given("model.dim") },
			func(r *filling) { r.Model.Head = "residual" }},
		{"optimizer.trunk_lr_scale", "0.01 for transformers, 0.1 for convolutional networks; from `version` 4 on, up to 1 for a trunk with batch norm and [large weights](finetune.md#the-trunks-learning-rate)", whenPretrained + ", and " + whenNoLR,
			func(r *filling) bool { return pretrained(r) && !r.given(lrInFile) }, func(r *filling) { r.Optimizer.TrunkLRScale = r.defaultTrunkScale() }},
		{"model.search", "`auto`", whenFineTuned + ", the head is `residual`, all images are labelled, and batch norm is not `live`",
			func(r *filling) bool { return fineTuned(r) && r.canWhiten() && !r.live() }, func(r *filling) { r.Model.Search = "auto" }},
		{"loss.form", "`supcon`", whenFineTuned + ", and none of `loss.params`, `loss.reduction` and `mix.level` is set",
			func(r *filling) bool { return fineTuned(r) && !r.refinesLoss() }, func(r *filling) { r.Loss.Form = "supcon" }},
		{"model.dim", "the number of pooled features", "`model.head` is `none` or `residual`", func(r *filling) bool { return knownArch(r) && !strings.HasSuffix(r.Model.Head, "linear") },
			func(r *filling) { r.Model.Dim = r.spec().Pooled() }},

		{"batch.shards", "`batch.classes`", "always", nil, func(r *filling) { r.Batch.Shards = r.Batch.Classes }},
		{"batch.shards", "as many as leave each 8 classes and 32 images; `workers` is capped at that", "batch norm is `live`", func(r *filling) bool { return r.live() }, func(r *filling) {
			for r.normalisesLess(enough) {
				r.Batch.Shards--
			}
			r.Workers = min(r.Workers, r.Batch.Shards)
		}},
		{"batch.shards", "the batch size divided by `batch.micro`", "`batch.micro` is set", func(r *filling) bool { return hasMicro(r) && r.rows()%r.Batch.Micro == 0 },
			func(r *filling) { r.Batch.Shards = r.rows() / r.Batch.Micro }},
		{"batch.gradient_cache", "`on`", "`batch.micro` is set", hasMicro, func(r *filling) { r.Batch.GradientCache = "on" }},
		{"batch.shards", "as many as leave each 64 images; `workers` is capped at that", "the run is for GPUs, and has neither live batch norm nor the gradient cache",
			(*filling).wantsGPUShards, (*filling).setGPUShards},
		{"batch.shards", "as many as leave each 32 images, or 64 images below 128 x 128 pixels; `workers` is capped at that",
			"`version` is at least 4, the run is for CPUs, the model has at least 4 million parameters, and neither live batch norm, the gradient cache nor `mix.partners` depends on the shards",
			(*filling).wantsCPUShards, (*filling).setCPUShards},
		{"engine.precision", "`bf16`", "the run is for GPUs that have it", func(r *filling) bool {
			gpus, bf16 := r.gpu(r.Recipe)
			return gpus && bf16
		}, func(r *filling) { r.Engine.Precision = "bf16" }},

		{"optimizer.proxy_lr_scale", "as published: 100 for `proxy_anchor`, 1 for the other proxy losses", "always", nil,
			func(r *filling) { r.Optimizer.ProxyLRScale = cmp.Or(r.loss().ProxyRate, 100) }},
		{"optimizer.proxy_lr_scale", "at most 10, as the default learning rate is ten times the published one", whenNoLR,
			func(r *filling) bool { return !r.given(lrInFile) }, func(r *filling) { r.Optimizer.ProxyLRScale = min(r.Optimizer.ProxyLRScale, 10) }},
		{eachParameter, "as in [losses.md](losses.md)", "the recipe is not written out in full", func(r *filling) bool { return len(r.loss().Preferred) > 0 && !inFull(r) }, func(r *filling) {
			params := maps.Clone(r.loss().Preferred)
			maps.Copy(params, r.Loss.Params)
			r.Loss.Params = params
		}},
		{"loss.shards", "one for every 256 images", "`batch.shards` and `batch.micro` are not set, and there are more than 256 shards or images are compared with proxies",
			(*filling).wantsLossShards, func(r *filling) { r.Loss.Shards = max(1, r.rows()/lossShardRows) }},
	}
}

// mixDependents are applied after the scaling rules, whose results they pass on to the levels.
func mixDependents() []dependent {
	return []dependent{
		{"mix.per", "`pair`", "the loss learns nothing from mixes with one lambda: `nca` and `proxy_nca`", func(r *filling) bool {
			per, _ := r.leastMix()
			return per != "step"
		}, func(r *filling) { r.Mix.Per, _ = r.leastMix() }},
		{eachLevelKey, "as in `mix`; but for images and feature maps, `hardest` 0 becomes 1, or 2 if the loss learns nothing from a single mix, unless the recipe sets `mix.hardest: 0` with `mix.level: feature`", "always", nil, (*filling).setLevels},
	}
}

// Rows for several keys, which look themselves at which of them are set.
const eachParameter, eachLevelKey = "loss.params.*", "mix.LEVEL.*"

// fill applies the dependent defaults, and returns for each key the last one that did.
func (r *filling) fill() (applied map[string]dependent) {
	if r.gpu == nil {
		r.gpu = func(*Recipe) (gpus, bf16 bool) { return false, false }
	}
	applied = map[string]dependent{}
	apply := func(rules []dependent, replacesGiven bool) {
		for _, d := range rules {
			if d.set != nil && (replacesGiven || !r.given(d.key)) && (d.applies == nil || d.applies(r)) {
				d.set(r)
				applied[d.key] = d
			}
		}
	}
	apply(dependents(), false)
	apply(scalingRules(), true)
	apply(mixDependents(), false)
	return applied
}

// complete reports whether a recipe sets all keys that recipes have always had, as Canonical does.
func complete(s section, path string, given func(path string) bool) bool {
	for _, f := range s.fields() {
		key := join(path, f.key)
		if sub, ok := f.value.(section); ok {
			if !complete(sub, key, given) {
				return false
			}
		} else if f.before == "" && !given(key) {
			return false
		}
	}
	return true
}

// leastMix is metrix.Form.LeastMix of a recipe that mixes.
func (r *filling) leastMix() (per string, mixes int) {
	if f, err := r.Loss.NewForm(); err == nil && r.Mix.Level != "none" {
		return f.LeastMix()
	}
	return "step", 1
}

// setLevels gives mix.input, mix.feature and mix.embed what they do not set themselves.
func (r *filling) setLevels() {
	_, mixes := r.leastMix()
	for level, own := range r.Mix.levels() {
		from := r.Mix.MixLevel
		all := level == "embed" || level == "feature" && r.Mix.Level == level && r.given("mix.hardest")
		if from.Hardest == 0 && !all {
			from.Hardest = 1
			if r.Mix.mixesAt(level) {
				from.Hardest = mixes
			}
		}
		theirs := from.fields()
		for i, f := range own.fields() {
			if !r.given("mix." + level + "." + f.key) {
				reflect.ValueOf(f.value).Elem().Set(reflect.ValueOf(theirs[i].value).Elem())
			}
		}
	}
}

// rows is the number of rows of the global batch.
func (r *Recipe) rows() int { return r.Batch.Classes*r.Batch.Images + r.Semi.Unlabelled }
