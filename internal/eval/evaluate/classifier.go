package evaluate

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/retrieval"
)

// The values of eval.prediction.
const (
	Nearest   = "nearest"
	Blend     = "blend"
	LocalMean = "local_mean"
)

// Averages reports whether a rule scores a class by more than its nearest image.
func Averages(rule string) bool { return rule == Blend || rule == LocalMean }

// identical is the cosine similarity from which two embeddings are of the same image. Engines round differently.
const identical = 1 - 1e-4

// The rule LocalMean averages up to meanImages images of a class, among the localMeanCandidates nearest images of a query.
const (
	meanImages          = 8
	localMeanCandidates = 128
)

// blendCandidates is the number of nearest images whose classes the rule Blend scores.
const blendCandidates = 32

// largestUncachedClass is the number of images above which the sum of a class's embeddings is cached. The sums, which are float64,
// thus take at most an eighth of the gallery's memory.
const largestUncachedClass = 16

// Classifier predicts classes from a gallery, by a rule that eval.prediction names. Searches, their evaluation and the calibration of the
// threshold all use it. It is safe for concurrent use.
//
// The rule LocalMean scores a class by the highest cosine among the means of its nearest 1, 2, ... images. A mean averages out what single
// images have by chance. The score is never below the nearest image's, so a rare look of a class is not outvoted by its common one.
//
// The rule Blend scores a class by the mean of two cosines: of its nearest image, and of its centroid.
//
// Both score only the classes of the nearest images, so that a prediction needs no second pass over the gallery. With every rule, an
// identical image decides alone.
type Classifier struct {
	gallery     retrieval.Rows    // a row is the embedding of one image, a unit vector of Dim floats in X, and has its class in Labels
	rule        string            // Nearest, Blend or LocalMean; any other value acts as Nearest
	rowsOfClass map[int32][]int32 // gallery rows of each class

	cachedSums sync.Map // sums of the embeddings of large classes, as []float64 by class
}

// NewClassifier prepares a gallery with labels. The Classifier shares the gallery's memory, which must not change afterwards.
func NewClassifier(gallery retrieval.Rows, rule string) *Classifier {
	c := &Classifier{gallery: gallery, rule: rule, rowsOfClass: map[int32][]int32{}}
	for row, class := range gallery.Labels {
		c.rowsOfClass[class] = append(c.rowsOfClass[class], int32(row))
	}
	return c
}

// Candidates is the number of nearest images that Choose needs.
func (c *Classifier) Candidates() int {
	switch c.rule {
	case LocalMean:
		return localMeanCandidates
	case Blend:
		return blendCandidates
	}
	return 1
}

// Choose predicts the class of a query from its nearest images, of which there must be at least one. It returns the nearest image of
// the predicted class, with the score of that class. leftOut reports whether a row of the gallery does not count for this query;
// it may be nil. near is sorted, nearest first, and must not have such rows. A Neighbor is a row of the gallery (Index) with its
// cosine similarity to the query (Score).
func (c *Classifier) Choose(query []float32, near []retrieval.Neighbor, leftOut func(row int32) bool) retrieval.Neighbor {
	near = near[:min(len(near), c.Candidates())]
	switch {
	case !Averages(c.rule) || near[0].Score >= identical:
		return near[0]
	case c.rule == LocalMean:
		return c.chooseByLocalMean(query, near)
	}
	return c.chooseByBlend(query, near, leftOut)
}

// chooseByLocalMean applies the rule LocalMean. It scores each class once, at its nearest image. The sum of some embeddings has the
// same cosine as their mean, so it is never divided.
func (c *Classifier) chooseByLocalMean(query []float32, near []retrieval.Neighbor) retrieval.Neighbor {
	best := near[0]
	sum := make([]float64, c.gallery.Dim)
	scored := map[int32]bool{}
	for i, nearestOfClass := range near {
		class := c.gallery.Labels[nearestOfClass.Index]
		if scored[class] {
			continue
		}
		scored[class] = true
		rows := c.nearestOf(class, near[i:])
		if len(rows) == 1 { // its score is not above that of near[0]
			continue
		}
		clear(sum)
		c.addRows(sum, rows[:1], 1)
		for k := 1; k < len(rows); k++ {
			c.addRows(sum, rows[k:k+1], 1)
			score := float32(cosine(query, sum))
			if score > best.Score {
				best = retrieval.Neighbor{Index: nearestOfClass.Index, Score: score}
			}
		}
	}
	return best
}

