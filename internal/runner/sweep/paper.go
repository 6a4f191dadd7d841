package sweep

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
)

// This file has the built-in sweeps: paper/BENCHMARK for the Metrix paper, and published/sop for other methods. A path is a recipe's
// file or built-in name. The receiver o is a copy of the Grid, so a method returns the grid that it has changed. o.Set has the user's
// overrides, and o.defaults those that a table gives its new runs, over which the user's take precedence.

// publishedTable is the table of published methods on Stanford Online Products.
const publishedTable = "published/sop"

// publishedRows returns the recipes of publishedTable.
func publishedRows() []string {
	return []string{
		"sop/proxy_anchor_metrix_feature", "sop/oml_vit_s16", "sop/hyp_vit_s16", "sop/recall_at_k", "sop/recall_at_k_vit_b16",
		"sop/normsoftmax", "sop/roadmap", "sop/contrastive_xbm", "sop/proxy_nca_pp", "sop/smooth_ap",
	}
}

// paperRows are the recipes of the Metrix paper's table for a benchmark.
func paperRows(benchmark string) (names []string) {
	for _, loss := range []string{"contrastive", "multi_similarity", "proxy_anchor"} {
		for _, mixup := range []string{"baseline", "metrix_input", "metrix_feature", "metrix_embed"} {
			names = append(names, benchmark+"/"+loss+"_"+mixup)
		}
	}
	return names
}

// IsTable reports whether an argument of sweep names a built-in sweep, such as paper/sop or published/sop. data is the value of --data.
// If a file has that name, the argument means the file. If a folder has it, paper/NAME still means the table, but published/NAME means
// the images in that folder, unless data names the images.
func IsTable(path, data string) bool {
	if strings.Contains(path, ".") { // No table has a dot in its name, unlike a recipe file.
		return false
	}
	info, err := os.Stat(path)
	isMissing := err != nil
	isFolder := err == nil && info.IsDir()
	switch {
	case strings.HasPrefix(path, "published/"):
		return isMissing || (isFolder && data != "")
	case strings.HasPrefix(path, "paper/"):
		return isMissing || isFolder
	}
	return false
}

// HasTable reports whether any of the arguments names a built-in sweep.
func HasTable(paths []string, data string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return IsTable(path, data) })
}

// expandTables replaces the name of each table by the built-in recipes of its rows. inBuiltInSweep marks those recipes. A row that
// several tables share is listed once.
func (o Grid) expandTables(args []string) (paths []string, inBuiltInSweep map[string]bool, err error) {
	inBuiltInSweep = map[string]bool{}
	for _, arg := range args {
		if !IsTable(arg, o.Data) {
			paths = append(paths, arg)
			continue
		}
		names := publishedRows()
		if arg != publishedTable {
			names = paperRows(strings.TrimPrefix(arg, "paper/"))
		}
		for _, name := range names {
			// An unknown table shows in that its recipes are not built in.
			if _, _, ok := recipes.Find(name); !ok {
				return nil, nil, fmt.Errorf("there is no table %s; the tables are paper/sop, paper/cub, paper/cars, paper/inshop and %s", arg, publishedTable)
			}
			if !inBuiltInSweep[name] {
				paths = append(paths, name)
			}
			inBuiltInSweep[name] = true
		}
	}
	return paths, inBuiltInSweep, nil
}

// addBaselines gives the paper's rows with mixup their baseline: the row that has the same loss, at the same point of the grid.
func addBaselines(rows []*report.Row) {
	for _, row := range rows {
		// For example, the baseline of sop/contrastive_metrix_embed is sop/contrastive_baseline.
		benchmarkAndLoss, _, hasMixup := strings.Cut(row.File, "_metrix_")
		if !row.InBuiltInSweep || !hasMixup {
			continue
		}
		for _, other := range rows {
			if other.File == benchmarkAndLoss+"_baseline" && slices.Equal(other.Point, row.Point) {
				row.Baseline = other
			}
		}
	}
}

// warnOfSampler adds a warning to the paper's rows on benchmarks for which the authors drew their batches with replacement, unless the
// rows do so too (batch.independent). addBaselines must have been called.
func warnOfSampler(rows []*report.Row) {
	const warning = "metrix's sampler made the baseline 2 points stronger than the authors' in a small run, which is as much as Metrix gains; " +
		"--set batch.independent=yes, with another --out, draws as they do"
	for _, row := range rows {
		authorsDrewWithReplacement := strings.HasPrefix(row.File, "sop/") || strings.HasPrefix(row.File, "inshop/")
		if row.Baseline != nil && authorsDrewWithReplacement && row.Runs[0].Recipe.Batch.Independent != "yes" {
			row.Warn(warning)
			row.Baseline.Warn(warning)
		}
	}
}

