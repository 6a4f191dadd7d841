package headsearch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/blas64"
	"gonum.org/v1/gonum/lapack"
	"gonum.org/v1/gonum/lapack/lapack64"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// A residual head with fewer dimensions than there are features is a linear layer: a head of the full size, followed by a projection on
// the principal axes of its embeddings of the training images (PCA). The embeddings are not centred, so the projection keeps their dot
// products as well as any can, and it commutes with the L2 norm.
//
// A Head is an affine map W x + b, stored as the dim rows of W and then b, and nil is the identity. In this file, dim is the full
// number of outputs, and a size is a number of leading outputs that are kept. The scores of one size on one fold are sumWidth floats,
// called its sums. scoreRows writes them, and tally turns them into mean scores. A head takes h.Inputs(dim) features, which are more
// than dim if it uses inner blocks. A network's residual head computes x + W x + b, so its parameters differ from a Head's by the identity.

// FullSize returns a recipe with the residual head that has as many dimensions as the backbone has features.
func FullSize(r *recipe.Recipe) *recipe.Recipe {
	full, m := *r, r.Model
	spec := model.Spec{Arch: m.Arch, Side: r.Data.Size, ImageWidth: r.Data.Width, Norm: m.Norm, Width: m.Width, Registers: m.Registers, Pool: m.Pool, InnerBlocks: m.InnerBlocks == "yes"}
	full.Model.Head = "residual"
	full.Model.Dim = spec.Pooled() // This is the number of features after the pooling.
	return &full
}

// IsShort reports whether the head of a recipe ends in a projection.
func IsShort(r *recipe.Recipe) bool {
	return r.Model.Head == "residual" && r.Model.Dim < FullSize(r).Model.Dim
}

// PrincipalAxes returns the rotation onto the principal axes of the embeddings that h gives the rows x. After it, the first values
// of an embedding have the largest mean squares. The rotation is a square Head, and does not include h.
func PrincipalAxes(ctx context.Context, h Head, x []float32, dim int) (Head, error) {
	const block = 1024 // rows whose products are summed in float32
	// The eigendecomposition walks down columns. With an even stride such as 2048, their values would compete for a few sets of the
	// cache, which makes it several times slower. The stride changes no bit of the result.
	stride := dim | 1
	moments, products := make([]float64, dim*stride), make([]float32, dim*dim)
	for rows := range slices.Chunk(x, block*h.Inputs(dim)) {
		y, err := h.Apply(ctx, rows, dim)
		if err != nil {
			return nil, err
		}
		unit := make([]float32, len(y))
		metrix.Normalize(unit, y, dim)
		// The dot products of all pairs of columns are the block's second moments. Products writes them to products, dim by dim.
		columns := retrieval.Rows{X: transpose(unit, dim), Dim: len(unit) / dim}
		if err := retrieval.Products(ctx, products, columns, columns, threadsOf(ctx)); err != nil {
			return nil, err
		}
		for i, v := range products {
			moments[i/dim*stride+i%dim] += float64(v)
		}
	}
	if !toEigenvectors(blas64.Symmetric{N: dim, Stride: stride, Uplo: blas.Upper, Data: moments}) {
		return nil, errors.New("the principal axes of the embeddings cannot be computed; the features may have diverged")
	}
	// Row i of W is the eigenvector of the i-th largest eigenvalue, and b stays 0.
	axes := make(Head, dim*dim+dim)
	for i := range dim {
		for j := range dim {
			axes[i*dim+j] = float32(moments[j*stride+dim-1-i])
		}
	}
	return axes, nil
}

// toEigenvectors replaces a symmetric matrix by its eigenvectors: a column for each eigenvalue, the smallest first. It reports whether
// they have converged.
func toEigenvectors(a blas64.Symmetric) bool {
	values, workSize := make([]float64, a.N), []float64{0}
	lapack64.Syev(lapack.EVCompute, a, values, workSize, -1) // This only asks for the size of the workspace.
	work := make([]float64, int(workSize[0]))
	return lapack64.Syev(lapack.EVCompute, a, values, work, len(work))
}