// nearestOf returns the first meanImages rows of a class among some neighbours.
func (c *Classifier) nearestOf(class int32, near []retrieval.Neighbor) (rows []int32) {
	for _, n := range near {
		if c.gallery.Labels[n.Index] == class && len(rows) < meanImages {
			rows = append(rows, n.Index)
		}
	}
	return rows
}

// chooseByBlend applies the rule Blend. near is sorted, so the first image of each class is its nearest. A class with a single image
// keeps that image's score.
func (c *Classifier) chooseByBlend(query []float32, near []retrieval.Neighbor, leftOut func(row int32) bool) retrieval.Neighbor {
	best := retrieval.Neighbor{Index: near[0].Index, Score: float32(math.Inf(-1))}
	sum := make([]float64, c.gallery.Dim)
	var scored []int32
	for _, n := range near {
		class := c.gallery.Labels[n.Index]
		if slices.Contains(scored, class) {
			continue
		}
		scored = append(scored, class)
		score := n.Score
		if c.sumOfClass(sum, class, leftOut) > 1 { // sum now has the direction of the centroid.
			score = float32((float64(n.Score) + cosine(query, sum)) / 2)
		}
		if score > best.Score {
			best = retrieval.Neighbor{Index: n.Index, Score: score}
		}
	}
	return best
}

// sumOfClass writes the sum of the embeddings of a class that are not left out to dst, and returns their number. It sums the whole
// class, which can be cached, and subtracts those that are left out.
func (c *Classifier) sumOfClass(dst []float64, class int32, leftOut func(row int32) bool) int {
	rows := c.rowsOfClass[class]
	var excluded []int32
	for i := 0; leftOut != nil && i < len(rows); i++ {
		if leftOut(rows[i]) {
			excluded = append(excluded, rows[i])
		}
	}
	clear(dst)
	if cached, ok := c.cachedSums.Load(class); ok {
		copy(dst, cached.([]float64))
	} else {
		c.addRows(dst, rows, 1)
		if len(rows) > largestUncachedClass {
			c.cachedSums.Store(class, slices.Clone(dst))
		}
	}
	c.addRows(dst, excluded, -1)
	return len(rows) - len(excluded)
}

// addRows adds some rows of the gallery to dst if sign is 1, and subtracts them if it is -1. dst has the length of a row.
func (c *Classifier) addRows(dst []float64, rows []int32, sign float32) {
	for _, row := range rows {
		for k, v := range c.gallery.X[int(row)*len(dst):][:len(dst)] {
			dst[k] += float64(sign * v)
		}
	}
}

// cosine returns the cosine between a unit vector and any other vector, or 0 if the other is zero. The conversions of the products
// to float64 forbid fused multiply-adds, so that all processors give the same bits.
func cosine(unit []float32, other []float64) float64 {
	var dot, squares float64
	for k, v := range other {
		dot += float64(float64(unit[k]) * v)
		squares += float64(v * v)
	}
	return dot / max(math.Sqrt(squares), 1e-12)
}

// classify searches for each query, predicts its class, and writes the outcome of query q to dst[q]. retrieval.Excluded hides
// some rows from a query, such as those of its own group. These are neither found nor part of a class's centroid.
func (c *Classifier) classify(ctx context.Context, dst []search, queries retrieval.Rows, opt retrieval.Options) error {
	g := c.gallery
	// near has the nearest rows of every query, that is of those from 0 to queries.Len().
	near, err := retrieval.Search(ctx, queries, g, 0, queries.Len(), c.Candidates(), opt)
	if err != nil {
		return err
	}
	return parallel.Each(ctx, cmp.Or(opt.Threads, processors.Cores()), len(near), func(q int) error {
		leftOut := func(row int32) bool { return retrieval.Excluded(&queries, &g, int32(q), row) }
		// A query lacks a match if the gallery has no image of its class that it may find.
		dst[q].lacksMatch = !slices.ContainsFunc(c.rowsOfClass[queries.Labels[q]], func(row int32) bool { return !leftOut(row) })
		// A query that finds no image stays unanswered, and keeps the similarity that the caller has set.
		if len(near[q]) > 0 {
			chosen := c.Choose(queries.X[q*g.Dim:][:g.Dim], near[q], leftOut)
			dst[q].similarity, dst[q].correct = chosen.Score, g.Labels[chosen.Index] == queries.Labels[q]
			dst[q].answered = true
			dst[q].chosen = chosen.Index
			dst[q].nearest = near[q][0]
		}
		return nil
	})
}
