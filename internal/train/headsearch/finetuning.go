package headsearch

import (
	"context"
	"slices"
)

const (
	// the shrinkage that is used where no validation chooses one
	fixedShrinkage = 0.5
	// the size of a sample of the training images
	sampleImages = 4096
	// images that a sample takes of each of its classes, if the class has as many
	leastPerClass = 4
)

// WhiteningSample chooses the images for Whiten, given the images of each class. It takes at most 4096, evenly spaced among the
// classes and within them.
func WhiteningSample(byClass [][]int) (images []int) {
	classes := spaced(byClass, sampleImages/leastPerClass)
	for _, members := range classes {
		images = append(images, spaced(members, sampleImages/len(classes))...)
	}
	slices.Sort(images)
	return images
}

// spaced returns at most n evenly spaced elements.
func spaced[T any](all []T, n int) []T {
	some := make([]T, min(n, len(all)))
	for i := range some {
		some[i] = all[i*len(all)/len(some)]
	}
	return some
}

// Whiten returns the within-class whitening with which fine-tuning begins and ends. The embeddings x are normalised, so the mean of the
// features is known only up to its length. The head therefore projects out the mean's direction instead of subtracting it.
func Whiten(ctx context.Context, x []float32, labels []int32, dim int) (Head, error) {
	spread, err := newScatter(ctx, x, labels, dim)
	if err != nil {
		return nil, err
	}
	h := spread.whitening(fixedShrinkage)
	matrix, bias := h[:dim*dim], h[dim*dim:] // A Head maps x to matrix x + bias. Both are views of h.
	mean := slices.Clone(bias)               // the whitened mean, with the opposite sign
	clear(bias)
	squaredLength := dot(mean, mean)
	if squaredLength == 0 {
		return h, nil
	}
	// Each column of the matrix loses its component along the whitened mean.
	columns := transpose(matrix, dim)
	for j := range dim {
		along := dot(mean, columns[j*dim:]) / squaredLength // dot reads only as many values as mean has.
		for i, m := range mean {
			matrix[i*dim+j] -= float32(along * float64(m))
		}
	}
	return h, nil
}
