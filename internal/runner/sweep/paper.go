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

// IsTable reports whether an argument of sweep names a built-in table, such as paper/sop or published/sop. An existing file of that name
// takes precedence. So does an existing folder below published, which may hold the images, unless --data names the images.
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

// HasTable reports whether any of the arguments names a built-in table.
func HasTable(paths []string, data string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return IsTable(path, data) })
}

// expand replaces the name of each table by the built-in recipes of its rows. ofTable marks those recipes. Tables may share a row.
func (o Grid) expand(args []string) (paths []string, ofTable map[string]bool, err error) {
	ofTable = map[string]bool{}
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
			if _, _, ok := recipes.Find(name); !ok {
				return nil, nil, fmt.Errorf("there is no table %s; the tables are paper/sop, paper/cub, paper/cars, paper/inshop and %s", arg, publishedTable)
			}
			if !ofTable[name] {
				paths = append(paths, name)
			}
			ofTable[name] = true
		}
	}
	return paths, ofTable, nil
}

// addBaselines gives the paper's rows with mixup their baseline: the row that has the same loss, at the same point of the grid.
func addBaselines(rows []*report.Row) {
	for _, row := range rows {
		// For example, the baseline of sop/contrastive_metrix_embed is sop/contrastive_baseline.
		benchmarkAndLoss, _, hasMixup := strings.Cut(row.File, "_metrix_")
		if !row.OfTable || !hasMixup {
			continue
		}
		for _, other := range rows {
			if other.File == benchmarkAndLoss+"_baseline" && slices.Equal(other.Point, row.Point) {
				row.Baseline = other
			}
		}
	}
}

// warnOfSampler warns in the paper's tables whose authors drew their batches with replacement, unless the rows do so too.
// addBaselines must have been called.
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
	j, err := o.silent().prepareRow(ctx, row)
	if err != nil {
		return err
	}
	whole, _ := j.Split.Source()
	found, err := dataset.Verify(ctx, whole, "")
	if err != nil {
		return err
	}
	bad := len(found.Train.Missing) + len(found.Train.Unreadable) + len(found.Test.Missing) + len(found.Test.Unreadable)
	if bad > 0 && j.Recipe.Data.Broken != "replace" {
		return usererror.Mark(fmt.Errorf("%d images are missing or damaged; `metrix data verify %s` lists them. Download them again, or add --set data.broken=replace",
			bad, usertext.Quote(j.Data)))
	}
	o.Events.Detailf("verified    %d images, of which %d are missing or damaged", len(j.Split.Pool.Images), bad)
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
	keys := overridden(o.Set)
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
	// The defaults are overrides for the new runs of a table, over which the user's take precedence.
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
	if packing.Store > 0 || packing.Decoder != dataset.DecoderTurbo {
		warning = fmt.Sprintf("the images are a raw pack (--side %d --decoder %s), whose pixels differ from those of the authors' code", packing.Store, packing.Decoder)
	}
	return o, warning
}

// rawPack returns how the images of a recipe were packed, if they are a raw pack. What cannot be read here fails when the row is resolved.
func (o Grid) rawPack(ctx context.Context, path string) (packing dataset.Delivery, isRawPack bool) {
	r, err := recipe.Load(path, slices.Concat(o.defaults, o.Set)...)
	if err != nil || o.Datasets == nil || cmp.Or(o.Data, r.Data.Path) == "" {
		return packing, false
	}
	set, err := o.Datasets.Whole(ctx, cmp.Or(o.Data, r.Data.Path), r)
	if err != nil {
		return packing, false
	}
	return set.Packed()
}
