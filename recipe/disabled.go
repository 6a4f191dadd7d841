package recipe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// This file finds the keys that have no effect, such as optimizer.momentum with Adam, so that a user who sets one is told.
//
// Each function disabledIn... lists the groups of some sections. A call of found.add reads: if the first argument holds, the keys in
// the second have no effect, because of the key in the third. The remaining arguments make the reason that the user sees.

// headOnlyStatistics is a key that is not reported if the base recipe states it. The built-in recipes of the paper state it once for
// all, also for those whose batch norm is frozen.
const headOnlyStatistics = "schedule.head_only_statistics"

// disabledGroup is a group of keys that have no effect because of the value of another key.
type disabledGroup struct {
	keys   string // the paths of the keys, separated by spaces; a path that ends in a dot stands for all keys of a section
	cause  string // the key whose value turns them off
	reason string // continues "it has no effect, since"
}

// disabledList collects groups of disabled keys. If a key is in several groups, the first gives the reason.
type disabledList []disabledGroup

// add adds a group if its condition holds. keys are separated by spaces. The last arguments format the group's reason.
func (l *disabledList) add(holds bool, keys, cause, format string, args ...any) {
	if holds {
		*l = append(*l, disabledGroup{keys, cause, fmt.Sprintf(format, args...)})
	}
}

// disabledKeys lists the combinations in which a valid recipe does not use a key. What cannot work at all is refused instead (validate.go).
func (s *resolution) disabledKeys() []disabledGroup {
	return slices.Concat(s.disabledInOptimization(), s.disabledInSchedule(), s.disabledInMemoryAndTerms(),
		s.disabledInModelAndData(), s.disabledInSemi(), s.disabledInMixup())
}

func (s *resolution) disabledInOptimization() (found disabledList) {
	o := s.Optimizer
	found.add(s.usesBetas(), "optimizer.momentum", "optimizer.name", "optimizer.name is %s, whose momentum is the first of optimizer.betas", o.Name)
	found.add(o.Name == "sgd", "optimizer.betas optimizer.eps", "optimizer.name", "optimizer.name is sgd")
	// s.form is the definition of the recipe's loss. groupedLoss is the only loss that can group its negatives.
	found.add(!s.form().UsesProxies(), "optimizer.proxy_lr_scale loss.proxy_init loss.proxy_std", "loss.form", "the loss %s has no proxies", s.Loss.Form)
	found.add(s.Loss.Form != groupedLoss, "loss.group_classes", "loss.form", "loss.form is %s, not %s", s.Loss.Form, groupedLoss)
	found.add(s.Searches(), "loss.proxy_init", "model.search", "a head search draws the proxies of each candidate at random")
	// proxy_std is the spread of random proxies. It is unused only if class means really replace them, which a head search and hidden
	// labels prevent. Semi.Labelled is the share of the images that keep their label.
	found.add(s.Loss.ProxyInit == "class_means" && s.Semi.Labelled == 1 && !s.Searches(), "loss.proxy_std", "loss.proxy_init",
		"loss.proxy_init is class_means, not random")
	found.add(!s.Model.hasLinearHead(), "model.head_init", "model.head", "the head %s has no random weights", s.Model.Head)
	found.add(s.Semi.Labelled < 1, "loss.proxy_init", "semi.labelled", "class means would use the labels that semi.labelled hides")
	found.add(o.LRBatchSize == 0, "optimizer.lr_scaling", "optimizer.lr_batch_size", "optimizer.lr_batch_size is 0")
	return found
}

