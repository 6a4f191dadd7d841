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

// innerShrinkages are fewer than shrinkages, since each costs up to 64 times as much.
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
		widths = append(widths, n.Features.Size()-pad.Before-pad.After)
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

// innerScatter is the scatter of all features of some images, with their parts scaled.
type innerScatter struct {
	*scatter
	scales []float32 // the factor of each feature
}

// innerScatter scales all features of some images, and returns their scatter: their mean and their covariance within classes.
func (s *Search) innerScatter(ctx context.Context, images []int) (*innerScatter, error) {
	width := s.width()
	x := s.rows(images, width)
	scales := s.equalScales(x)
	for row := range slices.Chunk(x, width) {
		for k, scale := range scales {
			row[k] *= scale
		}
	}
	spread, err := newScatter(ctx, x, s.labels(images), width)
	return &innerScatter{spread, scales}, err
}

// equalScales returns the factor of each feature that gives each inner block's part of the rows x the variance of the pooled features.
func (s *Search) equalScales(x []float32) []float32 {
	width := s.width()
	sums, squares := make([]float64, width), make([]float64, width)
	for row := range slices.Chunk(x, width) {
		for k, v := range row {
			sums[k] += float64(v)
			squares[k] += float64(float64(v) * float64(v))
		}
	}
	// variance sums the features [lo, hi). It does not divide by the number of rows, which would cancel in the ratio below.
	variance := func(lo, hi int) (total float64) {
		for k := lo; k < hi; k++ {
			total += squares[k] - sums[k]*sums[k]/float64(len(x)/width)
		}
		return total
	}
	scales := slices.Repeat([]float32{1}, width)
	pooled := variance(0, s.Dim)
	lo := s.Dim
	for _, part := range s.Inner {
		hi := lo + part
		inner := variance(lo, hi)
		if inner > 0 && pooled > 0 {
			for k := lo; k < hi; k++ {
				scales[k] = float32(math.Sqrt(pooled / inner))
			}
		}
		lo = hi
	}
	return scales
}

// whitening is scatter.whitening, but the head takes the unscaled features.
// The matrix is the inverse Cholesky factor, as in whitener. The scales of the features are multiplied into its columns.
func (s *innerScatter) whitening(a *algebra, shrinkage float64) Head {
	width := len(s.mean)
	within, mean := make([]float32, width*width), make([]float32, width)
	for i, v := range s.within {
		within[i] = float32((1 - shrinkage) * v)
	}
	for k, v := range s.mean {
		mean[k] = float32(v)
	}
	matrix := a.inverseFactor(within, width, shrinkage)
	bias := make([]float32, width)
	for i := range width {
		row := matrix[i*width:][:width]
		bias[i] = float32(-dot(row, mean))
		for k, scale := range s.scales {
			row[k] *= scale
		}
	}
	return append(matrix, bias...)
}

// withProjection returns h, a head of all features, followed by the projection on the principal subspace of the embeddings that h gives the images.
func (s *Search) withProjection(a *algebra, h Head, images []int) (Head, error) {
	width := s.width()
	y, err := h.Apply(a.ctx, s.rows(spaced(images, subspaceImages), width), width)
	if err != nil {
		return nil, err
	}
	unit := unitRows(y, width)
	// The principal subspace is that of the second moments of the normalised embeddings.
	byFeature := transpose(unit, width)
	moments := a.products(byFeature, byFeature, len(unit)/width) // [width, width]
	axes := a.principalSubspace(moments, width, s.Dim)           // [Dim, width]
	matrix, bias := h[:width*width], h[width*width:]
	// The projected head has the matrix axes times matrix, and the bias axes times bias.
	projected := slices.Concat(a.products(axes, transpose(matrix, width), width), a.products(axes, bias, width))
	return projected, a.err
}

// innerFits caches the results of innerWhitening, since several candidates begin with the same map for a fold.
type innerFits struct {
	mu    sync.Mutex
	byKey map[string]func() (Head, error)
}

func newInnerFits() *innerFits { return &innerFits{byKey: map[string]func() (Head, error){}} }

// innerWhitening returns the map from all features to Dim values for some training images.
func (s *Search) innerWhitening(ctx context.Context, images []int, shrinkage float64) (Head, error) {
	key := fmt.Sprint(shrinkage, images)
	s.fits.mu.Lock()
	fit := s.fits.byKey[key]
	if fit == nil {
		fit = sync.OnceValues(func() (Head, error) {
			spread, err := s.innerScatter(ctx, images)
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
func (s *Search) validateInnerBlocks(ctx context.Context, folds []split.Fold, base scoring.Candidate) (scoring.Candidate, error) {
	var all []scoring.Candidate
	for _, shrinkage := range innerShrinkages {
		all = append(all, scoring.Candidate{InnerBlocks: true, Shrinkage: shrinkage})
	}
	// Each fit scores all shrinkages on one fold, with heads that keep all features. Share divides the fits among the workers, and returns
	// what they write to dst, which is sumWidth sums for each candidate. tally turns these into the candidates' scores.
	sums, err := s.Share(ctx, "inner blocks", len(folds), len(all)*sumWidth, func(ctx context.Context, f int, dst []float32) error {
		spread, err := s.innerScatter(ctx, folds[f].Train)
		a := &algebra{ctx: ctx}
		for k := 0; k < len(all) && err == nil; k++ {
			err = s.score(ctx, dst[k*sumWidth:], spread.whitening(a, all[k].Shrinkage), s.width(), folds[f])
		}
		return errors.Join(err, a.err)
	})
	if err != nil {
		return scoring.Candidate{}, err
	}
	tally(all, sums)
	// The best shrinkage is scored again, with the projection. best is a list of one, since tally takes a list.
	winner := all[s.best(all, base)]
	best := []scoring.Candidate{{InnerBlocks: true, Shrinkage: winner.Shrinkage}}
	sums, err = s.Share(ctx, "projected inner blocks", len(folds), sumWidth, func(ctx context.Context, f int, dst []float32) error {
		return s.fit(ctx, best[0], folds[f].Train, func(h Head) error { return s.score(ctx, dst, h, s.Dim, folds[f]) })
	})
	tally(best, sums)
	return best[0], err
}
