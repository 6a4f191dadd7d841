// Package analysis finds where a model fails, and maps its embedding, for the report of a run. It starts from the embeddings and the
// per-query results of an evaluation. It searches again for a bounded number of queries, and decodes a bounded number of images.
package analysis

import (
	"cmp"
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/retrieval"
)

const (
	// The report lists the listedClasses worst classes, and shows an image for the first classesWithExample of them.
	listedClasses      = 200
	classesWithExample = 8
)

// Scored is a finished evaluation, with its embeddings and its per-query results. The queries are the first images of Split, so one
// index identifies a query in Split.Images, Rows and Results.
type Scored struct {
	Step    int64  // the step after which the model was evaluated
	Images  string // which images were evaluated: "test", "validation" or "training"
	Split   *dataset.Split
	Rows    retrieval.Rows     // embeddings of the whole split
	Results []retrieval.Result // result of each query
	Known   int                // number of queries, at the start, whose classes were trained on

	Rule      string             // value of eval.prediction, the rule that turns a query's neighbours into a class
	Transform *dataset.Transform // transform with which the images were embedded; may be nil
}

// class lists the scored queries of a class, and its errors: the queries whose nearest image is of another class.
type class struct{ queries, errors []int32 }

// analyser is the state of one call of Analyse. Its methods in the other files each make one part of the history.Analysis.
type analyser struct {
	*Scored
	classes []class // classes that have queries
	album   album   // collects the thumbnails that the analysis shows
	threads int
}

// Analyse returns the analysis of an evaluation. It does not depend on the number of threads.
func (s *Scored) Analyse(ctx context.Context, threads int) (*history.Analysis, error) {
	a := &analyser{Scored: s, classes: s.queriesByClass(), album: album{split: s.Split}, threads: max(threads, 1)}
	analysis := &history.Analysis{Step: s.Step, Images: s.Images, Classes: len(a.classes)}
	for _, c := range a.classes {
		analysis.Queries += len(c.queries)
		analysis.Errors += len(c.errors)
	}
	// The steps below only register the thumbnails that they want. album.draw decodes all images at the end.
	analysis.ByClass = a.worstClasses()
	analysis.Map = a.project() // places queries in the plane with t-SNE
	// The framing shows what the transform makes of some images.
	analysis.Framing = a.framing()
	// To trace an error is to search again for the query's nearest image, which the results do not store. Only a sample is traced.
	sampledErrors := a.errorsToTrace(analysis.Errors)
	analysis.Traced = len(sampledErrors)
	traced, err := a.trace(ctx, sampledErrors)
	if err != nil {
		return nil, err
	}
	analysis.Confusions = a.confusions(traced) // the largest entries of the confusion matrix
	// mistakes chooses the errors that the report shows. It reads ByClass and Confusions, so it must come after them.
	if analysis.Mistakes, err = a.mistakes(ctx, traced, analysis); err != nil {
		return nil, err
	}
	// predictions is the table of all queries' predicted classes, or nil if its search would be too large.
	if analysis.Predictions, err = a.predictions(ctx); err != nil {
		return nil, err
	}
	analysis.HasPredictions = analysis.Predictions != nil
	// The worst queries are those whose first match is ranked farthest down.
	if analysis.Worst, err = a.worstQueries(ctx); err != nil {
		return nil, err
	}
	if err := a.album.draw(ctx, a.threads); err != nil {
		return nil, err
	}
	return analysis, nil
}

func (s *Scored) classOf(image int32) int { return s.Split.Images[image].Class }

// queriesByClass returns the classes that have scored queries. It leaves out the others, so an index is not the number of a class.
func (s *Scored) queriesByClass() []class {
	all := make([]class, len(s.Split.Classes))
	for q, r := range s.Results {
		// A result is not valid if the gallery has no match for the query. FirstHit is the rank of its first match, from 1.
		if !r.Valid {
			continue
		}
		c := &all[s.classOf(int32(q))]
		c.queries = append(c.queries, int32(q))
		if r.FirstHit > 1 {
			c.errors = append(c.errors, int32(q))
		}
	}
	return slices.DeleteFunc(all, func(c class) bool { return len(c.queries) == 0 })
}

// worstClasses returns the worst classes: first those with the lowest Recall@1, then with the most errors, then with the lowest MAP@R.
func (a *analyser) worstClasses() (worst []history.ClassScore) {
	type scored struct {
		class
		recall, mapAtR float64
	}
	all := make([]scored, len(a.classes))
	for i, c := range a.classes {
		n := float64(len(c.queries))
		all[i] = scored{class: c, recall: 1 - float64(len(c.errors))/n}
		for _, q := range c.queries {
			all[i].mapAtR += float64(a.Results[q].AP) / n // AP is the query's average precision at R.
		}
	}
	slices.SortStableFunc(all, func(x, y scored) int {
		return cmp.Or(cmp.Compare(x.recall, y.recall), len(y.errors)-len(x.errors), cmp.Compare(x.mapAtR, y.mapAtR))
	})
	for i, c := range first(all, listedClasses) {
		// The class's first query gives its name and its example. disk.Text makes the name valid UTF-8. Unseen marks a class that was not
		// trained on, but only if other classes were.
		q := c.queries[0]
		score := history.ClassScore{
			Class: disk.Text(a.Split.Classes[a.classOf(q)]), Unseen: a.Known > 0 && int(q) >= a.Known,
			Queries: len(c.queries), RecallAt1: c.recall, MAPAtR: c.mapAtR,
		}
		if i < classesWithExample {
			score.Example = a.album.add(q, smallSide) // a thumbnail with this side, whose pixels album.draw fills in
		}
		worst = append(worst, score)
	}
	return worst
}

// first returns at most n elements from the start of a list.
func first[T any](list []T, n int) []T { return list[:min(n, len(list))] }

// spread returns at most n elements that are evenly spread over a list.
func spread[T any](list []T, n int) []T {
	some := make([]T, min(n, len(list)))
	for i := range some {
		some[i] = list[i*len(list)/len(some)]
	}
	return some
}
