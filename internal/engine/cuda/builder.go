//go:build gpu

package cuda

import (
	"encoding/binary"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// command describes one piece of work for the GPU as plain data: a kernel launch or a call of cuDNN, with its operands.
// Programs are built from commands without a GPU. Commands run in order on one stream. Exactly one of the fields is set.
type command struct {
	launch *launch
	conv   *convCall
}

// launch describes one launch of a kernel.
type launch struct {
	kernel   string
	geometry kernels.Geometry // the numbers of blocks and threads
	args     []argument
}

// argument is one argument of a kernel: a place in GPU memory, or bytes that are passed by value.
type argument struct {
	place place
	value []byte // nil for a place
}

// Directions of a convolution.
const (
	forward = iota
	backwardData
	backwardWeights
)

// convCall describes one call of cuDNN. The call writes y in the direction forward, x in backwardData, and w in
// backwardWeights.
type convCall struct {
	shape     convShape
	direction int    // forward, backwardData or backwardWeights
	layer     string // the name of the layer
	x, w, y   place  // the input, the weights and the output; in a backward direction, y and the written operand are gradients
}

// convShape has all that the cost and the algorithm of a convolution depend on. n is the number of rows, and c and k
// are the input and output channels as they lie in memory. The other numbers are in pixels.
type convShape struct {
	bf16                bool
	n, c, h, w          int // h and w are the height and the width of the input.
	k, kernel           int // kernel is the side of the filter.
	stride, pad, oh, ow int // oh and ow are the height and the width of the output.
}

// pass is the forward or the backward pass of a program.
type pass struct {
	commands       []command
	in, out        *buffer // the caller's input and output; either may be nil
	mirrored       *buffer // says which images are mirrored, if the input is bytes
	slabBytes      int64   // bytes that the commands need on the slab
	hasAlgorithms  bool    // cuDNN has chosen an algorithm for every convolution
	workspaceBytes int64   // bytes that the most demanding of these algorithms needs
}

// builder turns a graph into the commands of one pass over a fixed number of rows. It allocates no GPU memory. Its buffers only have a size
// and a lower.Span: an offset (At), and the first and the last command that use them. emit extends that range, and finish assigns the
// offsets on the slab. A value is a tensor between two ops of the graph.
type builder struct {
	graph     *graph
	rows      int
	commands  []command     // the commands emitted so far
	slab      []*lower.Span // the buffers on the slab, each with the range of commands that use it
	in, out   *buffer       // see pass
	mirrored  *buffer
	tapeBytes int64 // bytes allocated on the tape so far
}

// nextCommand returns the index of the command that is emitted next.
func (b *builder) nextCommand() int { return len(b.commands) }

// temporary allocates a buffer on the slab, which is in use from the next command on.
func (b *builder) temporary(bytes int64) *buffer {
	t := &buffer{space: onSlab, Span: lower.Span{Bytes: bytes, First: b.nextCommand(), Last: b.nextCommand()}}
	b.slab = append(b.slab, &t.Span)
	return t
}

// saveForBackward allocates a buffer on the tape, or on the slab if no backward pass will follow.
func (b *builder) saveForBackward(bytes int64) *buffer {
	if b.graph.mode == engine.Eval {
		return b.temporary(bytes)
	}
	t := &buffer{space: onTape, Span: lower.Span{Bytes: bytes, At: b.tapeBytes}}
	b.tapeBytes += aligned(bytes)
	return t
}

// allocateValue allocates the buffer of a value: on the tape if the backward pass reads the value, and otherwise as a temporary.
func (b *builder) allocateValue(v *value) *buffer {
	if v.isSaved {
		v.buf = b.saveForBackward(v.bytes(b.rows))
	} else {
		v.buf = b.temporary(v.bytes(b.rows))
	}
	return v.buf
}

// placeOf returns the place of a buffer, or the null pointer for nil.
func placeOf(b *buffer) place {
	if b == nil {
		return place{}
	}
	return place{space: b.space, buf: b}
}

// param returns the place of a parameter. r is its index among the model's parameters, whose offsets count floats.
func param(b *builder, r model.Ref) place {
	return place{space: ofParams, offset: floatBytes * int64(b.graph.layout.model.Params[r].Offset)}
}

// grad returns the place of a parameter's gradient.
func grad(b *builder, r model.Ref) place {
	return place{space: ofGrads, offset: floatBytes * int64(b.graph.layout.model.Params[r].Offset)}
}

// statistic returns the place of a batch norm's mean or variance in s, which is ofBuffers for the running statistics, or
// ofStatistics for those of the batch.
func statistic(b *builder, s space, r model.Ref) place {
	return place{space: s, offset: floatBytes * int64(b.graph.layout.model.Buffers[r].Offset)}
}

// emit appends a command, and marks the buffers of its operands as in use.
func (b *builder) emit(c command, places ...place) {
	for _, p := range places {
		p.buf.use(b.nextCommand()) // It does nothing for a place without a buffer, such as a parameter.
	}
	b.commands = append(b.commands, c)
}

// launch emits the launch of a kernel. An argument is a buffer (nil for a null pointer), a place, or a number or struct
// of exactly the type that the kernel declares.
func (b *builder) launch(kernel string, g kernels.Geometry, args ...any) {
	l := &launch{kernel: kernel, geometry: g}
	var places []place
	for _, a := range args {
		switch a := a.(type) {
		case *buffer:
			l.args = append(l.args, argument{place: placeOf(a)})
		case place:
			l.args = append(l.args, argument{place: a})
		default:
			encoded, err := binary.Append(nil, binary.LittleEndian, a)
			if err != nil {
				panic("cuda: an argument of " + kernel + " has no fixed size")
			}
			l.args = append(l.args, argument{value: encoded})
			continue
		}
		// Only buffers and places get here, since a value uses no memory of the GPU.
		places = append(places, l.args[len(l.args)-1].place)
	}
	b.emit(command{launch: l}, places...)
}

// kernelFor returns the name of the kernel's variant for the element type of v.
func kernelFor(kernel string, v *value) string {
	if v.bf16 {
		return kernel + "_bf16"
	}
	return kernel + "_f32"
}

// columnGeometry returns the launch geometry of a reduction over area pixels of each image, for each channel of v.
// Channels are read in vectors of 16 bytes.
func columnGeometry(area int, v *value, images int) kernels.Geometry {
	return kernels.Columns(area, v.channels, int(16/elementSize(v.bf16)), images)
}

// addGradient adds d to the gradient with respect to v. No command overwrites a gradient, so several values may share
// one buffer for their gradients.
func (b *builder) addGradient(v *value, d *buffer) {
	// The input images need no gradient.
	if v.isImage {
		return
	}
	if other := v.gradient; other != nil {
		sum, n := b.temporary(v.bytes(b.rows)), v.numElements(b.rows)
		b.launch(kernelFor("add", v), kernels.Each(n), sum, d, other, n) // sum = d + other, for n elements
		d = sum
	}
	v.gradient = d
}

// takeGradient returns the gradient with respect to v, which must be complete, and removes it from v.
func (b *builder) takeGradient(v *value) *buffer {
	d := v.gradient
	v.gradient = nil
	return d
}

// finish assigns the buffers their offsets on the slab, and returns the finished pass.
func (b *builder) finish() *pass {
	// The caller writes the inputs before the first command and reads the output after the last, so no other buffer may have their
	// memory at those times. use does nothing for a nil buffer. lower.Plan lets buffers share memory if their ranges of commands do not
	// overlap, and returns the size of the slab.
	b.in.use(0)
	b.mirrored.use(0)
	b.out.use(b.nextCommand())
	return &pass{commands: b.commands, in: b.in, out: b.out, mirrored: b.mirrored, slabBytes: lower.Plan(b.slab, alignment)}
}
