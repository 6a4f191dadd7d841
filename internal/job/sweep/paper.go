package sweep

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/usererror"
	"github.com/metrixml/metrix/internal/usertext"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
	"github.com/metrixml/metrix/retrieval"
)

// IsPaper reports whether an argument of sweep stands for one of the paper's tables, such as paper/sop. A file of that name comes first.
func IsPaper(path string) bool {
	info, err := os.Stat(path)
	return strings.HasPrefix(path, "paper/") && !strings.Contains(path, ".") && (err != nil || info.IsDir())
}

// The recipes of the paper state its scores in a comment.
var scoreLine, score = regexp.MustCompile(`(?m)^# Score: .* published`), regexp.MustCompile(`R@(\d+) (\d+\.\d)`)

// expand replaces the name of a table by the built-in recipes of its rows, and returns their published scores.
func expand(args []string) (paths []string, published map[string][]retrieval.RecallAt, err error) {
	published = map[string][]retrieval.RecallAt{}
	for _, arg := range args {
		if !IsPaper(arg) {
			paths = append(paths, arg)
			continue
		}
		for _, loss := range []string{"contrastive", "multi_similarity", "proxy_anchor"} {
			for _, mixup := range []string{"baseline", "metrix_input", "metrix_feature", "metrix_embed"} {
				name := strings.TrimPrefix(arg, "paper/") + "/" + loss + "_" + mixup
				_, text, ok := recipes.Find(name)
				if !ok {
					return nil, nil, fmt.Errorf("there is no table %s; the paper has paper/sop, paper/cub, paper/cars and paper/inshop", arg)
				}
				paths = append(paths, name)
				for _, found := range score.FindAllStringSubmatch(scoreLine.FindString(string(text)), -1) {
					k, _ := strconv.Atoi(found[1]) // the pattern has only numbers
					value, _ := strconv.ParseFloat(found[2]+"e-2", 64)
					published[name] = append(published[name], retrieval.RecallAt{K: k, Value: value})
				}
			}
		}
	}
	return paths, published, nil
}

// addPublished gives the rows of the paper their published scores, and those with mixup their baseline: the row that has the same loss,
// at the same point of the grid.
func addPublished(rows []*report.Row, published map[string][]retrieval.RecallAt) {
	for _, row := range rows {
		row.Published = published[row.File]
		loss, _, mixes := strings.Cut(row.File, "_metrix_")
		if row.Published == nil || !mixes {
			continue
		}
		for _, other := range rows {
			if other.File == loss+"_baseline" && slices.Equal(other.Point, row.Point) {
				row.Baseline = other
			}
		}
	}
}

// Verify decodes every image of a job, so that a damaged download is found before days of training.
func Verify(ctx context.Context, j *job.Job) error {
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
	j.Say("verified    %d images, of which %d are missing or damaged", len(j.Split.Pool.Images), bad)
	return nil
}

// withAuthorsPixels returns the grid with the settings that prepare images as the authors' code does, for one of the paper's recipes.
// The images of a raw pack are decoded already, so that has its own decoder, and a warning says so.
func (o Grid) withAuthorsPixels(ctx context.Context, path string) (_ Grid, warning string) {
	made, raw := o.rawPack(ctx, path)
	if !raw {
		o.Set = append([]string{"data.decoder=turbo", "data.filter=exact"}, o.Set...)
		return o, ""
	}
	o.Set = append([]string{"data.filter=exact"}, o.Set...)
	if made.Store > 0 || made.Decoder != dataset.DecoderTurbo {
		warning = fmt.Sprintf("the images are a raw pack (--side %d --decoder %s), whose pixels differ from those of the authors' code", made.Store, made.Decoder)
	}
	return o, warning
}

// rawPack returns how the images of a recipe were packed, if they are a raw pack. What cannot be read here fails when the row is resolved.
func (o Grid) rawPack(ctx context.Context, path string) (made dataset.Delivery, raw bool) {
	r, err := recipe.Load(path, o.Set...)
	if err != nil || o.Datasets == nil || cmp.Or(o.Data, r.Data.Path) == "" {
		return made, false
	}
	set, err := o.Datasets.Whole(ctx, cmp.Or(o.Data, r.Data.Path), r)
	if err != nil {
		return made, false
	}
	return set.Packed()
}
