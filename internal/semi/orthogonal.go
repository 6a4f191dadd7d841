package semi

import (
	"fmt"
	"math"

	"gonum.org/v1/gonum/mat"
)

// worstCondition is the condition number of the Gram matrix from which vectors count as linearly dependent. No retraction
// restores a lost dimension.
const worstCondition = 1e12

// Retract puts the rows x cols matrix w, row-major, back on the Stiefel manifold: afterwards its rows
// are orthonormal, or its columns if it has more rows than columns. With the head's weights
// L^T = w (rows = d, cols = f features) this is L^T L = I. It is the QR retraction with a positive
// diagonal: vector i becomes its normalised component orthogonal to the earlier vectors. So a matrix which is orthonormal
// already stays where it is, and a small step is followed to first order.
//
// It is computed in float64 by Cholesky's factorisation of the Gram matrix. Far from the manifold, as at the start,
// rounding is amplified by the squared condition number of the matrix, and a second factorisation removes that error. With n the
// smaller side and m the larger it costs n^2 m multiply-adds (twice that far from the manifold) and 8 n m bytes. A matrix without
// full rank is an error and stays as it was.
func Retract(w []float32, rows, cols int) error {
	if err := checkMatrix(w, rows, cols); err != nil {
		return err
	}
	vectors := mat.NewDense(rows, cols, nil) // one vector in each row
	for i, v := range w {
		vectors.Set(i/cols, i%cols, float64(v))
	}
	if rows > cols {
		vectors = mat.DenseCopyOf(vectors.T())
	}
	for {
		deviation, err := orthonormalise(vectors)
		if err != nil {
			return err
		}
		if !(deviation >= 0.5) { // the vectors had a condition number below 2, so rounding errors are small
			break
		}
	}
	if rows > cols {
		vectors = mat.DenseCopyOf(vectors.T())
	}
	for i := range w {
		w[i] = float32(vectors.At(i/cols, i%cols))
	}
	return nil
}

// orthonormalise replaces the rows V by L^-1 V, where L L^T is their Gram matrix. It returns how far that matrix was from the identity,
// in the infinity norm.
func orthonormalise(vectors *mat.Dense) (deviation float64, err error) {
	var gram mat.SymDense
	gram.SymOuterK(1, vectors)
	var factors mat.Cholesky
	if !factors.Factorize(&gram) || !(factors.Cond() < worstCondition) {
		return 0, fmt.Errorf("semi: a vector of the matrix depends on the others (or is not finite), " +
			"so it cannot be made orthogonal to them; training has diverged, lower the learning rate")
	}
	var lower mat.TriDense
	factors.LTo(&lower)
	if err := lower.SolveTo(vectors, false, vectors); err != nil {
		return 0, fmt.Errorf("semi: making vectors orthogonal: %w", err)
	}
	for i := range gram.SymmetricDim() {
		gram.SetSym(i, i, gram.At(i, i)-1)
	}
	return mat.Norm(&gram, math.Inf(1)), nil
}
