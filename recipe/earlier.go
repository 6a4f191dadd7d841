package recipe

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/metrix"
)

// This file has all that the package knows about earlier versions of recipes. Their defaults looked at whether and where a key was
// written. Each such decision is a pin, which takes the place of the key's rules.

const latestVersion = 12

// earlierBehaviour lists the ways in which a resolved recipe is trained as an earlier version did it. Package compat has those that other
// packages need.
type earlierBehaviour struct {
	onlyRateScales    bool // nothing else follows the batch size
	shortEpochs       bool // batch.epoch images is always rounded down
	singleWarmup      bool // the warm-up does not begin again after the head-only epochs
	plainKernels      bool // layers with large weights round differently
	mixesAcrossShards bool // embedding mixup ignores mix.partners
	noAutoWhitening   bool // model.search auto does nothing if the trunk is trained
	keepsProxyHead    bool // a loss with proxies has no final whitening
	fusedMeanIsZero   bool // see package compat
	formsAllTriplets  bool // see package compat
	uncheckedScaling  bool // the shards of a scaled batch ignore batch norm and mixup, and built-in extensions outrank batch.gpus
	keepsStepCounts   bool // the counts of steps of a built-in recipe do not follow the batch size
	scalesCheckpoints bool // if they do, so does its train.checkpoint_every_steps
	addsMilestones    bool // its milestones stay beside a user's in the other unit
	keepsWholeClasses bool // there is no batch.spread
	ungroupedScaling  bool // scaling does not set loss.group_classes
	uncutWarmup       bool // the warm-up that scaling adds may outlast a drop of the rate
}

func (r *Recipe) earlier() earlierBehaviour {
	if r.Version >= 4 {
		return earlierBehaviour{keepsProxyHead: r.Version < 8, fusedMeanIsZero: r.Version < 9, formsAllTriplets: r.Version < 10, uncheckedScaling: r.Version < 9,
			keepsStepCounts: r.Version < 10, scalesCheckpoints: r.Version < 11, addsMilestones: r.Version < 11, keepsWholeClasses: r.Version < 11,
			ungroupedScaling: r.Version < 12, uncutWarmup: r.Version < 12}
	}
	return earlierBehaviour{true, true, true, true, true, true, true, true, true, true, true, true, true, true, true, true}
}

// pinWrittenOut gives a recipe that an earlier release has written out the keys that were added since, with the values of that time.
func (s *resolution) pinWrittenOut() (err error) {
	if !s.writtenOut {
		return nil
	}
	eachKey(s.Recipe, "", func(key string, f field) {
		if f.before == "" || s.stated(key) || s.auto[key] != "" || key == "model.parent" || err != nil {
			return
		}
		if f.before == "{}" { // the params of a further term, which follow its form
			return
		}
		value := f.before
		if key == "eval.queries" {
			value = fmt.Sprint(allQueries)
		}
		err = s.pin(key+"="+value, "default of a resolved recipe that lacks the key")
	})
	return err
}

// statedSinceVersion5 lists the keys of built-in recipes that were defaults up to version 4.
func statedSinceVersion5() map[string][]string {
	const trunk, base = "optimizer.trunk_lr_scale", "optimizer.lr_batch_size"
	return map[string][]string{
		"finetune":            {"data.fit", "loss.form", "model.search", base},
		"features":            {"data.fit"},
		"icons-vit":           {base},
		"sop/contrastive_xbm": {base},
		"base/resnet50":       {"model.head", trunk},
		"base/vit_s16":        {"model.head"},
		"hyp_vit":             {trunk},
		"oml":                 {trunk},
		"rsk":                 {trunk},
		"unicom":              {trunk},
	}
}

// asInVersion returns the files without what later versions have added to those that are built in. It is not the latest version.
func asInVersion(version int, files []layer) []layer {
	files = withEditionsOf(version, files)
	if version > 7 {
		return files
	}
	added := map[string][]string{}
	if version <= 4 {
		added = statedSinceVersion5()
	}
	added["sop/vit_l14_8gpu"] = []string{"model.drop_path", "batch.epoch"}
	for name, keys := range added {
		for i := range files {
			if isBuiltIn(name)(files[i]) {
				files[i].ignored = keys
			}
		}
	}
	return files
}

func isBuiltIn(name string) func(layer) bool {
	return func(l layer) bool { return l.sameText == name }
}

// pin decides a key as an earlier version did.
type pin struct {
	key  string
	upTo int  // the last version that has it
	when bool // what the layers had to say for it
	// final keeps all rules from the key, and also replaces a stated value. Other pins take the place of the defaults only.
	final bool
	// decide sets the key, and reports whether the pin holds. Without it, the key keeps its value.
	decide func() bool
}

