//go:build gpu

package cuda

import "github.com/metrixml/metrix/internal/engine/lower"

// space is one of the areas of device memory that a program's commands work on.
type space uint8

const (
	nowhere      space = iota // a null pointer
	onSlab                    // temporaries of a running call; shared by all programs
	onTape                    // what one forward pass saves for its backward pass
	ofParams                  // Blocks.Weights
	ofGrads                   // gradients with respect to the weights
	ofSums                    // exact sums of the gradients over shards, and an overflow flag
	ofMoments                 // the optimizer's state
	ofBuffers                 // running statistics
	ofStatistics              // batch statistics of a forward pass
	ofWeights                 // copies of the convolution weights, as cuDNN reads them
	ofWork                    // the workspace of cuDNN
	spaces
)

// buffer is a piece of a tape or of the slab.
type buffer struct {
	lower.Span
	space space
}

// use notes that command i works on the buffer.
func (b *buffer) use(i int) {
	if b != nil {
		b.Use(i)
	}
}

// place is where a command finds an operand: a buffer, or a fixed offset of a space.
type place struct {
	space  space
	buf    *buffer
	offset int64
}

// Sizes of elements, in bytes.
const (
	floatBytes = 4
	indexBytes = 4 // an int32
	exactBytes = 8 // an element of an exact sum
)

// alignment is the alignment of every buffer in bytes, as the widest accesses of cuDNN and of the kernels require.
const alignment = 256

func aligned(bytes int64) int64 { return (bytes + alignment - 1) / alignment * alignment }
