// Package mixpool pools mixes of feature maps without materialising them, for feature mixup with all negatives. Place decides
// whether a run mixes on its accelerators or on the host.
//
// A global pooling has a linear part (average pooling, the class token, or zero), and max pooling may be added to it:
//
//	pool(lam a + (1-lam) b) = lam linear(a) + (1-lam) linear(b)  +  max_p ( lam a[p] + (1-lam) b[p] )
//
// So a feature map is first packed: its linear part is computed, and its positions are kept only for max pooling. A mix then
// costs one multiply-add per packed value and no memory but its pooled features. The backward pass reaches two values per
// channel of either partner: the linear part and the position of the maximum.
//
// Results do not depend on threads or vector instructions, and gradients are summed exactly.
package mixpool

import (
	"slices"

	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/model"
)

// lanes is the number of channels in a block. A packed feature map is blocks x slots x lanes, so that the block of a whole
// batch stays in the cache. Slot 0 is the linear part, slot 1+p is position p.
const lanes = 16

// Pooling is the global pooling with which the head of a network begins.
type Pooling struct {
	// Rest is the network after the pooling: it has no backbone, takes pooled features, and has the whole network's parameter layout.
	Rest *model.Network

	// in is the shape of a feature map, and linear says whether the linear part takes the class token, the mean or both. slots is 1
	// without max pooling, and otherwise 1 plus the number of positions.
	in     model.Shape
	linear model.PoolTokens
	slots  int
}

// Of returns the pooling of a network, or nil if its mixes would have to be materialised: the head does not begin with
// average pooling, max pooling or the class token, and its input is not pooled already. It also returns nil if the rest of the head
// is more than a projection; see projects.
func Of(n *model.Network) *Pooling {
	if len(n.Head) == 0 {
		return nil
	}
	p := &Pooling{in: n.Features, linear: model.PoolTokens{Mean: true}, slots: 1}
	afterPooling := n.Head[1:]
	switch l := n.Head[0].(type) {
	case *model.AvgMaxPool:
		p.slots = 1 + p.positions()
	case *model.GlobalMaxPool:
		p.linear = model.PoolTokens{}
		p.slots = 1 + p.positions()
	case *model.PoolTokens:
		p.linear = *l
	default:
		if p.positions() > 1 {
			return nil
		}
		// The features are pooled already, and the mean of their one position leaves them as they are.
		afterPooling = n.Head
	}
	if !projects(afterPooling) {
		return nil
	}
	pooled := p.linear.Output(p.in)
	rest := *n
	rest.Backbone, rest.Head = nil, afterPooling
	rest.Input, rest.Features = pooled, pooled
	p.Rest = &rest
	return p
}

// projects reports whether layers are those of an embedding head, without batch statistics or random draws.
func projects(layers []model.Layer) bool {
	return !slices.ContainsFunc(layers, func(l model.Layer) bool {
		switch l := l.(type) {
		case *model.Linear, *model.LayerNorm, *model.L2Norm:
			return false
		case *model.Residual:
			return l.Drop > 0 || !projects(l.Main) || !projects(l.Shortcut)
		}
		return true
	})
}

func (p *Pooling) positions() int { return p.in.H * p.in.W }
func (p *Pooling) blocks() int    { return (p.Channels() + lanes - 1) / lanes }

// onlyMax reports whether the linear part is zero.
func (p *Pooling) onlyMax() bool { return !p.linear.Class && !p.linear.Mean }

// Parts returns the linear part of the pooling, which may take neither class token nor mean, and whether max pooling is added to it.
func (p *Pooling) Parts() (linear model.PoolTokens, withMax bool) { return p.linear, p.slots > 1 }

// Channels is the number of pooled features.
func (p *Pooling) Channels() int { return p.Rest.Features.C }

// Width is the number of values of a packed feature map.
func (p *Pooling) Width() int { return p.blocks() * p.slots * lanes }

// source returns the index of a pooled channel's slot 0 in a packed feature map, and the range [lo, hi) of the feature map
// that the slot averages. A feature map is channels x positions. In a transformer, the positions are the tokens: the class token is
// the first, and the mean leaves out the linear.Skip tokens before the patches.
func (p *Pooling) source(channel int) (at, lo, hi int) {
	block, lane := channel/lanes, channel%lanes
	at = block*p.slots*lanes + lane
	// If both are taken, the pooled features have the channels of the class token first, and then those of the mean.
	lo = channel % p.in.C * p.positions()
	if p.linear.Class && channel < p.in.C {
		return at, lo, lo + 1
	}
	return at, lo + p.linear.Skip, lo + p.positions()
}

// Pack writes one packed feature map to dst.
func (p *Pooling) Pack(dst, features []float32) {
	for channel := range p.Channels() {
		at, lo, hi := p.source(channel)
		var sum float64
		for i, v := range features[lo:hi] {
			sum += float64(v)
			if p.slots > 1 {
				dst[at+(1+i)*lanes] = v
			}
		}
		if p.onlyMax() {
			sum = 0
		}
		dst[at] = float32(sum / float64(hi-lo))
	}
}

// PackBackward adds the gradient with respect to one feature map to dst. sums are the exact sums of the gradient with respect
// to the packed feature map.
func (p *Pooling) PackBackward(dst []float32, sums []int64) {
	for channel := range p.Channels() {
		at, lo, hi := p.source(channel)
		mean := float64(sums[at]) / float64(hi-lo)
		if p.onlyMax() {
			mean = 0
		}
		for i := range dst[lo:hi] {
			d := mean
			if p.slots > 1 {
				d += float64(sums[at+(1+i)*lanes])
			}
			dst[lo+i] += float32(d * exact.Unit)
		}
	}
}
