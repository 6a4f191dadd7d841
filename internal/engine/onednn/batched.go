package onednn

import (
	"unsafe"

	"github.com/metrixml/metrix/model"
)

// batchedOp is a convolution or a linear layer computed by the kernels of shim/batched.h or shim/matmul.h. It takes a section of its
// own, whose tasks are ranges of channels and of rows. Results do not depend on these ranges, so they may follow the number of workers.
//
// A 3 x 3 convolution may use Winograd's method. A tile is then 4 x 4 output pixels, and its points are the 6 x 6 values that the
// transform makes of each channel. The tasks multiply points, and a last transform turns the sums back into pixels.
//
// b.step emits a closure that runs for each span of rows, and b.task one that runs once, both in the current section. r.at gives the
// address of a span's rows in a buffer, where span{} is the buffer's start. A tap is one pixel of the convolution's window.
type batchedOp struct {
	c    *convolution // the layer; c.base is its geometry, whose flags are 0 or 1, and c.w and c.b are its weights and bias
	x, y *value       // the input and the output
}

const (
	taskChannels  = 64  // channels that a task writes
	slabChannels  = 128 // SLAB of the shim: input channels of a task of the weight gradient
	taskPixels    = 512 // pixels of a task, so that their slab of channels stays in the L2 cache
	taskTiles     = 128 // Winograd tiles of a task, for the same reason
	pointsPerTile = 36  // points of a Winograd tile, 6 x 6
)

// Transforms of the kernel batched_transform.
const (
	inputToPoints = iota
	gradientToPoints
	pointsToOutput
)

// suitsBatched says whether the kernels of shim/batched.h are faster for a convolution. They are if it has channels for several tasks,
// and its weights are at least eight times as large as the activations of a row. The answer does not depend on the number of rows.
func suitsBatched(g geometry) bool {
	taps := g.kernelHeight * g.kernelWidth
	// The kernels take bfloat16 only if it is paired, no plain images, windows of at most 9 taps, and channels that fill whole tasks.
	if g.bf16 != g.paired || g.plainInput != 0 || taps > 9 || g.in%taskChannels != 0 || g.out%taskChannels != 0 {
		return false
	}
	activations := g.in*g.height*g.width + g.out*g.outHeight*g.outWidth
	return g.in*g.out >= 128*256 && g.in*g.out*taps >= 8*activations
}

// tiles returns the number of Winograd tiles of a row, or 0 if Winograd's method saves less than a quarter of the multiplications.
func (o *batchedOp) tiles() int64 {
	g := o.c.base
	if g.kernelHeight != 3 || g.kernelWidth != 3 || g.stride != 1 || g.pad != 1 {
		return 0
	}
	down, across := (g.height+3)/4, (g.width+3)/4
	tiles := down * across
	// These are the multiplications for each pair of channels. The direct method leaves out those by the padding.
	winograd, direct := pointsPerTile*tiles, (3*g.height-2)*(3*g.width-2)
	if 4*winograd > 3*direct {
		return 0
	}
	return tiles
}

// refreshBatched folds a batch norm into a copy of the weights, if the parameters have changed. Without one, weights are read in place.
func (c *convolution) refreshBatched(w *worker, net *network) {
	if c.fold == nil || c.isCurrent(net, forward) {
		return
	}
	c.refold(w, net) // This writes the folded weights to c.scaled.
	// isCurrent holds from now on, until the version of the parameters changes.
	c.fresh[forward], c.version[forward] = true, *net.mem.Version
}

// batchedWeights is the address of the weights that the tasks read, with the folded layer applied if there is one.
func (c *convolution) batchedWeights(net *network) uintptr {
	if c.fold != nil {
		return floats(c.scaled)
	}
	return floats(net.param(c.w))
}

// forward emits the input's transform, if any, in the current section, and the tasks that compute the output in a new one.
func (o *batchedOp) forward(b *builder) {
	x := o.toPoints(b, inputToPoints, o.x, b.read(o.x))
	o.beginTasks(b, x)
	o.emitConvolution(b, forward, x, o.y, func() *buffer { return b.write(o.y) })
}

