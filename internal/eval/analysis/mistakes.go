package analysis

import (
	"cmp"
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/retrieval"
)

// The report shows up to shownMistakes errors. If there are more, it first takes up to featuredMistakes for each class and each
// confused pair that it shows.
const (
	shownMistakes    = 250
	featuredMistakes = 16
)

// mostCompared is the largest product of queries and gallery images for which a run writes its predictions, which take a search of
// their own.
const mostCompared = 500_000_000

// mistake is a query whose nearest image is of another class. The evaluation knows only which queries have failed, which are called
// errors. To trace an error is to search for that nearest image again, which makes it a mistake.
type mistake struct {
	query   int32
	nearest retrieval.Neighbor
}

// trace finds the nearest image of each of the given failed queries.
func (a *analyser) trace(ctx context.Context, errors []int32) (all []mistake, err error) {
	found, err := a.search(ctx, errors, 1)
	if err != nil {
		return nil, err
	}
	for i, q := range errors {
		// The classes can agree if the evaluation has ranked differently, as with a tie.
		if nearest := found[i][0]; a.classOf(q) != a.classOf(nearest.Index) {
			all = append(all, mistake{q, nearest})
		}
	}
	return all, nil
}

// mistakes returns the errors that the report shows, sorted by class and then with the most confident first.
// traced is a sample of the errors. out must already have ByClass and Confusions, whose errors are shown first.
func (a *analyser) mistakes(ctx context.Context, traced []mistake, out *history.Analysis) (shown []history.Mistake, err error) {
	className := func(image int32) string { return disk.Text(a.Split.Classes[a.classOf(image)]) }
	// The report shows an example image for the first classesWithExample classes of ByClass.
	isOfClassWithExample := func(q int32) bool {
		return slices.ContainsFunc(first(out.ByClass, classesWithExample), func(c history.ClassScore) bool { return c.Class == className(q) })
	}
	// The sample may lack the classes that the report shows with an image, so their errors are traced separately.
	var queriesToTrace []int32
	// Each of a.classes has a query. spread takes up to the given number of elements, evenly spaced.
	for _, c := range a.classes {
		if isOfClassWithExample(c.queries[0]) {
			queriesToTrace = append(queriesToTrace, spread(c.errors, featuredMistakes)...)
		}
	}
	featured, err := a.trace(ctx, queriesToTrace)
	if err != nil {
		return nil, err
	}
	for _, pair := range out.Confusions {
		ofPair := slices.DeleteFunc(slices.Clone(traced), func(m mistake) bool {
			return className(m.query) != pair.Query.Class || className(m.nearest.Index) != pair.Nearest.Class
		})
		featured = append(featured, spread(ofPair, featuredMistakes)...)
	}
	var chosen []mistake
	isChosen := map[int32]bool{}
	// The featured errors come first, and an even spread of the sample fills the remaining places.
	for _, m := range slices.Concat(featured, spread(traced, shownMistakes)) {
		if !isChosen[m.query] && len(chosen) < shownMistakes {
			isChosen[m.query] = true
			chosen = append(chosen, m)
		}
	}
	slices.SortStableFunc(chosen, func(x, y mistake) int {
		return cmp.Or(a.classOf(x.query)-a.classOf(y.query), cmp.Compare(y.nearest.Score, x.nearest.Score))
	})
	for _, m := range chosen {
		// The album returns empty thumbnails, and fills in their pixels later.
		query, nearest := a.album.add(m.query, smallSide), a.album.add(m.nearest.Index, smallSide)
		shown = append(shown, history.Mistake{Query: query, Nearest: nearest, Similarity: m.nearest.Score})
	}
	return shown, nil
}

// predictions returns the table of the predictions for all queries, or nil if the search would be too large.
func (a *analyser) predictions(ctx context.Context) ([]byte, error) {
	queries, gallery := evaluate.Queries(a.Split, a.Rows)
	if queries.Len()*gallery.Len() > mostCompared || queries.Len() == 0 {
		return nil, nil
	}
	return evaluate.Predictions(ctx, queries, gallery, evaluate.NamesOf(a.Split), a.Rule, nil, retrieval.Options{Threads: a.threads})
}
