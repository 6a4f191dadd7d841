package worker

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/recipe"
)

// All workers of a run must compute the same bits. So the coordinator keeps a run's basis (basis.go), which describes the data, the
// engine and the build of the program, and refuses a worker with another one. This file has the parts that describe the build.
//
// A revision is a change of the program since version 0.1.0 that alters the results of only some runs. The basis names just the revisions
// that affect its run, so that a newer worker can still join all other runs.

// numerics is raised with every change of the program that alters the results of all runs.
const numerics = 4

// buildSuffix ends the description of every build. Version 0.1.0 wrote the version of its ring protocol there, and its runs must
// still match. Today's version of that protocol is in Basis.Frames.
const buildSuffix = "frames 7"

// recipeRevisions lists the revisions that follow from the recipe and the engine's name. The names are stored with the runs, and must
// not be reworded.
func recipeRevisions(r *recipe.Recipe, engineName string) (names []string) {
	// This revision affects runs that clip gradients while some weights are frozen.
	if freezes(r) && r.Optimizer.ClipNorm > 0 {
		names = append(names, "clip_norm of what is trained")
	}
	// This one affects batch norm in layers that are frozen, for the whole run or for its first epochs.
	hasFrozenLayers := freezes(r) || r.Schedule.HeadOnlyEpochs > 0
	if hasFrozenLayers && r.Model.Norm == "batch" && r.Model.BatchNorm == "live" {
		names = append(names, "frozen batch norm")
	}
	// This one affects gradients of 16 bits on a GPU. It is named for any number of workers, since that number can change.
	if r.Train.Wire == "short" && engine.Has(engineName, engine.GPU) {
		names = append(names, "short gradients of a single worker")
	}
	if engine.Has(engineName, engine.DeviceLoss) && lossMovedToDevice(r.Loss) {
		names = append(names, "loss on the device")
	}
	return names
}

// lossMovedToDevice reports whether the revision "loss on the device" has moved a loss there from the host, which rounds differently.
func lossMovedToDevice(loss recipe.Loss) bool {
	switch loss.Form {
	case "recall_at_k", "triplet":
		return true
	case "contrastive", "nt_xent":
		return loss.Reduction == "nonzero"
	}
	return false
}

// freezes reports whether a recipe keeps some or all of the backbone's weights frozen for the whole run.
func freezes(r *recipe.Recipe) bool {
	return r.Model.Frozen != "" || r.Model.LoRA > 0 || r.Optimizer.BackboneLRScale == 0
}

// revisions lists the revisions that affect this worker's run, through its recipe, its data or its engine.
func (c *Config) revisions() []string {
	return append(recipeRevisions(c.Recipe, c.Engine.Name()), c.corrections()...)
}

// corrections lists the revisions that the dataset's reader and the engine name themselves. They call them corrections.
func (c *Config) corrections() []string {
	names := slices.Clone(c.Data.Corrections())
	if e, ok := c.Engine.(engine.Corrected); ok {
		if network, err := c.Recipe.NewNetwork(); err == nil {
			names = append(names, e.Corrections(network)...)
		}
	}
	return names
}

// featureCorrections lists the corrections that belong in the key of cached features, so that features from before a correction are not
// reused.
func (c *Config) featureCorrections() []string {
	// These corrections were made before the cache existed, so all cached features have them.
	olderThanCache := []string{"small maps without oneDNN's reference", "class token alone", "split folders", "WebP", "equal labels"}
	return slices.DeleteFunc(c.corrections(), func(name string) bool { return slices.Contains(olderThanCache, name) })
}
