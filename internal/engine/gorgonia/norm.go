package gorgonia

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// norm normalises the planes of all rows: y = w_c (x - mean) inv + b_c, then possibly a ReLU, with
// a mean and an inverse deviation inv for every plane. Plane i is channel i % C of row i / C, where C is the number of channels.
// Group norm, live and frozen batch norm differ only in which planes share their statistics, and in whether these depend on x:
//
//	group    the planes of one group of channels of one row
//	batch    the planes of one channel
//	fixed    statistics are given; the gradient does not go through them
//
// Gorgonia's BatchNorm has no gradient in evaluation mode and keeps its statistics where the caller
// cannot fold them over workers, so it is not used.
type norm struct {
	p               assembler   // the program that the layer is part of; p.n is its number of rows
	name            string      // the name of the layer
	w, b            model.Ref   // the weight and the bias of each channel
	shape           model.Shape // the shape of one row
	area            int         // the number of values in a plane
	kind            normKind
	groups          int       // number of groups, for groupKind
	runningMean     model.Ref // the buffer of the running mean, for batchKind and fixedKind
	runningVariance model.Ref // the buffer of the running variance, likewise
	relu            bool      // a ReLU follows, and is computed in the same pass

	mu, inv []float32 // the mean and the inverse deviation of each plane, set by forward

	// backward sets the sums of dy and of dy xhat for each plane, where xhat is (x - mean) inv.
	sumDy, sumDyXhat []float32
}

// normKind says which planes share their statistics; see norm.
type normKind uint8

const (
	groupKind normKind = iota
	batchKind
	fixedKind
)

// groupNorm adds a group norm.
func (p assembler) groupNorm(l *model.GroupNorm, x *gg.Node, in model.Shape, relu bool) (*gg.Node, error) {
	return p.norm(&norm{name: l.Name, w: l.W, b: l.B, kind: groupKind, groups: l.Groups, relu: relu}, x, in)
}

// batchNorm adds a batch norm in the program's mode. It is live, which means that it takes its statistics from the rows, only in
// training and if the layer is not frozen. Otherwise it uses its running statistics.
func (p assembler) batchNorm(l *model.BatchNorm, x *gg.Node, in model.Shape, relu bool) (*gg.Node, error) {
	kind := fixedKind
	if p.mode == engine.Train && p.net.model.Live(l) {
		kind = batchKind
	}
	return p.norm(&norm{name: l.Name, w: l.W, b: l.B, kind: kind, runningMean: l.Mean, runningVariance: l.Var, relu: relu}, x, in)
}

// norm completes layer for inputs of the shape in, and adds it to the graph as one operation on x.
func (p assembler) norm(layer *norm, x *gg.Node, in model.Shape) (*gg.Node, error) {
	layer.p, layer.shape, layer.area = p, in, in.H*in.W
	layer.mu, layer.inv = make([]float32, p.n*in.C), make([]float32, p.n*in.C)
	layer.sumDy, layer.sumDyXhat = make([]float32, p.n*in.C), make([]float32, p.n*in.C)
	// out is the shape of the output, and learned lists the parameters on which it depends. diff adds the backward pass to the graph.
	o := &op{name: layer.name, out: p.batchShape(in), run: layer.forward, learned: []model.Ref{layer.w, layer.b}}
	o.diff = func(inputs gg.Nodes, y, dy *gg.Node) (gg.Nodes, error) {
		// p.back adds an op for the gradient with respect to its second argument. That op calls layer.backward with the values of
		// the last three arguments.
		input := inputs[0]
		return p.back(layer.name, input, layer.backward, input, y, dy)
	}
	return p.apply(o, x)
}

// eachPlane calls do for every plane, over the threads. i is the index of the plane, and [lo, hi) is the range of its values.
func (n *norm) eachPlane(do func(i, channel, lo, hi int)) {
	parallel.For(n.p.net.threads, n.p.n*n.shape.C, func(_, i int) {
		do(i, i%n.shape.C, i*n.area, (i+1)*n.area)
	})
}