func (s *resolution) disabledInSchedule() (found disabledList) {
	schedule, train := s.Schedule, s.Train
	found.add(schedule.Name != "step", "schedule.every_epochs", "schedule.name", "schedule.name is %s, not step", schedule.Name)
	found.add(schedule.Name != "step" && schedule.Name != "multistep", "schedule.factor", "schedule.name",
		"schedule.name is %s, not step or multistep", schedule.Name)
	found.add(schedule.Name != "multistep", "schedule.milestones schedule.milestone_steps", "schedule.name",
		"schedule.name is %s, not multistep", schedule.Name)
	found.add(schedule.Name != "cosine", "schedule.min_lr", "schedule.name", "schedule.name is %s, not cosine", schedule.Name)
	found.add(schedule.WarmupSteps == 0, "schedule.warmup_limit_epochs schedule.warmup_limit_share", "schedule.warmup_steps",
		"schedule.warmup_steps is 0")
	found.add(!schedule.drops(), "schedule.warmup_limit_share", "schedule.name", "the learning rate does not drop in steps")
	found.add(schedule.HeadOnlyEpochs == 0, headOnlyStatistics, "schedule.head_only_epochs", "schedule.head_only_epochs is 0")
	found.add(!s.hasLiveBatchNorm(), headOnlyStatistics, "model.batchnorm", "the backbone has no live batch norm")
	found.add(train.Steps > 0, "train.epochs", "train.steps", "train.steps is %d; set that to 0 to count in epochs", train.Steps)
	found.add(train.EvalEveryEpochs == 0 && train.EvalEverySteps == 0, "train.patience", "train.eval_every_epochs",
		"the run is evaluated only at its end; set train.eval_every_epochs")
	return found
}

// disabledInMemoryAndTerms covers the cross-batch memory, and the terms loss.second and loss.third that are added to the first loss.
func (s *resolution) disabledInMemoryAndTerms() (found disabledList) {
	found.add(s.Memory.Size == 0, "memory.start_step memory.start", "memory.size", "memory.size is 0")
	found.add(s.Memory.StartStep == 0, "memory.start", "memory.start_step", "memory.start_step is 0")
	for _, path := range termPaths() {
		term := s.Loss.termAt(path)
		found.add(!term.isOn(), path+".", path+".form", "%s.form is none", path)
		// With "wait", a term is 0 until the memory starts, so without a memory it never counts.
		found.add(s.Memory.Size == 0 && term.Memory == "wait", path+".", "memory.size", "%s.memory is wait, and memory.size is 0", path)
		found.add(s.Memory.Size == 0, path+".memory", "memory.size", "memory.size is 0")
	}
	return found
}

func (s *resolution) disabledInModelAndData() (found disabledList) {
	// model.batchnorm is reported only if an override sets it, and not if a file does.
	found.add(s.Model.Norm != "batch" && s.statedBy(fromOverride, "model.batchnorm"), "model.batchnorm", "model.norm",
		"the backbone has %s norm", s.Model.Norm)
	found.add(s.Batch.Shards == 1, "batch.spread", "batch.shards", "batch.shards is 1")
	found.add(s.Data.Augment.RandAugment == 0, "data.augment.magnitude", "data.augment.randaugment", "data.augment.randaugment is 0")
	found.add(s.Data.Augment.Crop == "fixed", "data.augment.scale data.augment.ratio", "data.augment.crop", "data.augment.crop is fixed")
	found.add(s.Data.Augment.Crop != "fixed", "data.augment.padding", "data.augment.crop", "data.augment.crop is not fixed")
	found.add(s.KeepsFeatures(), "data.augment. model.drop_path model.frozen optimizer.trunk_lr_scale optimizer.layer_decay schedule.head_only_epochs",
		"model.features", "model.features is cached, so the backbone sees each image once and is not trained")
	// MayHave reports whether the named engine has a capability. For the name auto, it is enough that any engine has it.
	found.add(!engine.MayHave(s.Engine.Name, engine.KernelChoice), "engine.layout engine.kernels", "engine.name", "engine.name is %s, not onednn", s.Engine.Name)
	found.add(!engine.MayHave(s.Engine.Name, engine.FusedAttention), "engine.attention", "engine.name", "engine.name is %s, not xla", s.Engine.Name)
	found.add(s.Engine.Precision != "bf16", "engine.attention engine.kernels", "engine.precision", "engine.precision is %s, not bf16", s.Engine.Precision)
	return found
}

func (s *resolution) disabledInSemi() (found disabledList) {
	found.add(s.Semi.Unlabelled == 0, "semi.weight semi.neighbors semi.damping semi.form semi.margin semi.angle semi.signed", "semi.unlabelled", "semi.unlabelled is 0")
	found.add(s.Semi.Labelled == 1, "semi.least", "semi.labelled", "semi.labelled is 1")
	found.add(s.Semi.Form == "angular", "semi.margin", "semi.form", "semi.form is angular")
	found.add(s.Semi.Form != "angular", "semi.angle", "semi.form", "semi.form is %s", s.Semi.Form)
	return found
}