// lrInFile counts as stated if a file sets optimizer.lr.
const lrInFile = "optimizer.lr in a file"

// applyPin applies the first pin that holds for a key, and reports whether there is one.
func (s *resolution) applyPin(key string) bool {
	for _, p := range s.pins {
		open := !s.fixed[key] && (p.final || !s.stated(key))
		if p.key != key || s.Version > p.upTo || !p.when || !open {
			continue
		}
		before := s.value(key)
		if p.decide != nil && !p.decide() {
			continue
		}
		if !s.stated(key) || s.value(key) != before {
			s.reasons[key] = cmp.Or(s.reasons[key], fmt.Sprint("default of version ", s.Version))
		}
		s.fixed[key] = p.final
		return true
	}
	return false
}

// hasOneAspectLimit reports whether upright images are squeezed from the same aspect ratio as others.
func (r *Recipe) hasOneAspectLimit() bool { return r.Version < 6 }

// ownsRestatedPartners reports whether a mix.partners that repeats the value of a built-in recipe counts as the user's own.
func (r *Recipe) ownsRestatedPartners() bool { return r.Version < 12 }

// pinsOfVersion5 keep the defaults that version 6 has changed. A pin of an earlier version comes before them.
func (s *resolution) pinsOfVersion5() []pin {
	return []pin{
		{key: "eval.prediction", upTo: 5, when: true, decide: then(func() { s.Eval.Prediction = "blend" })},
		{key: "model.inner_blocks", upTo: 5, when: true},
	}
}

// boundKeys are the keys by which version 7 bounds the cost of evaluation. They change nothing for a small dataset.
func boundKeys() []string {
	return []string{"eval.held_out", "eval.gallery", "model.search_images", "data.refit"}
}

// pinsOfVersion6 keep the defaults that version 7 has changed.
func (s *resolution) pinsOfVersion6() []pin {
	pins := []pin{{key: "eval.prediction", upTo: 6, when: true, decide: then(func() { s.Eval.Prediction = "local_mean" })}}
	for _, key := range boundKeys() {
		pins = append(pins, pin{key: key, upTo: 6, when: true})
	}
	return pins
}

// pinsOfVersion7 keep the defaults that version 8 has changed.
func (s *resolution) pinsOfVersion7() []pin {
	return []pin{{key: "loss.proxy_init", upTo: 7, when: true}}
}

// forEarlierWorkers takes an unused batch.sampler out of the text of an earlier version's recipe. In a rolling upgrade, workers that do
// not know this key read the text too.
func (r *Recipe) forEarlierWorkers(text []byte) []byte {
	if r.Version >= 9 {
		return text
	}
	return bytes.Replace(text, []byte("\n  sampler: \"\"\n"), []byte("\n"), 1)
}

// preferredParams is metrix.Row.Preferred of a loss, as the recipe's version knew it.
func (r *Recipe) preferredParams(form string) map[string]float64 {
	sinceVersion8 := []string{"binomial_deviance", "nca", "cosface", "arcface"}
	if r.Version < 8 && slices.Contains(sinceVersion8, form) {
		return nil
	}
	loss, _ := metrix.Find(form)
	return loss.Preferred
}

// pinEarlierVersion makes a recipe of version 4 or earlier resolve as it did then. path is what the user has typed.
func (s *resolution) pinEarlierVersion(path string, files []layer) {
	s.chosenFor = s.rowsOfLastFile
	s.notInherited = func(key string) bool {
		inherited := "data.size data.width data.resize data.fit data.filter data.mean data.std model.arch model.norm model.width model.pool model.registers model.head model.dim"
		return !s.published() && !slices.Contains(strings.Fields(inherited), key)
	}
	s.baseModel = s.baseModel || s.stated("model.parent")
	s.Loss.Params = s.replacedParams()
	s.base.Model.Pretrained = s.Model.Pretrained
	forImages := (path == "features" || path == "finetune") && s.Version > 1
	if forImages && !s.stated("data.fit") && !s.stated("data.resize") && !s.stated("data.width") {
		s.auto["data.fit"] = path
	}
	s.pins = slices.Concat(s.earlierInput(forImages), s.earlierTraining(slices.ContainsFunc(files, isBuiltIn("features"))))
}

// replacedParams are the hyperparameters of the loss where each file replaces those before it.
func (s *resolution) replacedParams() map[string]float64 {
	params := map[string]float64{}
	for _, p := range s.params {
		if !p.override {
			clear(params)
		}
		maps.Copy(params, p.values)
	}
	return params
}

