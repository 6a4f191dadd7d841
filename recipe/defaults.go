package recipe

import (
	"cmp"
	"maps"
	"reflect"
	"strings"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// fillDependent sets the fields whose default depends on other fields, unless given says that the recipe sets them.
func (r *Recipe) fillDependent(given func(path string) bool) {
	if !given("data.protocol") && complete(r, "", given) { // written out before there was a choice
		r.Data.Protocol = ProtocolLegacy
	}
	if !given("eval.queries") && complete(r, "", given) {
		r.Eval.Queries = allQueries
	}
	r.fillNetwork(given)
	r.fillBatch(given)
	r.fillLoss(given)
	r.fillLossShards(given)
	r.fillMix(given)
}

// fillNetwork: data.resize is 8/7 of data.size (256 for 224), crops have about the proportions of the input, model.norm and model.width are those of the architecture,
// and model.dim without a new linear layer is the number of features.
func (r *Recipe) fillNetwork(given func(path string) bool) {
	if !given("data.resize") {
		r.Data.Resize = (r.Data.Size*8 + 3) / 7
	}
	if d := &r.Data; d.Width > 0 && d.Size > 0 && !given("data.augment.ratio") {
		aspect := float64(d.Width) / float64(d.Size)
		d.Augment.Ratio = []float64{max(0.1, min(0.75*aspect, 10)), max(0.1, min(1.333*aspect, 10))}
	}
	if arch, ok := model.Find(r.Model.Arch); ok {
		if !given("model.norm") {
			r.Model.Norm = arch.Norm
		}
		if !given("model.width") {
			r.Model.Width = arch.Width
		}
		r.fillPretrained(given)
		if !given("model.dim") && !strings.HasSuffix(r.Model.Head, "linear") {
			r.Model.Dim = r.spec().Pooled()
		}
	}
}

// fillBatch: batch.shards is batch.classes, with live batch norm the most shards over which it normalises well, and the
// number of micro-batches where batch.micro is set, which also turns batch.gradient_cache on. workers is at most the former.
func (r *Recipe) fillBatch(given func(path string) bool) {
	if !given("batch.shards") {
		r.Batch.Shards = r.Batch.Classes
		for r.normalisesLess(enough) {
			r.Batch.Shards--
		}
		if r.live() { // others would have nothing to do
			r.Workers = min(r.Workers, r.Batch.Shards)
		}
		if micro := r.Batch.Micro; micro > 0 && r.rows()%micro == 0 {
			r.Batch.Shards = r.rows() / micro
		}
	}
	if r.Batch.Micro > 0 && !given("batch.gradient_cache") {
		r.Batch.GradientCache = "on"
	}
}

// fillLoss: proxies learn at the rate with which the loss was published, at most 10 times that of the network where this is
// the default, 10 times the published one. Constants whose default is not the best choice are written out; in a recipe that
// gives every key, what loss.params leaves out keeps its first default.
func (r *Recipe) fillLoss(given func(path string) bool) {
	row, _ := metrix.Find(r.Loss.Form)
	if !given("optimizer.proxy_lr_scale") {
		r.Optimizer.ProxyLRScale = cmp.Or(row.ProxyRate, 100)
		if !given("optimizer.lr") {
			r.Optimizer.ProxyLRScale = min(r.Optimizer.ProxyLRScale, 10)
		}
	}
	if len(row.Preferred) > 0 && !complete(r, "", given) {
		params := maps.Clone(row.Preferred)
		maps.Copy(params, r.Loss.Params)
		r.Loss.Params = params
	}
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

// fillMix: what mix.input, mix.feature and mix.embed do not set is as in mix, but input and feature mix with the one
// hardest negative unless told otherwise. Where a loss learns nothing from mixes of one lambda or from a single one,
// mix.per is pair, and the hardest negatives are two.
func (r *Recipe) fillMix(given func(path string) bool) {
	per, mixes := "step", 1
	if f, err := r.Loss.NewForm(); err == nil && r.Mix.Level != "none" {
		per, mixes = f.LeastMix()
	}
	if !given("mix.per") {
		r.Mix.Per = per
	}
	for level, own := range r.Mix.levels() {
		from := r.Mix.MixLevel
		if from.Hardest == 0 && level != "embed" {
			from.Hardest = 1
			if r.Mix.mixesAt(level) {
				from.Hardest = mixes
			}
		}
		inherit(own, &from, "mix."+level+".", given)
	}
}

// rows is the number of rows of the global batch.
func (r *Recipe) rows() int { return r.Batch.Classes*r.Batch.Images + r.Semi.Unlabelled }

// inherit sets what a level, whose keys begin with path, does not set itself.
func inherit(own, from *MixLevel, path string, given func(path string) bool) {
	theirs := from.fields()
	for i, f := range own.fields() {
		if !given(path + f.key) {
			reflect.ValueOf(f.value).Elem().Set(reflect.ValueOf(theirs[i].value).Elem())
		}
	}
}
