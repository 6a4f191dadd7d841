package recipe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/metrix"
)

// notes returns what the user should know about keys that the recipe sets, by their paths.
func (r *filling) notes() map[string]string {
	notes := r.unscaled()
	for key, reason := range r.withoutEffect() {
		notes[key] = fmt.Sprintf("%s has no effect, since %s", usualPath(r.Recipe, key), reason)
	}
	return notes
}

// unscaled names the values that keep a recipe from following its batch size, each with its remedy.
func (r *filling) unscaled() map[string]string {
	notes, h, o := map[string]string{}, r.history, r.Optimizer
	if r.Searches() || inFull(r) && !h.overridesResize {
		return notes
	}
	inFile := func(holds bool, key, consequence, remedy string) {
		if s, stated := h.statements[key]; holds && stated && s.source == fromFile {
			notes[key] = fmt.Sprintf("the recipe file sets %s to %s, so %s; --set %s changes that", key, r.value(key), consequence, remedy)
		}
	}
	const follows = "the hyperparameters do not follow the batch size"
	inFile(h.overridesResize && r.Version < scalingVersion, "version", follows, fmt.Sprint("version=", scalingVersion))
	inFile(h.overridesResize && o.LRBatchSize == 0, "optimizer.lr_batch_size", follows, fmt.Sprint("optimizer.lr_batch_size=", h.filesRows))
	if !r.scaled() {
		return notes
	}
	if r.rateIsFinal() {
		notes["optimizer.lr"] = fmt.Sprintf("optimizer.lr is used as it is given, and not scaled to the batch size; if it was chosen for a batch of %d, add --set optimizer.lr_batch_size=%[1]d", o.LRBatchSize)
	}
	inFile(o.LRScaling == "none" && !r.rateIsFinal(), "optimizer.lr_scaling", "the learning rate does not follow the batch size", "optimizer.lr_scaling=auto")
	inFile(h.overridesResize && r.Train.Steps > 0, "train.steps", fmt.Sprintf("the run sees %.3g times as many images as with its own batch", float64(r.rows())/float64(h.filesRows)),
		fmt.Sprint("train.steps=", max(1, r.Train.Steps*int64(h.filesRows)/int64(r.rows()))))
	if !r.scaledUp() {
		return notes
	}
	stays := func(key string) bool { return r.growth(key) == 1 }
	betas := scaledBetas(Default().Optimizer.Betas, float64(r.rows())/float64(o.LRBatchSize))
	inFile(stays("optimizer.betas") && r.usesBetas() && (o.Betas[0] > betas[0] || o.Betas[1] > betas[1]), "optimizer.betas",
		"Adam adapts too slowly for the fewer steps of this batch", fmt.Sprintf("optimizer.betas=[%s,%s]", number(betas[0]), number(betas[1])))
	inFile(stays("schedule.warmup_steps") && r.Schedule.WarmupSteps == 0, "schedule.warmup_steps", "the warm-up shrinks as the batch grows", fmt.Sprint("schedule.warmup_steps=", warmupFloor))
	const noisy = "the noise of lambda does not fall with the batch size"
	inFile(r.drawsPerStep(&r.Mix.MixLevel), "mix.per", noisy, "mix.per=class")
	for level, own := range r.Mix.levels() {
		key := "mix." + level + ".per"
		inFile(r.Mix.mixesAt(level) && r.drawsPerStep(own), key, noisy, key+"=class")
	}
	return notes
}

// disabled is a group of keys that have no effect because of the value of another key.
type disabled struct {
	keys   string // their paths; one that ends in a dot stands for all keys of a section
	cause  string // the other key
	reason string // continues "it has no effect, since"
}

