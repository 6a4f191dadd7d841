package headsearch

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/model"
)

// The candidates with inner blocks (model.Spec.InnerBlocks) begin with a map from all features to Search.Dim values. It scales the pooled
// features and each inner block's mean to equal variance, whitens them together, and then keeps their principal subspace. In the
// opposite order, the projection would drop the weak directions that whitening finds useful.
//
// An image's features are the Search.Dim pooled ones, followed by one part for each inner block, whose widths are Search.Inner. A Head is
// the rows of a matrix, and then a bias. The type algebra (matrix.go) keeps its first error in err, and its method products(x, y) is
// x times the transpose of y.

// innerShrinkages are the shrinkages that are tried with inner blocks. They are fewer than for the pooled features alone, since each
// costs up to 64 times as much.
var innerShrinkages = []float64{0.7, 0.3, 0.05}

// subspaceImages is the most images from which the principal subspace is computed.
const subspaceImages = 8192

// InnerWidths returns Search.Inner for a network. A network with inner blocks ends in nested residual layers, one for each inner block.
// The shortcut of such a layer computes the block's mean, and pads it with zeros to the width of all features. Its main branch has the
// rest of the backbone, and ends in the next such layer.
func InnerWidths(n *model.Network) (widths []int) {
	layers := n.Backbone
	for len(layers) > 0 {
		block, isBlock := layers[len(layers)-1].(*model.Residual)
		if !isBlock || len(block.Shortcut) == 0 {
			break
		}
		pad, isPad := block.Shortcut[len(block.Shortcut)-1].(*model.Pad)
		if !isPad {
			break
		}
		widths = append(widths, n.Features.Size()-pad.Before-pad.After) // The mean has the features that are not padding.
		layers = block.Main
	}
	return widths
}

// width returns the number of features of an image, pooled and inner.
func (s *Search) width() int {
	width := s.Dim
	for _, part := range s.Inner {
		width += part
	}
	return width
}

// scatterWithScales is the scatter of all features of some images, after they were multiplied by scales. The embedded scatter has their
// mean, and their covariance within classes (within).
type scatterWithScales struct {
	*scatter
	scales []float32 // the factor of each feature
}

// scaledScatter scales all features of some images to equal variance, and returns their scatter.
func (s *Search) scaledScatter(ctx context.Context, images []int) (*scatterWithScales, error) {
	width := s.width()
	x := s.featuresOfAll(images, width) // a copy of the features, [len(images), width]
	scales := s.equalScales(x)
	for row := range slices.Chunk(x, width) {
		for k, scale := range scales {
			row[k] *= scale
		}
	}
	spread, err := newScatter(ctx, x, s.labels(images), width)
	return &scatterWithScales{spread, scales}, err
}

// equalScales returns a factor for each feature of the rows x. With them, the part of each inner block has the same total variance as
// the pooled features. The features of a part share one factor, and that of the pooled features is 1.
func (s *Search) equalScales(x []float32) []float32 {
	width := s.width()
	sums, squares := make([]float64, width), make([]float64, width)
	for row := range slices.Chunk(x, width) {
		for k, v := range row {
			sums[k] += float64(v)
			squares[k] += float64(float64(v) * float64(v)) // The outer conversion prevents a fused multiply-add.
		}
	}
	// variance sums the variances of the features [lo, hi). It does not divide by the number of rows, which would cancel in the ratio below.
	variance := func(lo, hi int) (total float64) {
		for k := lo; k < hi; k++ {
			total += squares[k] - sums[k]*sums[k]/float64(len(x)/width)
		}
		return total
	}
	scales := slices.Repeat([]float32{1}, width)
	pooledVariance := variance(0, s.Dim)
	lo := s.Dim
	for _, partWidth := range s.Inner {
		hi := lo + partWidth
		innerVariance := variance(lo, hi)
		if innerVariance > 0 && pooledVariance > 0 {
			for k := lo; k < hi; k++ {
				scales[k] = float32(math.Sqrt(pooledVariance / innerVariance))
			}
		}
		lo = hi
	}
	return scales
}

// whitening returns the head that scales, centres and whitens all features, with as many outputs as inputs. Its matrix is the inverse
// Cholesky factor of (1 - shrinkage) within + shrinkage I. The scales are multiplied into its columns, so the head takes the unscaled
// features. An error is left in a.err.
func (s *scatterWithScales) whitening(a *algebra, shrinkage float64) Head {
	width := len(s.mean)
	within, mean := make([]float32, width*width), make([]float32, width)
	for i, v := range s.within {
		within[i] = float32((1 - shrinkage) * v)
	}
	for k, v := range s.mean {
		mean[k] = float32(v)
	}
	matrix := a.inverseFactor(within, width, shrinkage) // It adds shrinkage to the diagonal.
	bias := make([]float32, width)
	for i := range width {
		row := matrix[i*width:][:width]
		bias[i] = float32(-dot(row, mean)) // The mean is that of the scaled features, so the row is scaled only after this.
		for k, scale := range s.scales {
			row[k] *= scale
		}
	}
	return append(matrix, bias...)
}

