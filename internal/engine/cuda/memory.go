//go:build gpu

package cuda

import "github.com/metrixml/metrix/internal/engine/lower"

// space is one of the areas of device memory that a program's commands work on.
type space uint8

const (
	nowhere      space = iota // a null pointer
	onSlab                    // shared by all programs: what a call needs while it runs
	onTape                    // of one tape: what a backward needs
	ofParams                  // Blocks.Weights
	ofGrads                   // gradients with respect to them
	ofSums                    // the exact sums of these over shards, and a flag
	ofMoments                 // the optimizer's state
	ofBuffers                 // running statistics
	ofStatistics              // those of a forward
	ofWeights                 // convolution weights as cuDNN reads them, by type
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
	space space
	buf   *buffer
	at    int64
}

// alignment of everything that is placed, in bytes: what cuDNN's and the kernels' widest accesses want.
const alignment = 256

func aligned(bytes int64) int64 { return (bytes + alignment - 1) / alignment * alignment }
