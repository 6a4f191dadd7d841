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

// Scored is a finished evaluation, with its embeddings and its per-query results.
type Scored struct {
	Step    int64
	Images  string // test, validation or training
	Split   *dataset.Split
	Rows    retrieval.Rows     // embeddings of the whole split
	Results []retrieval.Result // result of each query
	Known   int                // number of queries, at the start, whose classes were trained on

	Rule      string             // value of eval.prediction
	Transform *dataset.Transform // transform with which the images were embedded; may be nil
}

// class lists the scored queries of a class, and its errors: the queries whose nearest image is of another class.
type class struct{ queries, errors []int32 }

type analyser struct {
	*Scored
	classes []class // classes that have queries
	album   album
	threads int
}

// Analyse returns the analysis of an evaluation. It does not depend on the number of threads.
func (s *Scored) Analyse(ctx context.Context, threads int) (*history.Analysis, error) {
	a := &analyser{Scored: s, classes: s.byClass(), album: album{split: s.Split}, threads: max(threads, 1)}
	out := &history.Analysis{Step: s.Step, Images: s.Images, Classes: len(a.classes)}
	for _, c := range a.classes {
		out.Queries += len(c.queries)
		out.Errors += len(c.errors)
	}
	// The steps below only register the thumbnails that they want. album.draw decodes all images at the end.
	out.ByClass = a.worstClasses()
	out.Map = a.project()
	// The framing shows what the transform makes of some images.
	out.Framing = a.framing()
	// To trace an error is to search again for the query's nearest image, which the results do not store. Only a sample is traced.
	errors := a.errorsToTrace(out.Errors)
	out.Traced = len(errors)
	traced, err := a.trace(ctx, errors)
	if err != nil {
		return nil, err
	}
	out.Confusions = a.confusions(traced)
	if out.Mistakes, err = a.mistakes(ctx, traced, out); err != nil {
		return nil, err
	}
	if out.Predictions, err = a.predictions(ctx); err != nil {
		return nil, err
	}
	out.HasPredictions = out.Predictions != nil
	if out.Worst, err = a.worstQueries(ctx); err != nil {
		return nil, err
	}
	if err := a.album.draw(ctx, a.threads); err != nil {
		return nil, err
	}
	return out, nil
}

func (s *Scored) classOf(image int32) int { return s.Split.Images[image].Class }

func (s *Scored) byClass() []class {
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

// worstClasses orders the classes by Recall@1, then by their number of errors, then by MAP@R.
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
			all[i].mapAtR += float64(a.Results[q].AP) / n
		}
	}
	slices.SortStableFunc(all, func(x, y scored) int {
		return cmp.Or(cmp.Compare(x.recall, y.recall), len(y.errors)-len(x.errors), cmp.Compare(x.mapAtR, y.mapAtR))
	})
	for i, c := range first(all, listedClasses) {
		q := c.queries[0]
		score := history.ClassScore{
			Class: disk.Text(a.Split.Classes[a.classOf(q)]), Unseen: a.Known > 0 && int(q) >= a.Known,
			Queries: len(c.queries), RecallAt1: c.recall, MAPAtR: c.mapAtR,
		}
		if i < classesWithExample {
			score.Example = a.album.add(q, smallSide)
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