// rotated returns h followed by the rotation onto its principal axes on the rows x. It gives the same similarities as h.
func (h Head) rotated(ctx context.Context, x []float32, dim int) (Head, error) {
	axes, err := PrincipalAxes(ctx, h, x, dim)
	if err != nil {
		return nil, err
	}
	return axes.after(ctx, h, dim) // This composes the two maps: first h, and then axes.
}

// cut returns a copy of h whose outputs after the first size are 0.
func (h Head) cut(size, dim int) Head {
	short := slices.Clone(h)
	in := h.Inputs(dim)
	weights, bias := short[:dim*in], short[dim*in:]
	clear(weights[size*in:])
	clear(bias[size:])
	return short
}

// Parameters returns the parameters of a network's head that computes the first size outputs of h. That is a residual head if it has
// as many outputs as inputs, and otherwise a linear layer.
func (h Head) Parameters(size, dim int) []float32 {
	in := h.Inputs(dim)
	if size == in {
		return h.Residual(dim)
	}
	weights, bias := h[:size*in], h[dim*in:][:size]
	return slices.Concat(weights, bias)
}

// Shorten turns a residual head, with the parameters full, into one with size outputs, and returns that head's parameters. x has the
// embeddings that the residual head gives a sample of the training images. whitening, if not nil, comes before the projection.
func Shorten(ctx context.Context, full []float32, whitening Head, x []float32, size, dim int) ([]float32, error) {
	projection, err := whitening.rotated(ctx, x, dim)
	if err != nil {
		return nil, err
	}
	// The whole map applies the residual head, then the whitening, and then the rotation.
	whole, err := projection.after(ctx, fromResidual(full, dim), dim)
	if err != nil {
		return nil, err
	}
	return whole.Parameters(size, dim), nil
}

// sizesOf lists the embedding sizes that are compared: the usual ones below dim, the run's own size, and dim. It returns nil if that
// is only one size.
func sizesOf(runSize, dim int) []int {
	sizes := slices.DeleteFunc([]int{32, 64, 128, 256, 512, runSize, dim}, func(size int) bool { return size > dim })
	slices.Sort(sizes)
	sizes = slices.Compact(sizes)
	if len(sizes) < 2 {
		return nil
	}
	return sizes
}

// Truncated returns the first size values of each row, normalised.
func Truncated(rows retrieval.Rows, size int) retrieval.Rows {
	short := make([]float32, 0, rows.Len()*size)
	for row := range slices.Chunk(rows.X, rows.Dim) {
		short = append(short, row[:size]...)
	}
	rows.X, rows.Dim = make([]float32, len(short)), size
	metrix.Normalize(rows.X, short, size)
	return rows
}

// tallySizes returns the mean score of each size. sums has the sums of all sizes, fold after fold.
func tallySizes(sizes []int, sums []float32) (all []scoring.Size) {
	// tally works on candidates, so each size poses as one. Jobs are its scores for the queries of known and of new classes.
	scores := make([]scoring.Candidate, len(sizes))
	tally(scores, sums)
	for i, size := range sizes {
		all = append(all, scoring.Size{Dim: size, Jobs: scores[i].Jobs})
	}
	return all
}

