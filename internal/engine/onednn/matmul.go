package onednn

const (
	matmulChannels = 384  // MOST_WRITTEN of the shim: channels whose packed panels stay in the L2 cache
	matmulPixels   = 2048 // pixels of a task: enough to pay for packing the weights
)

// leastMatmulWeights is the number of weights from which a layer has channels for several tasks.
const leastMatmulWeights = 128 * 256

// suitsMatmul says whether the kernels of shim/matmul.h compute a layer. They do if it is a matrix product with channels for several
// tasks. The answer does not depend on the number of rows.
func (l *library) suitsMatmul(g geometry) bool {
	// The flags of a geometry are 0 or 1. bfloat16 suits only if the kernels multiply in it (paired).
	precisionSuits := g.bf16 == g.paired
	layoutSuits := g.plainInput == 0 // The input is not images in the caller's layout.
	channelsSuit := g.in%taskChannels == 0 && g.out%taskChannels == 0 && g.in*g.out >= leastMatmulWeights
	return l.matmul && g.isProduct() && precisionSuits && layoutSuits && channelsSuit
}

// leastMatmulProducts is the work for one row from which suitsMatmulWeights holds. Smaller layers take too little of a step to gain from it.
const leastMatmulProducts = 1 << 24

// suitsMatmulWeights says whether shim/matmul.h computes the weight gradient of a layer whose other directions are oneDNN's: a narrow or
// strided convolution of one pixel. In bfloat16, oneDNN's gradient reaches a third to a half of the processor's peak.
func suitsMatmulWeights(g geometry) bool {
	return g.paired != 0 && g.kernelHeight*g.kernelWidth == 1 && g.pad == 0 && g.bias == 0 &&
		g.in%taskChannels == 0 && g.out%taskChannels == 0 && g.in*g.out*g.outHeight*g.outWidth >= leastMatmulProducts
}

// weightsByMatmul emits the weight gradient of a layer for which suitsMatmulWeights holds. x is the layer's input, and g the gradient
// with respect to its output. The tasks go into a later section, when g is complete.
func (o *convOp) weightsByMatmul(b *builder, x, g *buffer) {
	c, kernel := o.c, b.kernel("matmul_weights")
	ins, outs := matmulWeightRanges(int(c.base.in), int(c.base.out), b.workers)
	b.scratch = max(b.scratch, b.lib.scratchOf("matmul", [8]int64{}))
	const noWinograd = 0
	tasks := len(ins) * len(outs)
	b.weightGradient(b.now()+1, tasks, x, g, func(section int) { c.weightsByBlocks(b, section, kernel, noWinograd, ins, outs, x, g) })
}

// matmulDataRanges cuts a forward pass or an input gradient into large tasks, of which all workers get equally many if the rows allow it.
// A task is a range of rows and a range of channels. area is the number of pixels of a row, and written the number of channels of the
// result. The channels are cut into at least parts ranges, if there are enough channels.
func matmulDataRanges(rows, area, written, workers, parts int) (rowRanges, channels []span) {
	channels = channelSpans(written, evenChannels(written, parts))
	manyWorkers := workers > pieces                               // pieces is the least number of pieces that the engine cuts rows into.
	tooFewTasks := rows*area*len(channels) < workers*matmulPixels // Not every worker would get a task of matmulPixels pixels.
	if manyWorkers && tooFewTasks {                               // Narrower tasks keep more pixels for each packed weight.
		channels = channelSpans(written, min(matmulChannels/2, written/parts))
	}
	// A range has about matmulPixels pixels. Ranges are added until the tasks divide evenly among the workers.
	ranges := (rows*area + matmulPixels - 1) / matmulPixels
	for ranges < rows && ranges*len(channels)%workers != 0 {
		ranges++
	}
	rowRanges = spans(rows, (rows+ranges-1)/ranges)
	// lastRound is the number of ranges of rows whose tasks give each worker its last one.
	lastRound := (workers + len(channels) - 1) / len(channels)
	if workers > 1 {
		rowRanges = halveLast(rowRanges, lastRound, area, matmulPixels/4)
	}
	if manyWorkers { // Each worker has few tasks, so the last ones matter more.
		rowRanges = halveLast(rowRanges, lastRound, area, matmulPixels/16)
	}
	return rowRanges, channels
}

// evenChannels returns the number of channels of a task. It prefers a width of at least half of matmulChannels that gives each of the
// parts of a row equally many tasks.
func evenChannels(written, parts int) int {
	for width := matmulChannels; parts > 1 && width >= matmulChannels/2; width -= taskChannels {
		if written%(width*parts) == 0 {
			return width
		}
	}
	return min(matmulChannels, written/parts)
}

// halveLast halves each of the last n ranges of rows, so that workers of unequal speed end at about the same time. It leaves a range
// whole if a half would have fewer than least pixels.
func halveLast(ranges []span, n, area, least int) (cut []span) {
	for i, s := range ranges {
		half := (s.hi - s.lo) / 2
		if i < len(ranges)-n || half*area < least {
			cut = append(cut, s)
			continue
		}
		cut = append(cut, span{s.lo, s.hi - half}, span{s.hi - half, s.hi})
	}
	return cut
}

// matmulWeightRanges cuts a weight gradient into large blocks, for more than half of the workers if the channels allow it.
// The other workers begin with the input gradient, which is as much work.
// Each range of outputs packs the inputs again, so these ranges are the longer ones.
func matmulWeightRanges(in, out, workers int) (ins, outs []span) {
	// side is the most output channels of a block. It shrinks until there are enough blocks, or it can shrink no further.
	for side := 2 * matmulChannels; ; side -= taskChannels {
		ins = channelSpans(in, min(side, matmulChannels))
		outs = channelSpans(out, side)
		if len(ins)*len(outs) > workers/2 || side == taskChannels {
			return ins, outs
		}
	}
}
