package pretrained

import (
	"errors"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// The tensors of the embedding layer.
const (
	headWeight = "embedding.weight"
	headBias   = "embedding.bias"
)

// A residual head computes x + Wx + b. An exported file has W + I in place of W, so that other programs need only a linear layer. That
// sum rounds, so the file's description keeps the diagonal of W, and metrix loads the same bits as before.

// FoldIdentity adds the identity to a square matrix with dim rows, and records its former diagonal.
func (e *Export) FoldIdentity(weight []float32, dim int) {
	e.Diagonal = make([]uint32, dim)
	for i := range dim {
		e.Diagonal[i] = math.Float32bits(weight[i*dim+i])
		weight[i*dim+i]++
	}
}

// NoteAddedHead records that the model has no embedding layer, and that the file has the identity as one.
func (e *Export) NoteAddedHead() { e.Converted = []string{headWeight, headBias} }

// unfoldIdentity undoes FoldIdentity. Where another program has changed the diagonal since, the new value counts.
func (e *Export) unfoldIdentity(tensors []checkpoint.Tensor) error {
	dim := len(e.Diagonal)
	at := slices.IndexFunc(tensors, func(t checkpoint.Tensor) bool { return t.Name == headWeight })
	if dim == 0 || at < 0 {
		return nil
	}
	if !slices.Equal(tensors[at].Shape, []int{dim, dim}) {
		return errors.New(headWeight + " does not have the shape that the metadata describe; export the run again")
	}
	weight := tensors[at].Data
	for i, bits := range e.Diagonal {
		if original := math.Float32frombits(bits); weight[i*dim+i] == original+1 {
			weight[i*dim+i] = original
		} else {
			weight[i*dim+i]--
		}
	}
	return nil
}
