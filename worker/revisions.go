package worker

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/recipe"
)

// numerics is raised with every change of the program that alters the results of all recipes. Stored runs have it in their basis: what
// determines their results besides the recipe, and what a worker must match to join. A change that affects only some recipes is a revision.
const numerics = 4

// releasedFrames ends the build in every basis, because runs of version 0.1.0 have it there. Today's version is Basis.Frames.
const releasedFrames = "frames 7"

// A revision is a change since version 0.1.0 that alters the results of some runs. A run's basis names the revisions that affect it.

// recipeRevisions are the revisions that follow from the recipe and the name of the engine. A name is stored in the basis of each run
// that it affects, so rewording it would make workers unfit for those runs.
var recipeRevisions = []struct {
	name    string
	affects func(r *recipe.Recipe, engineName string) bool
}{
	// Each entry is a name, and the test for the runs whose results the change altered.
	{"clip_norm of what is trained", func(r *recipe.Recipe, _ string) bool { return freezes(r) && r.Optimizer.ClipNorm > 0 }},
	{"frozen batch norm", func(r *recipe.Recipe, _ string) bool {
		return (freezes(r) || r.Schedule.HeadOnlyEpochs > 0) && r.Model.Norm == "batch" && r.Model.BatchNorm == "live"
	}},
	{"short gradients of a single worker", func(r *recipe.Recipe, engineName string) bool {
		return r.Train.Wire == "short" && engine.Has(engineName, engine.GPU)
	}},
	{"loss on the device", func(r *recipe.Recipe, engineName string) bool {
		l := r.Loss
		return engine.Has(engineName, engine.DeviceLoss) &&
			(l.Form == "recall_at_k" || l.Form == "triplet" || l.Reduction == "nonzero" && (l.Form == "contrastive" || l.Form == "nt_xent"))
	}},
}

// freezes reports whether a recipe keeps some or all of the backbone's weights frozen for the whole run.
func freezes(r *recipe.Recipe) bool {
	return r.Model.Frozen != "" || r.Model.LoRA > 0 || r.Optimizer.BackboneLRScale == 0
}

// revisions lists the revisions that affect this worker's run, through its recipe, its data or its engine.
func (c *Config) revisions() (all []string) {
	for _, r := range recipeRevisions {
		if r.affects(c.Recipe, c.Engine.Name()) {
			all = append(all, r.name)
		}
	}
	return append(all, c.corrections()...)
}

// corrections lists the revisions of the dataset's reader and of the engine.
func (c *Config) corrections() []string {
	names := slices.Clone(c.Data.Corrections())
	if e, ok := c.Engine.(engine.Corrected); ok {
		if network, err := c.Recipe.NewNetwork(); err == nil {
			names = append(names, e.Corrections(network)...)
		}
	}
	return names
}

// featureCorrections lists the corrections that belong in the feature cache's key. The others are older than the cache, so all cached
// features have them.
func (c *Config) featureCorrections() []string {
	older := []string{"small maps without oneDNN's reference", "class token alone", "split folders", "WebP", "equal labels"}
	return slices.DeleteFunc(c.corrections(), func(name string) bool { return slices.Contains(older, name) })
}