// forward computes y from in[0], the only input of the op. It leaves mu and inv for backward.
func (n *norm) forward(y []float32, in [][]float32) error {
	x, w, b := in[0], n.p.net.param(n.w), n.p.net.param(n.b)
	if err := n.setStatistics(x); err != nil {
		return err
	}
	n.eachPlane(func(i, c, lo, hi int) {
		scale := w[c] * n.inv[i]
		shift := b[c] - n.mu[i]*scale
		dst, src := y[lo:hi], x[lo:hi]
		if !n.relu {
			for j, v := range src {
				dst[j] = v*scale + shift
			}
			return
		}
		for j, v := range src {
			dst[j] = positive(v*scale + shift) // positive is the ReLU.
		}
	})
	return nil
}

// setStatistics sets mu and inv of every plane. A live batch norm also adds to the sums for its running statistics.
func (n *norm) setStatistics(x []float32) error {
	C := n.shape.C
	if n.kind == fixedKind {
		mean, variance := n.p.net.buffer(n.runningMean), n.p.net.buffer(n.runningVariance)
		for i := range n.mu {
			n.mu[i] = mean[i%C]
			n.inv[i] = float32(1 / math.Sqrt(float64(variance[i%C])+model.NormEps))
		}
		return nil
	}
	if n.kind == batchKind && n.p.n*n.area < 2 {
		return fmt.Errorf("live batch norm %s sees one value per channel, which has no variance: use more rows or larger images", n.name)
	}
	// The dot product of a plane with itself is the sum of its squares.
	sums := make([]sumAndDot, n.p.n*C)
	n.eachPlane(func(i, _, lo, hi int) { sums[i] = dotSums(x[lo:hi], x[lo:hi]) })
	// members are the planes of one set. For a batch norm, setIndex is the channel.
	for setIndex, members := range n.sets() {
		var sum, squares float64
		for k := range members.count {
			plane := sums[members.first+k*members.step]
			sum += plane.sum
			squares += plane.dot
		}
		valueCount := float64(members.count * n.area)
		mean := sum / valueCount
		variance := max(0, squares/valueCount-mean*mean)
		members.fill(n.mu, float32(mean))
		members.fill(n.inv, float32(1/math.Sqrt(variance+model.NormEps)))
		// bufferSum adds up the statistics of the forward passes. The engine's caller folds these sums into the running statistics,
		// which have the unbiased variance.
		if n.kind == batchKind {
			n.p.net.bufferSum(n.runningMean)[setIndex] += float32(mean)
			n.p.net.bufferSum(n.runningVariance)[setIndex] += float32(variance * valueCount / (valueCount - 1))
		}
	}
	return nil
}

// planeSet is an arithmetic sequence of planes that share their statistics.
type planeSet struct{ first, step, count int }

// fill sets the entries of the set's planes to v. dst has one entry for each plane.
func (s planeSet) fill(dst []float32, v float32) {
	for k := range s.count {
		dst[s.first+k*s.step] = v
	}
}

// sets lists the sets of planes that share statistics: channel by channel for batch norm, row by row
// and group by group for group norm.
func (n *norm) sets() []planeSet {
	C := n.shape.C
	if n.kind == batchKind {
		sets := make([]planeSet, C)
		for c := range sets {
			sets[c] = planeSet{first: c, step: C, count: n.p.n}
		}
		return sets
	}
	perGroup := C / n.groups
	sets := make([]planeSet, n.p.n*n.groups)
	for i := range sets {
		sets[i] = planeSet{first: i * perGroup, step: 1, count: perGroup}
	}
	return sets
}

// backward adds to the gradients of w and b, and computes dx unless that is nil. from has the values of x, y and dy. With
// xhat = (x - mean) inv, and with sums over all values of channel c:
//
//	db_c = sum of dy
//	dw_c = sum of dy xhat
//	dx   = inv (w_c dy - M1 - xhat M2)
//
// with M1 and M2 the means of w dy and of w dy xhat over the planes that share statistics, 0 if these
// are fixed. Behind a ReLU dy counts only where y > 0.
func (n *norm) backward(dx []float32, from [][]float32) {
	x, y, dy := from[0], from[1], from[2]
	n.eachPlane(func(i, _, lo, hi int) {
		var s sumAndDot
		if n.relu {
			s = gatedSums(x[lo:hi], y[lo:hi], dy[lo:hi])
		} else {
			s = dotSums(x[lo:hi], dy[lo:hi])
		}
		n.sumDy[i] = float32(s.sum)
		// This turns the sum of dy x into that of dy xhat.
		n.sumDyXhat[i] = float32((s.dot - s.sum*float64(n.mu[i])) * float64(n.inv[i]))
	})
	n.addChannelSums(n.b, n.sumDy)
	n.addChannelSums(n.w, n.sumDyXhat)
	if dx != nil {
		n.inputGrad(dx, x, y, dy)
	}
}

