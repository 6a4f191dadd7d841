package worker

import (
	"slices"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Compatibility with the runs of earlier releases is decided here, before a replica is opened.

// numerics is raised with every change of what workers compute from any recipe, or tell each other when they meet: so that two
// builds that differ there do not train one run. What concerns some recipes alone is a revision, and runs of others go on.
const numerics = 4

// releasedFrames ends the build in every basis, because runs of version 0.1.0 have it there. Today's version is Basis.Frames.
const releasedFrames = "frames 7"

// revision is a change since version 0.1.0 that alters the results of some runs. A run that began without one refuses workers that have it.
type revision struct {
	name string
	// optional says that a worker can compute without it (engine.Training.AsReleased), for a run that began so.
	optional bool
}

// recipeRevisions are those that follow from the recipe and the name of the engine.
var recipeRevisions = []struct {
	revision
	affects func(r *recipe.Recipe, engine string) bool
}{
	{revision{name: "clip_norm of what is trained"}, func(r *recipe.Recipe, _ string) bool { return freezes(r) && r.Optimizer.ClipNorm > 0 }},
	{revision{name: "frozen batch norm"}, func(r *recipe.Recipe, _ string) bool {
		return (freezes(r) || r.Schedule.HeadOnlyEpochs > 0) && r.Model.Norm == "batch" && r.Model.BatchNorm == "live"
	}},
	{revision{name: "short gradients of a single worker"}, func(r *recipe.Recipe, engine string) bool {
		return r.Train.Wire == "short" && (engine == "xla" || engine == "cuda")
	}},
	{revision{name: "loss on the device", optional: true}, func(r *recipe.Recipe, engine string) bool {
		l := r.Loss
		return engine == "xla" && (l.Form == "recall_at_k" || l.Form == "triplet" || l.Reduction == "nonzero" && (l.Form == "contrastive" || l.Form == "nt_xent"))
	}},
}

func freezes(r *recipe.Recipe) bool {
	return r.Model.Frozen != "" || r.Model.LoRA > 0 || r.Optimizer.TrunkLRScale == 0
}

// tokenAlone is the one revision of an engine that is optional: onednn computes the class token alone in the last block.
const tokenAlone = "class token alone"

// revisions lists those that affect this worker's run: by its recipe, its data and its engine.
func (c *Config) revisions() (all []revision) {
	for _, r := range recipeRevisions {
		if r.affects(c.Recipe, c.Engine.Name()) {
			all = append(all, r.revision)
		}
	}
	for _, name := range c.corrections() {
		all = append(all, revision{name, name == tokenAlone})
	}
	return all
}

// corrections lists the revisions of the dataset's reader and of the engine.
func (c *Config) corrections() []string {
	names := slices.Clone(c.Data.Corrections())
	if e, ok := c.Engine.(interface{ Corrections(*model.Network) []string }); ok {
		if network, err := c.Recipe.NewNetwork(); err == nil {
			names = append(names, e.Corrections(network)...)
		}
	}
	return names
}

// featureCorrections lists those that belong in the feature cache's key. The others are older than the cache, so all cached features have them.
func (c *Config) featureCorrections() []string {
	older := []string{"small maps without oneDNN's reference", tokenAlone, "split folders", "WebP", "equal labels"}
	return slices.DeleteFunc(c.corrections(), func(name string) bool { return slices.Contains(older, name) })
}

// build is a way in which this worker can compute.
type build struct {
	revisions  []revision
	engine     string // its description
	asReleased bool   // optional revisions are left out
}

// builds lists today's build, and then those of the earlier releases whose runs this worker can continue, the newest first.
func (c *Config) builds() []build {
	revisions, descriptions := c.revisions(), engine.Descriptions(c.Engine)
	var all []build
	for _, description := range descriptions {
		all = append(all, build{revisions: revisions, engine: description})
	}
	required := slices.DeleteFunc(slices.Clone(revisions), func(r revision) bool { return r.optional })
	if len(required) < len(revisions) {
		all = append(all, build{required, descriptions[len(descriptions)-1], true})
	}
	return all
}
