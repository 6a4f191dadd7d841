package sweep

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// The Metrix paper's authors trained on one GPU, so their batch norm saw the whole batch. The built-in recipes of the paper have several
// shards, so that they can run on several workers. A built-in sweep gives each run one device, so there the rows with live batch norm
// take one shard. That does not apply to a batch larger than the authors', or with the gradient cache, because one shard has all its
// activations in memory at once.
//
// Here a file is the name of a built-in recipe, such as sop/contrastive_baseline, whose folder is its benchmark. Live batch norm
// normalises with the statistics of the current shard, so the number of shards affects its result.

// withOneShard returns a copy of the grid for one recipe of a table. In it, mayTakeOneShard is set if the recipe is the paper's, and the
// user has said nothing of the shards. withShards then decides for each run.
func (o Grid) withOneShard(file string) Grid {
	decidesShards := func(key string) bool {
		return slices.Contains([]string{"batch", "batch.shards", "batch.micro", "batch.gpus"}, key)
	}
	userSetsShards := slices.ContainsFunc(overridden(slices.Concat(o.Set, o.Values)), decidesShards)
	o.mayTakeOneShard = !userSetsShards && slices.Contains(paperRows(path.Dir(file)), file)
	return o
}

// withShards returns a table's default overrides for a run at a point of the grid, including batch.shards=1 where that applies.
func (o Grid) withShards(ctx context.Context, q job.Request, point []report.Setting, stored *rundir.Mirror) ([]string, error) {
	if !o.mayTakeOneShard {
		return o.defaults, nil
	}
	one, err := o.takesOneShard(ctx, q.File, slices.Concat(o.defaults, q.Set), point, stored)
	if !one {
		return o.defaults, err
	}
	o.Events.Noticef("the paper's rows with live batch norm take one shard, as its authors did.")
	return slices.Concat([]string{"batch.shards=1"}, o.defaults), err
}

// takesOneShard reports whether a run of one of the paper's recipes takes one shard. set has its overrides. A resume may
// change the workers and the gradient cache, so a sweep that has begun keeps its shards regardless of those settings.
func (o Grid) takesOneShard(ctx context.Context, file string, set []string, point []report.Setting, stored *rundir.Mirror) (bool, error) {
	r, _ := recipe.Load(file, set...) // resolving the row reports the error
	if !tableDecidesShards(r, file) {
		return false, nil
	}
	begun, err := o.begunWithLiveNorm(ctx, file, point, stored)
	if begun != nil {
		return begun.Batch.Shards == 1, err
	}
	if o.asksForGradientCache(file) {
		return false, err
	}
	return !o.hasSeveralDevices(), err
}

// tableDecidesShards reports whether the rule above applies to a recipe: it has live batch norm, and no larger batch than the paper's
// recipe file, from which it comes. It is false if r is nil.
func tableDecidesShards(r *recipe.Recipe, file string) bool {
	return r != nil && r.Model.Norm == "batch" && r.Model.BatchNorm == "live" && !isEnlarged(r, file)
}

// isEnlarged reports whether a recipe has more images in its batch than the file that it comes from.
func isEnlarged(r *recipe.Recipe, file string) bool {
	images := func(r *recipe.Recipe) int { return r.Batch.Classes*r.Batch.Images + r.Semi.Unlabelled }
	published, err := recipe.Load(file)
	return err == nil && images(r) > images(published)
}

// asksForGradientCache reports whether any run of a recipe file has the gradient cache on. Rows that differ only in that must train alike.
func (o Grid) asksForGradientCache(file string) bool {
	points, _ := gridPoints(o.Values) // Rows has reported the error
	return slices.ContainsFunc(points, func(point []report.Setting) bool {
		r, err := recipe.Load(file, slices.Concat(o.defaults, o.Set, settingsOf(point))...)
		return err == nil && r.Batch.GradientCache == "on"
	})
}

// hasSeveralDevices reports whether any run of the sweep has several workers or GPUs. Rows that differ only in these must train alike.
func (o Grid) hasSeveralDevices() bool {
	settings := slices.Clone(o.Set)
	points, _ := gridPoints(o.Values) // Rows has reported the error
	for _, point := range points {
		settings = append(settings, settingsOf(point)...)
	}
	setsSeveralWorkers := slices.ContainsFunc(settings, func(setting string) bool {
		key, value, _ := strings.Cut(setting, "=")
		return strings.TrimSpace(key) == "workers" && strings.TrimSpace(value) != "1"
	})
	// --workers, if it is given, overrides the key workers.
	hasSeveralWorkers := o.Workers > 1 || o.Workers == 0 && setsSeveralWorkers
	return hasSeveralWorkers || o.Devices > 1
}

// begunWithLiveNorm returns the recipe of a begun run whose shards the table has decided, or nil. It looks at the row's own runs first,
// and then at the benchmark's other rows at the same point.
func (o Grid) begunWithLiveNorm(ctx context.Context, file string, point []report.Setting, stored *rundir.Mirror) (*recipe.Recipe, error) {
	for _, row := range slices.Concat([]string{file}, paperRows(path.Dir(file))) {
		// A built-in recipe such as sop/NAME has the name sop_NAME.
		name := strings.ReplaceAll(row, "/", "_")
		for i := range o.Seeds {
			seed := uint64(i + 1)
			r, err := o.storedRecipe(ctx, folderName(name, settingsOf(point), seed), stored) // r is nil unless the run has begun.
			if err != nil || tableDecidesShards(r, row) {
				return r, err
			}
		}
	}
	return nil, nil
}