// Verify decodes every image of a row, so that a damaged download is found before days of training.
func (o Grid) Verify(ctx context.Context, row *report.Row) error {
	// prepareRow prepares the job of one of the row's runs, here without repeating its notes for the user.
	j, err := o.silent().prepareRow(ctx, row)
	if err != nil {
		return err
	}
	wholeSet, _ := j.Split.Source()                 // This is the dataset before it is split.
	found, err := dataset.Verify(ctx, wholeSet, "") // The empty layout asks for no comparison with a benchmark's published counts.
	if err != nil {
		return err
	}
	badImages := len(found.Train.Missing) + len(found.Train.Unreadable) + len(found.Test.Missing) + len(found.Test.Unreadable)
	if badImages > 0 && j.Recipe.Data.Broken != "replace" {
		return usererror.Mark(fmt.Errorf("%s missing or damaged; `metrix data verify %s` lists them. Download them again, or add --set data.broken=replace",
			usertext.Count(badImages, "image is", "images are"), usertext.Quote(j.Data)))
	}
	o.Events.Detailf("verified    %d images, of which %d are missing or damaged", len(j.Split.Pool.Images), badImages)
	return nil
}

// withFittingModel returns the grid with the settings that a recipe of a table needs for the user's backbone or dimensions. The rows have
// different models, so one --set cannot always suit all: a frozen layer may be missing, and a head without a linear layer has a fixed
// size. The settings are added only if the recipe is refused without them, and a warning names them.
func (o Grid) withFittingModel(path string) (_ Grid, warning string) {
	original, err := recipe.Load(path)
	_, refusal := recipe.Load(path, o.Set...)
	onlyOverridesFail := err == nil && refusal != nil
	if !onlyOverridesFail {
		return o, ""
	}
	keys := overridden(o.Set) // These are the keys that the user's overrides set.
	userSets := func(key string) bool { return slices.Contains(keys, key) }
	var addedSettings []string
	// Another backbone may lack the layers that the recipe freezes, so nothing is frozen.
	if userSets("model.arch") && !userSets("model.frozen") && original.Model.Frozen != "" {
		addedSettings = append(addedSettings, "model.frozen=")
	}
	// linearHead is the same head with a linear layer, whose size model.dim can set.
	linearHead := map[string]string{"none": "linear", "plain_norm": "plain_norm_linear"}[original.Model.Head]
	if userSets("model.dim") && !userSets("model.head") && linearHead != "" {
		addedSettings = append(addedSettings, "model.head="+linearHead)
	}
	set := slices.Concat(addedSettings, o.Set)
	if _, err := recipe.Load(path, set...); err != nil { // resolving the row reports the error
		return o, ""
	}
	o.defaults = slices.Concat(addedSettings, o.defaults)
	return o, "the overrides of the model also need --set " + strings.Join(addedSettings, " --set ")
}

// withAuthorsPixels returns the grid with the settings that prepare images as the authors' code does, for a recipe of a table.
// A raw pack has already been decoded with its own decoder; the warning says if its pixels differ from the authors'.
func (o Grid) withAuthorsPixels(ctx context.Context, path string) (_ Grid, warning string) {
	packing, isRawPack := o.rawPack(ctx, path)
	// The authors' code reads images with Pillow. The filter exact gives the pixels of its bilinear filter, as the other filters do
	// already, and the decoder turbo those of its JPEG decoder.
	if original, err := recipe.Load(path); err == nil && original.Data.Filter == "bilinear" {
		o.defaults = append([]string{"data.filter=exact"}, o.defaults...)
	}
	if !isRawPack {
		o.defaults = append([]string{"data.decoder=turbo"}, o.defaults...)
		return o, ""
	}
	// Store is the side to which the pack has resized its images, or 0.
	if packing.Store > 0 || packing.Decoder != dataset.DecoderTurbo {
		warning = fmt.Sprintf("the images are a raw pack (--side %d --decoder %s), whose pixels differ from those of the authors' code", packing.Store, packing.Decoder)
	}
	return o, warning
}

// rawPack returns how the images of a recipe were packed, if they are a raw pack: one that stores decoded pixels. It reports no
// error, since what cannot be read here fails when the row is resolved.
func (o Grid) rawPack(ctx context.Context, path string) (packing dataset.Delivery, isRawPack bool) {
	r, err := recipe.Load(path, slices.Concat(o.defaults, o.Set)...)
	if err != nil || o.Datasets == nil || cmp.Or(o.Data, r.Data.Path) == "" {
		return packing, false
	}
	// o.Datasets keeps the dataset open for the runs, so it is not closed here.
	set, err := o.Datasets.Whole(ctx, cmp.Or(o.Data, r.Data.Path), r)
	if err != nil {
		return packing, false
	}
	return set.Packed()
}