// disabledKeys lists the combinations in which a valid recipe does not use a key. What cannot work at all is refused instead (validate.go).
func (r *filling) disabledKeys() (found []disabled) {
	add := func(holds bool, keys, cause, format string, args ...any) {
		if holds {
			found = append(found, disabled{keys, cause, fmt.Sprintf(format, args...)})
		}
	}
	o, s, t := r.Optimizer, r.Schedule, r.Train
	add(r.usesBetas(), "optimizer.momentum", "optimizer.name", "optimizer.name is %s, whose momentum is the first of optimizer.betas", o.Name)
	add(o.Name == "sgd", "optimizer.betas optimizer.eps", "optimizer.name", "optimizer.name is sgd")
	add(!r.form().UsesProxies(), "optimizer.proxy_lr_scale", "loss.form", "the loss %s has no proxies", r.Loss.Form)
	add(o.LRBatchSize == 0, "optimizer.lr_scaling", "optimizer.lr_batch_size", "optimizer.lr_batch_size is 0")
	add(s.Name != "step", "schedule.every_epochs schedule.factor", "schedule.name", "schedule.name is %s, not step", s.Name)
	add(s.Name != "cosine", "schedule.min_lr", "schedule.name", "schedule.name is %s, not cosine", s.Name)
	add(s.WarmupSteps == 0, "schedule.warmup_limit_epochs", "schedule.warmup_steps", "schedule.warmup_steps is 0")
	add(t.Steps > 0, "train.epochs", "train.steps", "train.steps is %d; set that to 0 to count in epochs", t.Steps)
	add(t.EvalEveryEpochs == 0 && t.EvalEverySteps == 0, "train.patience", "train.eval_every_epochs", "the run is evaluated only at its end; set train.eval_every_epochs")
	add(r.Memory.Size == 0, "memory.start_step", "memory.size", "memory.size is 0")
	add(r.Model.Norm != "batch" && r.history.overridden("model.batchnorm"), "model.batchnorm", "model.norm", "the trunk has %s norm", r.Model.Norm)
	add(r.Data.Augment.RandAugment == 0, "data.augment.magnitude", "data.augment.randaugment", "data.augment.randaugment is 0")
	add(r.KeepsFeatures(), "data.augment. model.drop_path model.frozen optimizer.trunk_lr_scale optimizer.layer_decay schedule.head_only_epochs",
		"model.features", "model.features is cached, so the trunk sees each image once and is not trained")
	add(r.Semi.Unlabelled == 0, "semi.weight semi.neighbors semi.damping semi.form semi.margin semi.angle semi.signed", "semi.unlabelled", "semi.unlabelled is 0")
	add(r.Semi.Labelled == 1, "semi.least", "semi.labelled", "semi.labelled is 1")
	add(r.Semi.Form == "angular", "semi.margin", "semi.form", "semi.form is angular")
	add(r.Semi.Form != "angular", "semi.angle", "semi.form", "semi.form is %s", r.Semi.Form)
	if r.Searches() && r.Mix.Level == metrix.LevelNone { // the search tries mixup itself
		return found
	}

	m := &r.Mix
	onlyEmbeddings := m.Level == metrix.LevelEmbed
	add(m.Level == metrix.LevelNone, "mix.", "mix.level", "mix.level is none")
	add(!m.mixesAt(metrix.LevelFeature), "mix.wire", "mix.level", "no feature maps are mixed")
	add(!m.mixesAt(metrix.LevelInput), "mix.images", "mix.level", "no images are mixed")
	add(!m.mixesAt(metrix.LevelEmbed), "mix.memory", "mix.level", "no embeddings are mixed")
	add(r.form().Virtual, "mix.partners mix.hardest mix.embed.hardest", "loss.form", "the loss %s mixes images of one class", r.Loss.Form)
	add(onlyEmbeddings && r.form().Candidates == metrix.Proxy, "mix.partners", "loss.form", "embedding mixup with the loss %s mixes proxies, which belong to no shard", r.Loss.Form)
	add(onlyEmbeddings && r.Version < scalingVersion, "mix.partners", "version", "recipes of version %d mix embeddings across the whole batch; version 4 keeps them in their shard", r.Version)
	for level := range m.levels() {
		add(!m.mixesAt(level), "mix."+level+".", "mix.level", "mix.level is %s", m.Level)
	}
	for _, f := range m.MixLevel.fields() {
		own := "mix." + m.Level + "." + f.key
		add(r.given(own) && r.value(own) != r.value("mix."+f.key), "mix."+f.key, own, "%s is %s, and takes its place", own, r.value(own))
	}
	return found
}

// value returns that of a key, as a recipe writes it.
func (r *Recipe) value(key string) string {
	_, value, _ := strings.Cut(strings.Join(r.Settings(key), ""), "=")
	return value
}

// has reports whether a key belongs to the group.
func (d disabled) has(key string) bool {
	return key != d.cause && slices.ContainsFunc(strings.Fields(d.keys), func(own string) bool {
		return key == own || strings.HasSuffix(own, ".") && strings.HasPrefix(key, own)
	})
}

// withoutEffect returns why keys that the user has set have no effect, by their paths. It leaves out what is no surprise: a file's key
// that has its default, one that a later file or an override has turned off, and those of a file that is written out in full.
func (r *filling) withoutEffect() map[string]string {
	groups, reasons := r.disabledKeys(), map[string]string{}
	full, defaults := inFull(r), Default()
	for key, s := range r.history.statements {
		at := slices.IndexFunc(groups, func(d disabled) bool { return d.has(key) })
		if at < 0 || s.source == fromCompletion {
			continue
		}
		cause := r.history.statements[groups[at].cause]
		turnedOff := cause.layer > s.layer && cause.source != fromCompletion
		if s.source == fromFile && (full || turnedOff || r.value(key) == defaults.value(key)) {
			continue
		}
		reasons[key] = groups[at].reason
	}
	return reasons
}
