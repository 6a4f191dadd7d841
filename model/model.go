package model

import "fmt"

// Stage is one of the two parts of a network between which features can be mixed.
type Stage int

const (
	// Backbone maps images to features.
	Backbone Stage = iota
	// Head maps features to unit embeddings.
	Head
)

// String returns "trunk" or "head".
func (s Stage) String() string {
	switch s {
	case Backbone:
		return "trunk"
	case Head:
		return "head"
	}
	return fmt.Sprintf("stage %d", int(s))
}

// Shape is the shape of one row between layers: channels, height, width. A vector of C values has
// height and width 1.
type Shape struct{ C, H, W int }

// Size is the number of floats of one row.
func (s Shape) Size() int { return s.C * s.H * s.W }

// String writes the shape as "64x7x7".
func (s Shape) String() string { return fmt.Sprintf("%dx%dx%d", s.C, s.H, s.W) }

// Param is one named view of a flat block: floats [Offset, Offset+Size).
type Param struct {
	Name         string
	Shape        []int
	Offset, Size int
	Stage        Stage
	// Decay says whether weight decay applies: not to biases, nor to the scale and shift of norms.
	Decay bool
	// Start says how Network.Init initialises the parameter.
	Start Start
	// Frozen says that training does not change the parameter, and that its gradient is not needed. See Network.Freeze.
	Frozen bool
}

// Ref is the index of a parameter in Network.Params, or of a statistic in Network.Buffers.
type Ref int

// None is the Ref of a parameter that a layer does not have.
const None Ref = -1

// Network is a network ready to be opened by an engine. It is read-only once assembled and may be
// shared by goroutines.
type Network struct {
	Name     string
	Input    Shape // shape of one image
	Features Shape // shape of one row at the cut between backbone and head
	Dim      int   // length of an embedding
	// Params and Buffers list the views of the two flat blocks in canonical order. Buffers are the
	// running means and variances of batch norms.
	Params, Buffers []Param
	Backbone, Head  []Layer
	// Drops are the probabilities with which rows skip residual branches, see engine.Forward.
	Drops []float64
	// External says that the network has an External layer.
	External bool
	// Tokens says that the network is a vision transformer, which not every engine computes.
	Tokens bool
	// Orthonormal says that the embedding layer starts with orthonormal weights, so that the embeddings keep the similarities of
	// the backbone's features. It is set for all vision transformers, and for every network with layer norm that Build makes.
	Orthonormal bool
	// First is the number of the first parameter for drawing initial values. It is 0 unless the network is a part of another.
	First int
	// BatchedKernels lets an engine use faster kernels for layers with large weights, and flush a
	// transformer's denormal numbers to zero. Results round differently.
	BatchedKernels bool
}

// NumParams is the length of the flat block of parameters.
func (n *Network) NumParams() int { return blockLen(n.Params) }

// NumBuffers is the length of the flat block of running statistics; 0 without batch norm.
func (n *Network) NumBuffers() int { return blockLen(n.Buffers) }

func blockLen(views []Param) int {
	if len(views) == 0 {
		return 0
	}
	last := views[len(views)-1]
	return last.Offset + last.Size
}

// Layers returns the layers of a stage.
func (n *Network) Layers(s Stage) []Layer {
	if s == Head {
		return n.Head
	}
	return n.Backbone
}

// StageInput is the shape of one row that enters a stage.
func (n *Network) StageInput(s Stage) Shape {
	if s == Head {
		return n.Features
	}
	return n.Input
}

// StageOutput is the shape of one row that leaves a stage.
func (n *Network) StageOutput(s Stage) Shape {
	if s == Head {
		return Shape{C: n.Dim, H: 1, W: 1}
	}
	return n.Features
}

// StageRange returns the range [lo, hi) of the flat parameter block that belongs to a stage. The
// ranges of the two stages are adjacent; a stage without parameters has lo == hi.
func (n *Network) StageRange(s Stage) (lo, hi int) {
	backboneEnd := 0
	for _, p := range n.Params {
		if p.Stage == Backbone {
			backboneEnd = p.Offset + p.Size
		}
	}
	if s == Backbone {
		return 0, backboneEnd
	}
	return backboneEnd, n.NumParams()
}

// Slice returns the view p of a flat block.
func (p Param) Slice(block []float32) []float32 {
	return block[p.Offset : p.Offset+p.Size : p.Offset+p.Size]
}
