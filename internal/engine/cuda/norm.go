//go:build gpu

package cuda

import (
	"cmp"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
	"github.com/metrixml/metrix/model"
)

// norm is a batch or group norm, y = relu((x - mean) * invStd * weight + bias + shortcut). A set is the values that are
// normalised together: a channel over all rows, or a group of channels of one row.
type norm struct {
	name           string
	batchNorm      *model.BatchNorm // nil for a group norm
	usesRunning    bool             // the batch norm uses its running statistics
	groups         int              // number of groups; for a batch norm, the number of channels
	weight, bias   model.Ref
	x, shortcut, y *value
	relu           bool
	mean, invStd   *buffer // mean and inverse standard deviation of each set, kept for the backward pass
}

func (g *graph) newNorm(l model.Layer, x, shortcut, y *value, relu bool) *norm {
	n := &norm{x: x, shortcut: shortcut, y: y, relu: relu}
	switch l := l.(type) {
	case *model.BatchNorm:
		n.name, n.groups, n.weight, n.bias = l.Name, l.Channels, l.W, l.B
		n.batchNorm = l
		// A batch norm uses its running statistics outside the mode Train, and also in that mode if it is not trained.
		n.usesRunning = g.mode != engine.Train || !g.layout.model.Live(l)
	case *model.GroupNorm:
		n.name, n.groups, n.weight, n.bias = l.Name, l.Groups, l.W, l.B
	}
	return n
}

// live reports whether the norm is a batch norm that computes its statistics over all rows of a call.
func (n *norm) live() bool { return n.batchNorm != nil && !n.usesRunning }

// asImages returns the rows as the kernels see them. For a batch norm, they are a single image with the pixels of all rows.
func (n *norm) asImages(b *builder) (images, area int) {
	if n.batchNorm != nil {
		return 1, b.rows * n.x.area()
	}
	return b.rows, n.x.area()
}

// geometry returns the launch geometry of the kernels that go over x.
func (n *norm) geometry(b *builder) kernels.Geometry {
	images, area := n.asImages(b)
	return columnGeometry(area, n.x, images)
}

// statistics emits the commands that compute the mean and the inverse standard deviation of every set.
func (n *norm) statistics(b *builder) {
	images, area := n.asImages(b)
	c, eps := int32(n.x.channels), float32(model.NormEps)
	sets := images * n.groups
	n.mean, n.invStd = b.saveForBackward(floatBytes*int64(sets)), b.saveForBackward(floatBytes*int64(sets))
	if n.usesRunning {
		b.launch("running_statistics", kernels.Each(int64(c)), n.mean, n.invStd,
			statistic(b, ofBuffers, n.batchNorm.Mean), statistic(b, ofBuffers, n.batchNorm.Var), eps, c)
		return
	}
	// Each image's pixels are cut into slices, which norm_partial reduces separately. A second kernel combines the partial results.
	// For a batch norm it also records the batch statistics in ofStatistics.
	g := n.geometry(b)
	slices := int32(g.Slices())
	partial := b.temporary(n.partialBytes(g, images))
	b.launch(kernelFor("norm_partial", n.x), g, partial, n.x.buf, int32(area), c)
	if n.batchNorm != nil {
		b.launch("batch_statistics", kernels.Channels(int(c)), n.mean, n.invStd,
			statistic(b, ofStatistics, n.batchNorm.Mean), statistic(b, ofStatistics, n.batchNorm.Var), partial, slices, int32(area), c, eps)
		return
	}
	b.launch("group_statistics", kernels.Warps(sets), n.mean, n.invStd, partial, slices, int32(area), c, int32(n.groups), int32(images), eps)
}

// partialBytes is the size of the partial sums of a reduction: two floats for each image, slice of its pixels and channel.
func (n *norm) partialBytes(g kernels.Geometry, images int) int64 {
	return floatBytes * 2 * int64(images) * int64(g.Slices()) * int64(n.x.channels)
}

func (n *norm) forward(b *builder) {
	n.statistics(b)
	var shortcut *buffer
	if n.shortcut != nil {
		shortcut = n.shortcut.buf
	}
	_, area := n.asImages(b)
	y := b.allocateValue(n.y)
	b.launch(kernelFor("norm_apply", n.x), n.geometry(b), y, n.x.buf, shortcut, n.mean, n.invStd,
		param(b, n.weight), param(b, n.bias), int32(area), int32(n.x.channels), int32(n.groups), flag(n.relu))
}

// backward emits two sums over the gradient with respect to y, and then the gradient with respect to x. The shortcut, if
// there is one, gets the gradient that has come through the ReLU.
func (n *norm) backward(b *builder) {
	dy := b.takeGradient(n.y)
	var mask *buffer
	if n.relu {
		mask = n.y.buf
	}
	sums := n.gradientSums(b, dy, mask)
	// The input images need no gradient, so only those of weight and bias were wanted.
	if n.x.isImage && n.shortcut == nil {
		return
	}
	dx := b.temporary(n.x.bytes(b.rows))
	var residual *buffer
	if n.shortcut != nil && n.relu {
		residual = b.temporary(n.y.bytes(b.rows))
	}
	_, area := n.asImages(b)
	b.launch(kernelFor("norm_backward_apply", n.x), n.geometry(b), dx, residual, dy, mask, n.x.buf, n.mean, n.invStd,
		param(b, n.weight), sums, int32(area), int32(n.x.channels), int32(n.groups))
	if n.shortcut != nil {
		b.addGradient(n.shortcut, cmp.Or(residual, dy))
	}
	b.addGradient(n.x, dx)
}

// gradientSums emits the sums over dy. The sums by channel go into the gradients of weight and bias. The result is the buffer with the two
// sums for each set that the gradient with respect to x needs. It is nil with running statistics, which do not depend on x.
// mask is the output of the fused ReLU, or nil.
func (n *norm) gradientSums(b *builder, dy, mask *buffer) *buffer {
	images, area := n.asImages(b)
	c := n.x.channels
	g := n.geometry(b)
	partial := b.temporary(n.partialBytes(g, images))
	b.launch(kernelFor("norm_backward_partial", n.x), g, partial, dy, mask, n.x.buf, n.mean, n.invStd, int32(area), int32(c), int32(n.groups))
	var sums *buffer
	if n.live() {
		sums = b.temporary(floatBytes * 2 * int64(c))
	}
	b.launch("norm_backward_reduce", kernels.Channels(c), sums, grad(b, n.weight), grad(b, n.bias), partial, param(b, n.weight), int32(images*g.Slices()), int32(c))
	if n.batchNorm == nil {
		sums = b.temporary(floatBytes * 2 * int64(images) * int64(n.groups))
		b.launch("group_backward_sums", kernels.Warps(images*n.groups), sums, partial, param(b, n.weight),
			int32(g.Slices()), int32(c), int32(n.groups), int32(images))
	}
	return sums
}
