//go:build !amd64

package gradscale

func (s Scale) apply(x, squares []float32) { s.applyPlain(x, squares) }

func (s Scale) undo(x, squares []float32, clip float32) { s.undoPlain(x, squares, clip) }