// addChannelSums sums a value of each plane over the rows, and adds the result to the gradient of a parameter. addGradient
// skips a frozen parameter, and reports any other gradient as complete, so it may be called only once for each.
func (n *norm) addChannelSums(ref model.Ref, ofPlane []float32) {
	n.p.addGradient(ref, func(dst []float32) {
		for c := range dst {
			var sum float64
			for i := range n.p.n {
				sum += float64(ofPlane[i*n.shape.C+c])
			}
			dst[c] += float32(sum)
		}
	})
}

// sumAndDot is the sum of a vector d, and its dot product with a vector x.
type sumAndDot struct{ sum, dot float64 }

// dotSums returns the sums of d and of d x, with two accumulators each so that additions overlap. In double
// precision a variance follows from them without loss.
func dotSums(x, d []float32) sumAndDot {
	var s0, s1, q0, q1 float64
	d = d[:len(x)]
	i := 0
	for ; i+1 < len(x); i += 2 {
		a, b := float64(d[i]), float64(d[i+1])
		s0 += a
		s1 += b
		q0 += a * float64(x[i])
		q1 += b * float64(x[i+1])
	}
	if i < len(x) {
		s0 += float64(d[i])
		q0 += float64(d[i]) * float64(x[i])
	}
	return sumAndDot{s0 + s1, q0 + q1}
}

// gatedSums is dotSums where y > 0. gate(d, y) is d there and 0 elsewhere, which is the backward pass of a ReLU.
func gatedSums(x, y, d []float32) sumAndDot {
	var s0, s1, q0, q1 float64
	d, y = d[:len(x)], y[:len(x)]
	i := 0
	for ; i+1 < len(x); i += 2 {
		a, b := float64(gate(d[i], y[i])), float64(gate(d[i+1], y[i+1]))
		s0 += a
		s1 += b
		q0 += a * float64(x[i])
		q1 += b * float64(x[i+1])
	}
	if i < len(x) {
		a := float64(gate(d[i], y[i]))
		s0 += a
		q0 += a * float64(x[i])
	}
	return sumAndDot{s0 + s1, q0 + q1}
}

// inputGrad computes dx = a dy + b x + c with three numbers per plane. Behind a ReLU, gate takes dy as 0 where y is not above 0.
func (n *norm) inputGrad(dx, x, y, dy []float32) {
	coef := n.coefficients(n.p.net.param(n.w))
	n.eachPlane(func(i, _, lo, hi int) {
		a, b, c := coef[i][0], coef[i][1], coef[i][2]
		dst, x, y, dy := dx[lo:hi], x[lo:hi], y[lo:hi], dy[lo:hi]
		if !n.relu {
			for j, v := range x {
				dst[j] = a*dy[j] + (b*v + c)
			}
			return
		}
		for j, v := range x {
			dst[j] = a*gate(dy[j], y[j]) + (b*v + c)
		}
	})
}

// coefficients returns a, b and c of inputGrad for each plane. They follow from the formula of backward, with xhat written out:
//
//	a = inv w_c,  b = -inv^2 M2,  c = inv (inv M2 mean - M1)
func (n *norm) coefficients(w []float32) [][3]float32 {
	C := n.shape.C
	coef := make([][3]float32, n.p.n*C)
	for i := range coef {
		coef[i][0] = w[i%C] * n.inv[i]
	}
	if n.kind == fixedKind {
		return coef
	}
	for _, members := range n.sets() {
		var m1, m2 float64
		for k := range members.count {
			i := members.first + k*members.step
			m1 += float64(w[i%C]) * float64(n.sumDy[i])
			m2 += float64(w[i%C]) * float64(n.sumDyXhat[i])
		}
		valueCount := float64(members.count * n.area)
		inv, mu := float64(n.inv[members.first]), float64(n.mu[members.first])
		m1, m2 = m1/valueCount, m2/valueCount
		for k := range members.count {
			i := members.first + k*members.step
			coef[i][1] = float32(-inv * inv * m2)
			coef[i][2] = float32(inv * (inv*m2*mu - m1))
		}
	}
	return coef
}
