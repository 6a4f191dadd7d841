package evaluate

import (
	"cmp"
	"context"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/retrieval"
)

// The values of eval.prediction.
const (
	Nearest = "nearest"
	Blend   = "blend"
)

// candidateImages is the number of nearest images whose classes the rule Blend scores.
const candidateImages = 32

// cachedClass is the number of images above which the sum of a class is kept. The sums take at most an eighth of the gallery's memory.
const cachedClass = 16

// Classifier predicts classes from a gallery, by a rule that eval.prediction names. Searches, their evaluation and the calibration of the
// threshold all use it. It is safe for concurrent use.
//
// The rule Blend scores a class by the mean of two cosines: of its nearest image, and of its centroid. The centroid
// averages out what single images have by chance, and the nearest image serves classes with several looks. Only the classes of the nearest
// images are scored, so that a prediction needs no second pass over the gallery.
type Classifier struct {
	gallery retrieval.Rows
	blends  bool
	rows    map[int32][]int32 // of each class

	sums sync.Map // []float64 by class
}

// NewClassifier prepares a gallery with labels.
func NewClassifier(gallery retrieval.Rows, rule string) *Classifier {
	c := &Classifier{gallery: gallery, blends: rule == Blend, rows: map[int32][]int32{}}
	for row, class := range gallery.Labels {
		c.rows[class] = append(c.rows[class], int32(row))
	}
	return c
}

// Candidates is the number of nearest images that Choose needs.
func (c *Classifier) Candidates() int {
	if c.blends {
		return candidateImages
	}
	return 1
}

// Choose returns the nearest image of the predicted class with the score of that class, given the nearest images of a query, of which there
// must be one. leftOut reports whether a row of the gallery does not count for this query; it may be nil.
func (c *Classifier) Choose(query []float32, near []retrieval.Neighbor, leftOut func(row int32) bool) retrieval.Neighbor {
	if !c.blends {
		return near[0]
	}
	best := retrieval.Neighbor{Index: near[0].Index, Score: float32(math.Inf(-1))}
	sum := make([]float64, c.gallery.Dim)
	var scored []int32
	for _, n := range near[:min(len(near), candidateImages)] {
		class := c.gallery.Labels[n.Index]
		if slices.Contains(scored, class) {
			continue
		}
		scored = append(scored, class)
		score := n.Score
		if c.sum(sum, class, leftOut) > 1 {
			score = float32((float64(n.Score) + cosine(query, sum)) / 2)
		}
		if score > best.Score {
			best = retrieval.Neighbor{Index: n.Index, Score: score}
		}
	}
	return best
}

// sum writes the sum of the images of a class that are not left out to dst, and returns their number.
func (c *Classifier) sum(dst []float64, class int32, leftOut func(row int32) bool) int {
	rows := c.rows[class]
	var without []int32
	for i := 0; leftOut != nil && i < len(rows); i++ {
		if leftOut(rows[i]) {
			without = append(without, rows[i])
		}
	}
	clear(dst)
	if cached, ok := c.sums.Load(class); ok {
		copy(dst, cached.([]float64))
	} else {
		c.add(dst, rows, 1)
		if len(rows) > cachedClass {
			c.sums.Store(class, slices.Clone(dst))
		}
	}
	c.add(dst, without, -1)
	return len(rows) - len(without)
}

func (c *Classifier) add(dst []float64, rows []int32, sign float32) {
	for _, row := range rows {
		for k, v := range c.gallery.X[int(row)*len(dst):][:len(dst)] {
			dst[k] += float64(sign * v)
		}
	}
}

// cosine is that of a unit vector and any other; 0 if that is zero. The conversions forbid fused multiply-adds.
func cosine(unit []float32, other []float64) float64 {
	var dot, squares float64
	for k, v := range other {
		dot += float64(float64(unit[k]) * v)
		squares += float64(v * v)
	}
	return dot / max(math.Sqrt(squares), 1e-12)
}

// classify fills in the outcome of a search for each query. Rows of the gallery are left out as retrieval.Search does.
func (c *Classifier) classify(ctx context.Context, dst []search, queries retrieval.Rows, opt retrieval.Options) error {
	g := c.gallery
	near, err := retrieval.Search(ctx, queries, g, 0, queries.Len(), c.Candidates(), opt)
	if err != nil {
		return err
	}
	return parallel.Each(ctx, cmp.Or(opt.Threads, runtime.GOMAXPROCS(0)), len(near), func(q int) error {
		leftOut := func(row int32) bool {
			sameID := queries.IDs != nil && g.IDs != nil && queries.IDs[q] == g.IDs[row]
			return sameID || queries.Episodes != nil && g.Episodes != nil && queries.Episodes[q] != g.Episodes[row]
		}
		dst[q].alone = !slices.ContainsFunc(c.rows[queries.Labels[q]], func(row int32) bool { return !leftOut(row) })
		if len(near[q]) > 0 {
			chosen := c.Choose(queries.X[q*g.Dim:][:g.Dim], near[q], leftOut)
			dst[q].similarity, dst[q].correct = chosen.Score, g.Labels[chosen.Index] == queries.Labels[q]
		}
		return nil
	})
}