// ScoreSizes returns the scores that the embeddings of a split would have with fewer dimensions. rows has these embeddings, and
// known is the number of leading queries that are of known classes. The projection is fitted on train, the embeddings of some training
// images. seed draws the sample of at most enoughQueries queries that is scored.
func ScoreSizes(ctx context.Context, train, rows retrieval.Rows, split *dataset.Split, known int, seed uint64) ([]scoring.Size, error) {
	sizes := sizesOf(rows.Dim, rows.Dim)
	if sizes == nil {
		return nil, nil
	}
	axes, err := PrincipalAxes(ctx, nil, train.X, train.Dim)
	if err != nil {
		return nil, err
	}
	if rows.X, err = axes.Apply(ctx, rows.X, rows.Dim); err != nil {
		return nil, err
	}
	sums := make([]float32, len(sizes)*sumWidth)
	for i, size := range sizes {
		queries, gallery := evaluate.Queries(split, Truncated(rows, size))
		chosen := evaluate.SampleQueries(seed, queries.Len(), min(queries.Len(), enoughQueries))
		// The sample of queries is in ascending order, so those of known classes still come first.
		knownChosen, _ := slices.BinarySearch(chosen, int32(known))
		if err := scoreRows(ctx, sums[i*sumWidth:], queries.Select(chosen), gallery, knownChosen); err != nil {
			return nil, err
		}
	}
	return tallySizes(sizes, sums), nil
}

// project scores the embedding sizes on the validation folds. If the search is for short embeddings, it also cuts all heads to that
// size, in place. refitted has the heads of the chosen candidate. All workers must call it.
func (s *Search) project(ctx context.Context, refitted *refits) ([]scoring.Size, error) {
	runSize := cmp.Or(s.Size, s.Dim)
	isShort := runSize < s.Dim
	sizes := sizesOf(runSize, s.Dim)
	// refitted has a head for each fold, in the order: test, final fit, validation folds, open-set folds.
	// The folds [lo, hi) need their principal axes: those that validate, or all of them if their heads are to be cut.
	lo, hi := refitted.firstValidation, refitted.firstOpenSet
	if isShort {
		lo, hi = 0, len(refitted.folds)
	}
	if sizes == nil || lo == hi {
		return nil, nil
	}
	// The result of a fit is its rotated and cut head, followed by the scores of all sizes.
	resultWidth := refitted.headWidth + len(sizes)*sumWidth
	// Share divides the fits among the workers, and gives each worker the results of all.
	results, err := s.Share(ctx, "projection", hi-lo, resultWidth, func(ctx context.Context, i int, dst []float32) error {
		fold, h := refitted.folds[lo+i], refitted.head(lo+i)
		inputs := h.Inputs(s.Dim)
		// The axes are fitted on the features of the fold's training images and of the unlabelled images. Each image has
		// s.width() features, of which the head takes the first inputs.
		x := append(s.featuresOfAll(fold.Train, inputs), columns(s.Unlabelled, s.width(), 0, inputs)...)
		rotated, err := h.rotated(ctx, x, s.Dim)
		if err != nil {
			return err
		}
		copy(dst, rotated.cut(runSize, s.Dim))
		if !refitted.isValidationFold(lo + i) {
			return nil
		}
		return s.scoreSizes(ctx, dst[refitted.headWidth:], rotated, fold, sizes)
	})
	if err != nil {
		return nil, err
	}
	var sums []float32
	for i := lo; i < hi; i++ {
		result := results[(i-lo)*resultWidth:][:resultWidth]
		if isShort {
			copy(refitted.head(i), result[:refitted.headWidth])
		}
		if refitted.isValidationFold(i) {
			sums = append(sums, result[refitted.headWidth:]...)
		}
	}
	if sums == nil { // no fold validates
		return nil, nil
	}
	return tallySizes(sizes, sums), nil
}

// scoreSizes writes to dst, for each size, the sums that a head scores on a fold if its embeddings are truncated to that size.
func (s *Search) scoreSizes(ctx context.Context, dst []float32, h Head, f split.Fold, sizes []int) error {
	rows, err := s.Embed(ctx, h, f) // The rows are in the order of images, below.
	images := s.Plan.Split(f)
	for i := 0; i < len(sizes) && err == nil; i++ {
		queries, gallery := evaluate.Queries(images, Truncated(rows, sizes[i]))
		err = scoreRows(ctx, dst[i*sumWidth:], queries, gallery, f.Known)
	}
	return err
}