// keepBegunParams lets a run go on that began when a layer with a loss's name and parameters dropped all that stood beside no name.
func (s *resolution) keepBegunParams(begun *Recipe) {
	merged := map[string]float64{}
	form := ""
	for _, p := range s.params {
		if len(p.values) == 0 || p.form != "" && p.form != form {
			clear(merged)
		}
		form = cmp.Or(p.form, form)
		if p.form == "" || p.form == s.Loss.Form {
			maps.Copy(merged, p.values)
		}
	}
	resolved := map[string]float64{}
	maps.Copy(resolved, s.preferredParams(begun.Loss.Form))
	maps.Copy(resolved, merged)
	if s.Version == 5 && maps.Equal(resolved, begun.Loss.Params) {
		s.Loss.Params = merged
	}
}

// rowsOfLastFile is the batch size for which the value of a key was chosen, where the values of all files follow the batch.
func (s *resolution) rowsOfLastFile(key string) int {
	statement, stated := s.statements[key]
	switch {
	case !s.scaled(), stated && statement.source != fromFile:
		return s.rows()
	case stated && statement.rows == s.filesRows:
		return statement.rows
	}
	return s.Optimizer.LRBatchSize
}

// then returns a decision that always holds.
func then(set func()) func() bool {
	return func() bool {
		set()
		return true
	}
}

// earlierInput are the pins of the model and the images. Only the recipes for images were fitted to their aspect ratio.
func (s *resolution) earlierInput(forImages bool) []pin {
	stated := s.stated
	labelled := stated("data.pattern") || stated("data.label")
	namedModel := s.Model.Pretrained != ""
	legacy := func() bool { return s.Data.Protocol == ProtocolLegacy }
	ofMetrix := func() bool { return s.initial != nil && !s.published() }
	return []pin{
		{key: "model.parent", upTo: 4, when: s.facts.From != "", final: true, decide: func() bool {
			if s.initial != nil && s.initial.Checkpoint {
				s.fineTunes = s.fineTunes && namedModel && s.Version >= 3
			}
			return false
		}},
		{key: "data.pattern", upTo: 4, when: labelled},
		{key: "data.label", upTo: 4, when: labelled},
		{key: "data.layout", upTo: 4, when: labelled},
		{key: "data.decoder", upTo: 4, when: true, decide: func() bool {
			return (s.Version <= 3 || legacy()) && !s.packHas("data.decoder")
		}},
		{key: "model.positions", upTo: 4, when: true, decide: then(func() {
			if !s.published() || !s.trunkHas("model.positions") {
				return
			}
			own := usualSize
			if size, described := s.initial.Settings["data.size"]; described {
				_, _ = fmt.Sscan(size, &own)
			}
			if !stated("data.size") || s.Data.Size >= own || s.Version <= 3 || legacy() {
				s.takeFromModel("model.positions")
			}
		})},
		{key: "data.width", upTo: 4, when: stated("data.size")},
		{key: "data.fit", upTo: 4, when: true, decide: func() bool {
			if legacy() {
				delete(s.auto, "data.fit")
			}
			if !ofMetrix() || s.initial.Checkpoint || s.auto["data.fit"] == "" {
				return false
			}
			s.takeFromModel("data.fit") // an export was fitted to the images like a published model
			if s.Data.Fit != dataset.FitSqueeze && s.modelNumber("data.width") == 0 && s.areElongated("data.fit") {
				s.Data.Fit = dataset.FitSqueeze
			}
			return true
		}},
		{key: "data.resize", upTo: 4, when: true, decide: func() bool {
			if s.auto["data.fit"] != "" && s.newlySqueezed("data.resize") {
				return false
			}
			s.setUsualResize("data.resize")
			if s.modelHas("data.resize") && !(ofMetrix() && stated("data.size")) {
				s.resizeAsModel("data.resize")
			}
			return true
		}},
		{key: "data.augment.ratio", upTo: 4, when: true, decide: func() bool { return s.Data.Width == 0 && (!forImages || legacy()) }},
		{key: "model.head", upTo: 4, when: stated("model.dim")},
		{key: "model.dim", upTo: 4, when: stated("model.head"), decide: then(func() {
			if s.headKeepsSize("model.dim") {
				s.Model.Dim = s.spec().Pooled()
			}
		})},
	}
}

