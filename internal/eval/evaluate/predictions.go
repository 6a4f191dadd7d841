package evaluate

import (
	"context"
	"image"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/retrieval"
)

// Name identifies an image in a table of predictions.
type Name struct {
	Path, Label string
	Box         image.Rectangle
}

// NameOf names image i of a split.
func NameOf(split *dataset.Split, i int) Name {
	im := split.Images[i]
	return Name{disk.Text(im.Path), disk.Text(split.Classes[im.Class]), im.Box}
}

// Names name the rows of queries and of their gallery.
type Names struct{ Queries, Gallery []Name }

// NamesOf names the rows that Queries returns for a split.
func NamesOf(split *dataset.Split) Names {
	all := make([]Name, len(split.Images))
	for i := range all {
		all[i] = NameOf(split, i)
	}
	return Names{all[:split.Queries()], all[split.Gallery():]}
}

// Predictions returns a CSV file with a line for every query but the broken ones: its predicted class with that class's similarity, and its
// nearest image. With a threshold, a column says whether a search answers "unknown". The boxes of queries come last, if there are any.
func Predictions(ctx context.Context, queries, gallery retrieval.Rows, names Names, rule string, threshold *float64, opt retrieval.Options) ([]byte, error) {
	found := make([]search, queries.Len())
	if err := NewClassifier(gallery, rule).classify(ctx, found, queries, opt); err != nil {
		return nil, err
	}
	header := []string{"path", "label", "prediction", "similarity", "nearest_image", "nearest_label", "nearest_similarity"}
	if threshold != nil {
		header = append(header, "unknown")
	}
	boxed := slices.ContainsFunc(names.Queries, func(n Name) bool { return !n.Box.Empty() })
	if boxed {
		header = append(header, "x_1", "y_1", "x_2", "y_2")
	}
	number := func(similarity float32) string { return strconv.FormatFloat(float64(similarity), 'f', -1, 32) }
	lines := [][]string{header}
	for q, f := range found {
		// A negative label marks a broken image.
		if queries.Labels[q] < 0 {
			continue
		}
		name := names.Queries[q]
		line := []string{name.Path, name.Label, "", "", "", "", ""}
		// A query that has found no image keeps empty cells. f.chosen is the nearest image of the predicted class, which need not be
		// the nearest image of all.
		if f.answered {
			nearest := names.Gallery[f.nearest.Index]
			copy(line[2:], []string{names.Gallery[f.chosen].Label, number(f.similarity), nearest.Path, nearest.Label, number(f.nearest.Score)})
		}
		if threshold != nil {
			line = append(line, strconv.FormatBool(!f.answered || float64(f.similarity) < *threshold))
		}
		if boxed {
			line = append(line, boxCells(name.Box)...)
		}
		lines = append(lines, line)
	}
	return usertext.CSV(lines)
}

func boxCells(box image.Rectangle) []string {
	if box.Empty() {
		return make([]string, 4)
	}
	return []string{strconv.Itoa(box.Min.X), strconv.Itoa(box.Min.Y), strconv.Itoa(box.Max.X), strconv.Itoa(box.Max.Y)}
}