// withProjection shortens h, a head with an output for each feature, to Search.Dim outputs. The result applies h, and then projects on
// the principal subspace of the embeddings that h gives the images. At most subspaceImages of them, evenly spaced, are used.
func (s *Search) withProjection(a *algebra, h Head, images []int) (Head, error) {
	width := s.width()
	embeddings, err := h.Apply(a.ctx, s.featuresOfAll(spaced(images, subspaceImages), width), width)
	if err != nil {
		return nil, err
	}
	normalised := unitRows(embeddings, width)
	// The principal subspace is that of the second moments of the normalised embeddings.
	byFeature := transpose(normalised, width)
	moments := a.products(byFeature, byFeature, len(normalised)/width) // [width, width]
	axes := a.principalSubspace(moments, width, s.Dim)                 // [Dim, width]
	matrix, bias := h[:width*width], h[width*width:]
	// The projected head has the matrix axes times matrix, and the bias axes times bias.
	projected := slices.Concat(a.products(axes, transpose(matrix, width), width), a.products(axes, bias, width))
	return projected, a.err
}

// innerFits caches the results of innerWhitening, since several candidates begin with the same map for a fold. Search.fits holds it.
type innerFits struct {
	mu    sync.Mutex
	byKey map[string]func() (Head, error) // by shrinkage and images; each function computes its head on its first call
}

func newInnerFits() *innerFits { return &innerFits{byKey: map[string]func() (Head, error){}} }

// innerWhitening returns the map from all features to Dim values for some training images. Callers with the same arguments share
// one computation and its result, which they must not change.
func (s *Search) innerWhitening(ctx context.Context, images []int, shrinkage float64) (Head, error) {
	key := fmt.Sprint(shrinkage, images)
	s.fits.mu.Lock()
	fit := s.fits.byKey[key]
	if fit == nil {
		fit = sync.OnceValues(func() (Head, error) {
			spread, err := s.scaledScatter(ctx, images)
			if err != nil {
				return nil, err
			}
			a := &algebra{ctx: ctx}
			return s.withProjection(a, spread.whitening(a, shrinkage), images)
		})
		s.fits.byKey[key] = fit
	}
	s.fits.mu.Unlock()
	return fit()
}

// validateInnerBlocks scores the whitening with inner blocks. Its shrinkage is chosen without the projection, which takes most of the time.
// base is the pretrained model's candidate. A shrinkage that is clearly worse than base ranks below all that are not.
func (s *Search) validateInnerBlocks(ctx context.Context, folds []split.Fold, base scoring.Candidate) (scoring.Candidate, error) {
	var candidates []scoring.Candidate
	for _, shrinkage := range innerShrinkages {
		candidates = append(candidates, scoring.Candidate{InnerBlocks: true, Shrinkage: shrinkage})
	}
	// Each fit scores all shrinkages on one fold, with heads that keep all features. Share divides the fits among the workers, and returns
	// what they write to dst, which is sumWidth sums for each candidate. tally turns these into the candidates' scores.
	sums, err := s.Share(ctx, "inner blocks", len(folds), len(candidates)*sumWidth, func(ctx context.Context, fold int, dst []float32) error {
		spread, err := s.scaledScatter(ctx, folds[fold].Train)
		a := &algebra{ctx: ctx}
		for k := 0; k < len(candidates) && err == nil; k++ {
			err = s.score(ctx, dst[k*sumWidth:], spread.whitening(a, candidates[k].Shrinkage), s.width(), folds[fold])
		}
		return errors.Join(err, a.err)
	})
	if err != nil {
		return scoring.Candidate{}, err
	}
	tally(candidates, sums)
	// The best shrinkage is scored again, with the projection. best is a list of one, since tally takes a list.
	winner := candidates[s.best(candidates, base)]
	best := []scoring.Candidate{{InnerBlocks: true, Shrinkage: winner.Shrinkage}}
	sums, err = s.Share(ctx, "projected inner blocks", len(folds), sumWidth, func(ctx context.Context, fold int, dst []float32) error {
		return s.fit(ctx, best[0], folds[fold].Train, func(h Head) error { return s.score(ctx, dst, h, s.Dim, folds[fold]) })
	})
	tally(best, sums)
	return best[0], err
}