// earlierTraining are the pins of the loss, the batch and the optimizer. The recipe features stated multi-similarity.
func (s *resolution) earlierTraining(ofFeatures bool) []pin {
	stated := s.stated
	overridden := func(key string) bool { return s.statedBy(fromOverride, key) }
	refinesLoss := len(s.Loss.Params) > 0 || stated("loss.reduction") || stated("mix.level")
	finalRate := overridden("optimizer.lr") && !overridden("optimizer.lr_batch_size") && !overridden("optimizer.lr_scaling")
	ownShards := false // the data has decided them
	return []pin{
		{key: "loss.form", upTo: 3, when: true, final: true},
		{key: "loss.form", upTo: 4, when: refinesLoss || ofFeatures || s.KeepsFeatures(), final: true},
		{key: "model.search", upTo: 3, when: true, final: true},
		{key: "model.search", upTo: 4, when: true, final: true, decide: then(func() {
			if !stated("model.search") && s.fineTuned() && s.canWhiten() && !s.live() {
				s.Model.Search = "auto"
			}
		})},
		{key: "batch.images", upTo: 4, when: true},
		{key: "batch.classes", upTo: 4, when: true, final: true, decide: then(func() { ownShards = s.fitEarlierBatch() })},
		{key: "optimizer.lr_batch_size", upTo: 3, when: true},
		{key: "optimizer.lr_batch_size", upTo: 4, when: true, decide: then(func() {
			if s.resized && !s.Searches() {
				s.Optimizer.LRBatchSize = s.filesRows
			}
		})},
		{key: "batch.shards", upTo: 4, when: true, decide: func() bool {
			if s.Version == 4 && !s.KeepsFeatures() {
				return false
			}
			s.Batch.Shards, _ = s.shardsForHardware()
			return true
		}},
		{key: "loss.shards", upTo: 4, when: true, decide: then(func() {
			if !stated("batch.shards") && !ownShards && s.costlyLoss() {
				s.Loss.Shards = s.largeLossShards()
			}
		})},
		{key: "optimizer.lr_scaling", upTo: 3, when: true},
		{key: "optimizer.lr_scaling", upTo: 4, when: finalRate, final: true, decide: func() bool {
			if !s.scaled() {
				return false
			}
			s.Optimizer.LRScaling = "none"
			s.remarks["optimizer.lr"] = fmt.Sprintf("optimizer.lr is used as it is given, and not scaled to the batch size; "+
				"if it was chosen for a batch of %d, add --set optimizer.lr_batch_size=%[1]d", s.Optimizer.LRBatchSize)
			return true
		}},
		{key: "optimizer.proxy_lr_scale", upTo: 4, when: stated(lrInFile), decide: then(func() { s.Optimizer.ProxyLRScale = s.publishedProxyScale() })},
		{key: "optimizer.trunk_lr_scale", upTo: 4, when: stated(lrInFile)},
		{key: "optimizer.trunk_lr_scale", upTo: 3, when: true, decide: func() bool {
			s.facts.WeightScale = nil
			return false
		}},
		{key: "schedule.warmup_steps", upTo: 4, when: overridden("schedule.warmup_epochs"), final: true},
		{key: "schedule.warmup_limit_epochs", upTo: 4, when: true, final: true, decide: then(func() {
			floor := s.wantsWarmupFloor("schedule.warmup_steps") && !overridden("schedule.warmup_epochs")
			if floor && s.length().Steps == 0 && s.grows("schedule.warmup_limit_epochs") {
				s.limitWarmup("schedule.warmup_limit_epochs")
			}
		})},
		{key: "eval.prediction", upTo: 4, when: true},
		{key: "mix.hardest", upTo: 4, when: true},
		{key: "mix.feature.hardest", upTo: 4, when: !stated("mix.hardest"), decide: then(func() { s.mixSome("feature") })},
	}
}

// fitEarlierBatch fits the batch of all layers to the data, and makes it the base. It reports whether that has decided the shards.
func (s *resolution) fitEarlierBatch() (ownShards bool) {
	b, before := &s.Batch, s.Batch
	available := 0
	if !s.writtenOut {
		available = s.trainingClasses()
	}
	switch {
	case available == 0:
	case !s.stated("batch.classes"):
		b.Classes = min(b.Classes, available)
		if s.KeepsFeatures() {
			shards := min(b.Classes, cachedShards)
			b.Classes -= b.Classes % shards
			if !s.stated("batch.shards") {
				b.Shards, ownShards = shards, true
			}
		}
	case available < b.Classes:
		*b = smallerBatch(*b, available)
		ownShards = b.Micro == 0 && b.Shards > 0
		s.remarks["batch.classes"] = s.smallerThan(before.Classes)
	}
	if b.Classes != before.Classes {
		s.reasons["batch.classes"] = s.dataOrigin("batch.classes")
	}
	if ownShards {
		s.fixed["batch.shards"] = true
		s.reasons["batch.shards"] = s.dataOrigin("batch.shards")
	}
	s.base.Batch = *b
	s.sizes = new([]int) // so that no rule fits it again
	return ownShards
}
