package onednn

// This file divides the forward pass of a convolution for one row, which is one image, into parts for several threads (parts.go). A
// partition says along which axis a row is cut, and a portion is one part's share of the row. The steps of a section run without a
// barrier between them, so they must all cut a row in the same way. A new section costs a barrier, at which all threads wait.

// convPart computes a part of a convolution for one row: some output channels, or with channels last some pixels. Parts let several
// workers share a row in a call with few rows. It takes the same addresses as the whole convolution: those of the row's input x and
// output y, of the packed weights, and of the bias, which is 0 if there is none.
type convPart func(w *worker, x, weights, bias, y uintptr)

// emptyPart keeps the place of a part without outputs, since workers find their part by its index.
func emptyPart(*worker, uintptr, uintptr, uintptr, uintptr) {}

// division prepares o.parts, and says how they divide a row. It returns the zero division, which leaves rows whole, if the convolution
// cannot be divided, or if it is too small to be worth it and the current section is not already divided in the same way.
// A convOp is a convolution or a linear layer in the graph, from the value o.x to o.y. o.c has its shape, its primitives and its
// weights. b.parts is the number of parts of a row.
func (o *convOp) division(b *builder) division {
	// g is the convolution's shape and options. Its flags are integers, and 0 is false. cut follows the outermost axis of the output's
	// layout, so that each part is contiguous.
	g, cut := o.c.base, partitionOf(o.y)
	d := division{
		partition: cut,
		// With channels last, a part reads only its own pixels of the input, so it needs no barrier before it.
		needsNoBarrier: g.channelsLast != 0,
		// Each weight takes one multiplication for each pixel.
		worthASection: o.c.weightCount*pixels(o.y) >= leastProducts,
	}
	if !cut.divides() {
		return division{}
	}
	if !d.worthASection && b.section().partition != cut {
		return division{}
	}
	switch {
	case g.pointwise != 0:
		o.parts = o.pointwiseParts(b, cut)
	// oneDNN computes the parts of the blocked layout, and with channels last those of a plain matrix product.
	case g.channelsLast == 0 || g.isProduct():
		o.parts = o.libraryParts(b, cut)
	}
	if o.parts == nil {
		return division{}
	}
	return d
}

// pointwiseParts divides a convolution by our own pointwise kernel into ranges of output channels. The ranges do not affect the bits.
func (o *convOp) pointwiseParts(b *builder, cut partition) (parts []convPart) {
	g, kernel := o.c.base, b.kernel("pointwise_part")
	for i := range b.parts {
		lo, hi := cut.bounds(i, b.parts) // These are the output channels of part i.
		// The kernel would copy the whole input even for no channels.
		if lo == hi {
			parts = append(parts, emptyPart)
			continue
		}
		// The kernel (shim/pointwise.h) takes addresses and integers. g.in and g.out count channels, and g.relu fuses a ReLU.
		parts = append(parts, func(w *worker, x, weights, bias, y uintptr) {
			w.run(kernel, [10]uintptr{x, weights, bias, y, w.scratch.Address}, [8]int64{g.in, g.out, pixels(o.y), g.relu, lo, hi})
		})
	}
	return parts
}

// libraryParts divides a convolution into smaller oneDNN convolutions, each of some output channels or some pixels. It returns nil
// unless they give the same bits as the whole convolution.
func (o *convOp) libraryParts(b *builder, cut partition) (parts []convPart) {
	c := o.c
	weightBytes := c.lib.convWeights(c.firstPrimitive[forward]) // firstPrimitive computes one whole row, and fixes the weights' layout.
	for _, p := range b.portions(o.y, cut) {
		if p.values == 0 {
			parts = append(parts, emptyPart)
			continue
		}
		primitive := c.partPrimitive(p)
		if primitive == 0 {
			return nil
		}
		// These are the byte offsets of the part's first pixel in the input, and of its first output channel in the packed weights.
		// b.size is the bytes of an activation, and p.offset is the byte offset in the output.
		inputOffset, weightOffset := uintptr(p.pixel*c.base.in*b.bytesPerNumber), uintptr(weightBytes/c.base.out*p.channel)
		parts = append(parts, func(w *worker, x, weights, bias, y uintptr) {
			if bias != 0 {
				bias += uintptr(4 * p.channel) // The bias has a float32 for each channel.
			}
			w.runPrimitive(c, primitive, x+inputOffset, weights+weightOffset, bias, y+p.offset)
		})
	}
	allParts := func(w *worker, x, weights, bias, y uintptr) {
		for _, part := range parts {
			part(w, x, weights, bias, y)
		}
	}
	// This runs all parts on one row, and compares the result with that of the whole convolution.
	const rows = 1
	if !c.hasBitsOfSingleRows(allParts, rows, b.parts) {
		return nil
	}
	return parts
}

// partPrimitive returns the primitive for a portion of the output, or 0 if that primitive could not use the whole convolution's packed
// weights. c.parts remembers the answer for each shape, and owns the primitives.
func (c *convolution) partPrimitive(p portion) uintptr {
	g, whole := c.base, c.firstPrimitive[forward] // g is a copy, which becomes the part's shape.
	var like uintptr                              // the primitive whose layout of the weights is required, or 0
	g.rows = 1
	// With channels last, the part is a column of pixels with all the weights. Otherwise it is a range of the output channels.
	if g.channelsLast != 0 {
		g.height, g.outHeight = p.area, p.area // area counts the portion's pixels.
		g.width, g.outWidth = 1, 1
		like = whole
	} else {
		g.wholeOut = g.out
		g.out = p.blocks * int64(c.lib.block) // The portion has whole blocks of channels.
	}
	primitive, known := c.parts[g]
	if known {
		return primitive
	}
	primitive = c.lib.newConv(&g, like)
	// The part needs the same kernel as the whole, and as many bytes of packed weights for each output channel.
	sharesWeights := c.lib.sameKernel(primitive, whole) && c.lib.convWeights(primitive)*c.base.out == c.lib.convWeights(whole)*g.out
	if sharesWeights {
		c.scratch[forward] = max(c.scratch[forward], c.lib.convScratch(primitive))
	} else {
		c.lib.freeConv(primitive)
		primitive = 0
	}
	if c.parts == nil {
		c.parts = map[geometry]uintptr{}
	}
	c.parts[g] = primitive
	return primitive
}

// forwardInParts emits the convolution in a divided section. The method division must have prepared o.parts.
func (o *convOp) forwardInParts(b *builder) {
	c, x, y := o.c, b.read(o.x), o.output(b)
	b.scratch = max(b.scratch, c.scratch[forward]) // These are the bytes of scratch memory that a thread needs.
	// The step runs later. w.part is the part that the thread is computing, and r.at is the address of the span's row in a buffer.
	b.step(func(r *execution, w *worker, s span) {
		o.parts[w.part](w, r.at(w, x, s), c.packed[forward].Address, c.bias(r.net), r.at(w, y, s))
	})
}