// backward first emits the steps that prepare what the tasks read. The tasks of the weight gradient and of the input gradient
// follow. The former are left out if the layer is not trained, and the latter if its input is frozen.
func (o *batchedOp) backward(b *builder) {
	c, dy := o.c, b.takeGradient(o.y)
	// dyForData and dyForWeights are the output's gradient dy as the tasks of the input gradient and of the weight gradient read it.
	// x is the layer's input for the weight gradient. Each stays nil if no task reads it.
	var dyForData, x, dyForWeights *buffer
	var rowBiasGrads []float32
	if !o.x.frozen {
		// The input gradient is a convolution whose input is dy, so dy takes the transform of an input.
		dyForData = o.toPoints(b, inputToPoints, o.y, dy)
	}
	trains := b.g.net.model.Trains(c.w, c.b)
	if trains {
		x = o.toPoints(b, inputToPoints, o.x, o.input(b))
		dyForWeights = o.toPoints(b, gradientToPoints, o.y, dy)
		rowBiasGrads = o.biasOfRows(b, dy)
	}
	o.beginTasks(b, dy, dyForData, x, dyForWeights)
	if trains {
		o.weightTasks(b, x, dyForWeights)
		o.sumBias(b, rowBiasGrads)
	}
	if o.x.frozen {
		b.newSectionInPieces() // This ends the section of the tasks, as emitConvolution does otherwise.
		return
	}
	b.giveGradient(o.x, o.emitConvolution(b, backwardData, dyForData, o.x, func() *buffer { return b.temporary(b.rowBytes(o.x)) }))
}

// input returns x for the weight gradient. If the op that produced x would recompute it only in its own backward pass, as GELU does,
// input recomputes it now.
func (o *batchedOp) input(b *builder) *buffer {
	producer, recomputesLate := o.x.recomputer.(*kernelOp)
	if o.x.keep || !recomputesLate {
		return b.forwardValue(o.x)
	}
	x := b.temporary(b.rowBytes(o.x))
	producer.recompute(b, x)
	return x
}

// beginTasks begins the section of the tasks, and keeps the buffers that they read alive in it.
func (o *batchedOp) beginTasks(b *builder, reads ...*buffer) {
	b.inPieces() // The section that ends may have only transforms, so its rows are split for the workers here.
	b.newSection()
	for _, x := range reads {
		if x != nil {
			x.Use(b.now())
		}
	}
	// Every worker gets at least the scratch memory that the kernels need for this many output channels.
	b.scratch = max(b.scratch, b.lib.scratchOf(o.kernel(), [8]int64{o.c.base.out}))
}

// kernel returns the name of the forward kernel. The names of the kernels for the weight gradient and the scratch size begin with it.
func (o *batchedOp) kernel() string {
	if o.c.matmul {
		return "matmul"
	}
	return "batched"
}

// emitConvolution emits the tasks that compute the value target (direction forward) or its gradient (backwardData), and ends their
// section. source is their input, from toPoints. It calls allocateResult for the output buffer, and returns that buffer. With Winograd's
// method the output is written one section later, so it is allocated only then.
func (o *batchedOp) emitConvolution(b *builder, direction int, source *buffer, target *value, allocateResult func() *buffer) *buffer {
	if o.tiles() == 0 {
		y := allocateResult()
		o.dataTasks(b, direction, source, y, target)
		b.newSectionInPieces()
		return y
	}
	sums := b.temporary(o.pointBytes(target))
	o.dataTasks(b, direction, source, sums, target)
	b.newSectionInPieces()
	sums.Use(b.now()) // The sums must stay alive in the new section, whose transform reads them.
	y := allocateResult()
	o.transform(b, pointsToOutput, target, y, sums, direction == forward)
	return y
}

// pointBytes is the size of the points of one row of a value. Points are always float32.
func (o *batchedOp) pointBytes(v *value) int64 {
	return pointsPerTile * o.tiles() * int64(v.shape.C) * 4
}

