//go:build gpu

package cuda

import (
	"encoding/binary"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// command is one piece of work for the card, by value: which kernel or library call, on which places.
// Programs are made of them without a card; commands run in order on one stream.
type command struct {
	launch *launch
	conv   *convolve
}

// launch is one kernel.
type launch struct {
	kernel   string
	geometry kernels.Geometry
	args     []argument
}

// argument of a kernel: a place, or bytes passed by value.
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

// convolve is one call of cuDNN. The place that it writes is y forward, x for backwardData, w for
// backwardWeights.
type convolve struct {
	shape     convShape
	direction int
	layer     string
	x, w, y   place
}

// convShape is what a convolution costs and how it is computed depends on. Its fields are in pixels,
// channels in memory, and rows.
type convShape struct {
	bf16                bool
	n, c, h, w          int
	k, kernel           int
	stride, pad, oh, ow int
}

// half is one direction of a program.
type half struct {
	commands  []command
	in, out   *buffer // what the caller gives and gets; either may be nil
	mirrored  *buffer // which images are, if in is bytes
	slab      int64   // bytes of the slab
	prepared  bool    // every convolution has its algorithm
	workspace int64   // bytes that the most demanding of these algorithms needs
}

// builder turns a graph into commands for n rows.
type builder struct {
	g        *graph
	n        int
	commands []command
	slab     []*lower.Span
	in, out  *buffer
	mirrored *buffer
	tape     int64 // bytes of the tape so far
}

// now is the number of the command that is emitted next.
func (b *builder) now() int { return len(b.commands) }

// temporary is memory of the slab, in use from now on.
func (b *builder) temporary(bytes int64) *buffer {
	t := &buffer{space: onSlab, Span: lower.Span{Bytes: bytes, First: b.now(), Last: b.now()}}
	b.slab = append(b.slab, &t.Span)
	return t
}

// keep is memory of the tape, or of the slab where there will be no backward.
func (b *builder) keep(bytes int64) *buffer {
	if b.g.mode == engine.Eval {
		return b.temporary(bytes)
	}
	t := &buffer{space: onTape, Span: lower.Span{Bytes: bytes, At: b.tape}}
	b.tape += aligned(bytes)
	return t
}

// write makes the memory of a value.
func (b *builder) write(v *value) *buffer {
	if v.keep {
		v.buf = b.keep(v.bytes(b.n))
	} else {
		v.buf = b.temporary(v.bytes(b.n))
	}
	return v.buf
}

func at(b *buffer) place {
	if b == nil {
		return place{}
	}
	return place{space: b.space, buf: b}
}

func param(b *builder, r model.Ref) place {
	return place{space: ofParams, at: 4 * int64(b.g.layout.model.Params[r].Offset)}
}

func grad(b *builder, r model.Ref) place {
	return place{space: ofGrads, at: 4 * int64(b.g.layout.model.Params[r].Offset)}
}

func statistic(b *builder, s space, r model.Ref) place {
	return place{space: s, at: 4 * int64(b.g.layout.model.Buffers[r].Offset)}
}

// emit appends a command that works on places.
func (b *builder) emit(c command, places ...place) {
	for _, p := range places {
		p.buf.use(b.now())
	}
	b.commands = append(b.commands, c)
}

// call emits a kernel. Arguments are buffers (nil for a null pointer), places, or numbers and structs
// of the very types of the kernel.
func (b *builder) call(kernel string, g kernels.Geometry, args ...any) {
	l := &launch{kernel: kernel, geometry: g}
	var places []place
	for _, a := range args {
		switch a := a.(type) {
		case *buffer:
			l.args = append(l.args, argument{place: at(a)})
		case place:
			l.args = append(l.args, argument{place: a})
		default:
			text, err := binary.Append(nil, binary.LittleEndian, a)
			if err != nil {
				panic("cuda: an argument of " + kernel + " has no fixed size")
			}
			l.args = append(l.args, argument{value: text})
			continue
		}
		places = append(places, l.args[len(l.args)-1].place)
	}
	b.emit(command{launch: l}, places...)
}

// typed is the name of a kernel for the type of v.
func typed(kernel string, v *value) string {
	if v.bf16 {
		return kernel + "_bf16"
	}
	return kernel + "_f32"
}

// columns is the geometry of a reduction over area pixels of each image.
func columns(area int, v *value, images int) kernels.Geometry {
	return kernels.Columns(area, v.channels, int(16/elementSize(v.bf16)), images)
}

// give adds d to the gradient with respect to v. No command writes over a gradient, so several values may have the
// same.
func (b *builder) give(v *value, d *buffer) {
	if v.image {
		return
	}
	if other := v.gradient; other != nil {
		sum, n := b.temporary(v.bytes(b.n)), v.size(b.n)
		b.call(typed("add", v), kernels.Each(n), sum, d, other, n)
		d = sum
	}
	v.gradient = d
}

// take returns the gradient with respect to v, which is complete.
func (b *builder) take(v *value) *buffer {
	d := v.gradient
	v.gradient = nil
	return d
}

// finish places the buffers.
func (b *builder) finish() *half {
	b.in.use(0)
	b.mirrored.use(0)
	b.out.use(b.now())
	return &half{commands: b.commands, in: b.in, out: b.out, mirrored: b.mirrored, slab: lower.Plan(b.slab, alignment)}
}
