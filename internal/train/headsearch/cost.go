package headsearch

import (
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/recipe"
)

// affordable limits the cost of validation. It takes folds until they have enough queries, or until further folds would cost too much
// for dim features. It also thins out the queries of a large fold.
func affordable(all []split.Fold, dim int) (folds []split.Fold) {
	const usual = 768 // a typical number of features
	queries := 0
	for _, f := range all {
		// A fold is taken to cost dim squared, and the budget is two folds with the usual number of features.
		if len(folds) > 0 && (queries >= enoughQueries || len(folds)*dim*dim >= 2*usual*usual) {
			break
		}
		f = thinQueries(f)
		folds = append(folds, f)
		queries += len(f.Queries)
	}
	return folds
}

// thinQueries returns a fold with fewer than enoughQueries queries. A larger one keeps evenly spaced queries, at least half that number.
func thinQueries(f split.Fold) split.Fold {
	stride := 2 * len(f.Queries) / enoughQueries
	if stride <= 1 {
		return f
	}
	var queries []int
	for i := 0; i < len(f.Queries); i += stride {
		queries = append(queries, f.Queries[i])
	}
	f.Queries = queries
	f.Known = (f.Known + stride - 1) / stride
	return f
}

// MostPairs bounds the pairs of a query and a gallery image that the search of a recipe ranks in validation. stops is the number of
// times that a trained head is scored.
func MostPairs(plan *split.Plan, r *recipe.Recipe, stops int) (pairs int64) {
	dim := FullSize(r).Model.Dim
	// scores counts the heads that are not trained: the pretrained model, the whitenings, and the chosen head at each size.
	scores := 1 + len(shrinkages) + len(sizesOf(r.Model.Dim, dim))
	heads := 3 // heads trained on the features, and on their whitening with and without Metrix
	if r.Model.InnerBlocks != "no" {
		scores += len(innerShrinkages) + 1 // the best shrinkage is scored again with its projection
		heads += 2                         // with and without Metrix
	}
	for _, f := range affordable(plan.Validation, dim) {
		pairs += int64(scores+heads*stops) * int64(len(f.Queries)) * int64(len(f.Gallery))
		pairs += evaluate.MostThresholdPairs(len(f.Queries), len(f.Gallery))
	}
	return pairs
}