// toPoints returns the buffer that the tasks read for a value or its gradient: x itself, or its Winograd transform.
func (o *batchedOp) toPoints(b *builder, whichTransform int64, v *value, x *buffer) *buffer {
	if o.tiles() == 0 {
		return x
	}
	transformed := b.temporary(o.pointBytes(v))
	o.transform(b, whichTransform, v, x, transformed, false)
	return transformed
}

// transform emits a Winograd transform between activations x and their points. whichTransform is one of the constants
// above, and v gives the shape.
func (o *batchedOp) transform(b *builder, whichTransform int64, v *value, x, transformed *buffer, withBiasAndReLU bool) {
	c, kernel := o.c, b.kernel("batched_transform")
	b.step(func(r *execution, w *worker, s span) {
		addresses := [10]uintptr{r.at(w, x, s), r.at(w, transformed, s)}
		numbers := [8]int64{s.rows(), int64(v.shape.C), int64(v.shape.H), int64(v.shape.W), whichTransform}
		if withBiasAndReLU {
			addresses[2], numbers[5] = c.bias(r.net), c.base.relu
		}
		w.run(kernel, addresses, numbers)
	})
}

// dataTasks emits the tasks that write the channels of the value v (direction forward), or of its gradient (backwardData).
// With Winograd's method, the buffers from and to hold points.
func (o *batchedOp) dataTasks(b *builder, direction int, from, to *buffer, v *value) {
	c, kernel := o.c, b.kernel(o.kernel())
	winograd := int64(asInt(o.tiles() > 0))
	rowRanges, channelRanges := o.dataRanges(b, v.shape.C)
	for _, rows := range rowRanges {
		for _, channels := range channelRanges {
			// Paired kernels need scratch memory for the sums of a task. The factor paired is 0 or 1.
			channelCount := int64(channels.hi - channels.lo)
			sumCount := c.base.paired * rows.rows() * channelCount * pixels(v)
			b.scratch = max(b.scratch, b.lib.scratchOf(o.kernel(), [8]int64{c.base.out, sumCount}))
			b.task(func(r *execution, w *worker) {
				// The third address is that of the bias, which only the forward pass has.
				addresses := [10]uintptr{r.at(w, from, rows), c.batchedWeights(r.net), 0, r.at(w, to, rows), w.scratch.Address, c.geometryAddress()}
				if direction == forward {
					addresses[2] = c.bias(r.net)
				}
				w.run(kernel, addresses, [8]int64{rows.rows(), int64(direction), winograd, int64(channels.lo), int64(channels.hi)})
			})
		}
	}
}

// dataRanges cuts the rows into as few ranges as fit the cache and keep all workers busy, because each range reads the weights again.
// written is the number of channels of the result. There is a task for each pair of a range of rows and a range of channels.
func (o *batchedOp) dataRanges(b *builder, written int) (rows, channels []span) {
	workers := b.workers
	if o.c.matmul {
		return matmulDataRanges(b.n, int(pixels(o.y)), written, workers, b.parts) // b.parts is the number of parts that a row may have.
	}
	rowsInCache := taskPixels / pixels(o.y)
	if o.tiles() > 0 {
		rowsInCache = taskTiles / o.tiles()
	}
	channels = channelSpans(written, taskChannels)
	// With this many ranges of rows, every worker has a task. Both divisions round up.
	rowRangeCount := (workers + len(channels) - 1) / len(channels)
	rowsPerRange := (b.n + rowRangeCount - 1) / rowRangeCount
	return spans(b.n, min(int(rowsInCache), rowsPerRange)), channels
}

// channelSpans cuts channels into nearly equal ranges of at most limit. All are multiples of taskChannels.
func channelSpans(channels, limit int) []span {
	list := spans(channels/taskChannels, limit/taskChannels)
	for i, s := range list {
		list[i] = span{s.lo * taskChannels, s.hi * taskChannels}
	}
	return list
}