func (s *resolution) disabledInMixup() (found disabledList) {
	if s.Searches() && s.Mix.Level == metrix.LevelNone { // A head search tries mixup itself, so the keys of mix still matter.
		return nil
	}
	m := &s.Mix
	onlyEmbeddings := m.Level == metrix.LevelEmbed
	found.add(m.Level == metrix.LevelNone, "mix.", "mix.level", "mix.level is none")
	found.add(!m.mixesAt(metrix.LevelFeature), "mix.wire", "mix.level", "no feature maps are mixed")
	found.add(!m.mixesAt(metrix.LevelInput), "mix.images", "mix.level", "no images are mixed")
	found.add(!m.mixesAt(metrix.LevelEmbed), "mix.memory", "mix.level", "no embeddings are mixed")
	// A Virtual loss has a mixup of its own, within each class. If Candidates is Proxy, the loss compares images with proxies.
	found.add(s.form().Virtual, "mix.partners mix.hardest mix.embed.hardest", "loss.form", "the loss %s mixes images of one class", s.Loss.Form)
	found.add(onlyEmbeddings && s.form().Candidates == metrix.Proxy, "mix.partners", "loss.form",
		"embedding mixup with the loss %s mixes proxies, which belong to no shard", s.Loss.Form)
	for level := range m.levels() {
		found.add(!m.mixesAt(level), "mix."+level+".", "mix.level", "mix.level is %s", m.Level)
	}
	// A key of the level in use, such as mix.feature.alpha, takes the place of the general one, mix.alpha. MixLevel.fields
	// lists the keys that exist in both places. If both have the same value, nothing is lost and nothing is reported.
	for _, setting := range m.MixLevel.fields() {
		levelKey := "mix." + m.Level + "." + setting.key
		if s.stated(levelKey) {
			found.add(s.value(levelKey) != s.value("mix."+setting.key), "mix."+setting.key, levelKey,
				"%s is %s, and takes its place", levelKey, s.value(levelKey))
		}
	}
	return found
}

// Ignores reports whether a key has no effect because of the value of another key. It is for metrix's own commands, like Resolve.
func (r *Recipe) Ignores(key string) bool {
	s := resolution{Recipe: r} // It has no layers, so groups that depend on whether a key is stated are left out.
	return slices.ContainsFunc(s.disabledKeys(), func(d disabledGroup) bool { return d.has(key) })
}

// has reports whether a key belongs to the group. The cause never does, even if its section is listed, as mix.level is with "mix.".
func (d disabledGroup) has(key string) bool {
	return key != d.cause && slices.ContainsFunc(strings.Fields(d.keys), func(listed string) bool {
		return key == listed || strings.HasSuffix(listed, ".") && strings.HasPrefix(key, listed)
	})
}

// withoutEffect returns why keys that the user has set have no effect, by their paths. It leaves out what is no surprise: a
// file's key that has its default, a key that a later file or an override has turned off, and the keys of files if the base recipe is
// a resolved one, which states every key.
func (s *resolution) withoutEffect() map[string]string {
	groups, reasons := s.disabledKeys(), map[string]string{}
	defaults := Default()
	for key, statement := range s.statements { // A statement says which layer has set the key last, and of which kind that is.
		groupIndex := slices.IndexFunc(groups, func(d disabledGroup) bool { return d.has(key) })
		if groupIndex < 0 { // The key has an effect.
			continue
		}
		// The user has set neither a pinned key, nor headOnlyStatistics in the base recipe.
		if statement.source == fromPin || key == headOnlyStatistics && s.inBase(key) {
			continue
		}
		// A later layer has a higher number. If no layer states the cause, its number is 0.
		causeStatement := s.statements[groups[groupIndex].cause]
		turnedOff := causeStatement.layer > statement.layer && causeStatement.source != fromPin
		if statement.source == fromFile && (s.baseIsResolved() || turnedOff || s.value(key) == defaults.value(key)) {
			continue
		}
		reasons[key] = groups[groupIndex].reason
	}
	return reasons
}