// weightTasks emits the tasks of the weight gradient. Each sums over all rows. x is the input and dy the output's gradient,
// both from toPoints.
func (o *batchedOp) weightTasks(b *builder, x, dy *buffer) {
	c, kernel := o.c, b.kernel(o.kernel()+"_weights")
	winograd := int64(asInt(o.tiles() > 0))
	ins, outs := o.weightRanges(b)
	busyWorkers := 2 * len(ins) * len(outs) // The input gradient has work for as many workers again.
	// The builder chooses the section. With many workers, it postpones the tasks until those of further layers join them.
	b.weightGradient(b.now(), busyWorkers, x, dy, func(section int) {
		c.weightsByBlocks(b, section, kernel, winograd, ins, outs, x, dy)
	})
}

// weightsByBlocks emits a task for each block of input and output channels into a section. The tasks add to the caller's gradient.
func (c *convolution) weightsByBlocks(b *builder, section int, kernel uintptr, winograd int64, ins, outs []span, x, dy *buffer) {
	for _, in := range ins {
		for _, out := range outs {
			b.later(section, func(r *execution, w *worker) {
				// The 0 stands for no bias. r.n is the number of rows. in.hi comes last, since only the kernel matmul_weights reads it.
				addresses := [10]uintptr{r.at(w, x, span{}), floats(r.net.grad(c.w)), 0, r.at(w, dy, span{}),
					w.scratch.Address, c.geometryAddress()}
				w.run(kernel, addresses, [8]int64{int64(r.n), int64(in.lo), winograd, int64(out.lo), int64(out.hi), int64(in.hi)})
			})
		}
	}
	// The gradients of the weights and the bias are reported as complete after the next section.
	b.futureAfters[section+1] = append(b.futureAfters[section+1], func(r *execution) { r.report(c.w, c.b) })
}

// weightRanges returns the ranges of input and output channels into which the weight gradient is cut. Each pair is a task.
func (o *batchedOp) weightRanges(b *builder) (ins, outs []span) {
	in, out := int(o.c.base.in), int(o.c.base.out)
	if o.c.matmul {
		return matmulWeightRanges(in, out, len(b.g.net.workers))
	}
	for lo := 0; lo < in; lo += slabChannels {
		ins = append(ins, span{lo, min(lo+slabChannels, in)})
	}
	return ins, channelSpans(out, taskChannels)
}

// biasOfRows emits the bias gradient of each row, while the row's gradient dy is in the cache. It returns the slice that receives
// these gradients, or nil if the layer has no bias.
func (o *batchedOp) biasOfRows(b *builder, dy *buffer) []float32 {
	if o.c.b == model.None {
		return nil
	}
	channels, kernel := int(o.c.base.out), b.kernel("batched_bias")
	rowBiasGrads := make([]float32, b.n*channels)
	b.step(func(r *execution, w *worker, s span) {
		clear(rowBiasGrads[s.lo*channels : s.hi*channels])
		for row := s.lo; row < s.hi; row++ {
			addresses := [10]uintptr{r.at(w, dy, span{row, row + 1}), floats(rowBiasGrads[row*channels:]), w.scratch.Address}
			w.run(kernel, addresses, [8]int64{1, int64(channels), pixels(o.y)}) // The numbers are rows, channels and pixels.
		}
	})
	return rowBiasGrads
}

// sumBias emits the task that adds up what biasOfRows has returned, in the order of the rows.
func (o *batchedOp) sumBias(b *builder, rowBiasGrads []float32) {
	c, kernel := o.c, b.lib.find("batched_bias", 0) // The 0 selects single precision, in which rowBiasGrads is.
	if rowBiasGrads == nil {
		return
	}
	b.task(func(r *execution, w *worker) {
		// The kernel of biasOfRows serves again: it takes the gradients as r.n rows of one pixel.
		w.run(kernel, [10]uintptr{floats(rowBiasGrads), floats(r.net.grad(c.b)), w.scratch.Address}, [8]int64{int64(r.n), c.base.out, 1})
	})
}

// geometryAddress returns the address of c.base for C kernels. It is stable, because the convolution is on the heap.
func (c *convolution) geometryAddress() uintptr { return uintptr(unsafe.Pointer(&c.base)) }
