package engine

import (
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Part is a part of a flat block.
type Part = optim.Range

// Layout is the order of the flat blocks. Blocks.Weights holds the parameters of the backbone, those of the
// head, and the proxies. Blocks.Sums holds their gradients, then what forwards in the mode Train add up
// (batch statistics and the number of forwards), then what the caller sums.
type Layout struct{ Backbone, Head, Proxies, Statistics, Forwards, Extra Part }

// Params is the part of the network's parameters.
func (l Layout) Params() Part { return Part{Hi: l.Head.Hi} }

// Rest is all of Blocks.Sums behind the backbone.
func (l Layout) Rest() Part { return Part{Lo: l.Backbone.Hi, Hi: l.Extra.Hi} }

// Blocks are the flat blocks of a run in the memory of the host. The caller owns them and shares them with
// one replica, which may have newer weights and optimizer state on a device: Replica.Fetch comes before
// they are read, and raising Version after they have been written.
type Blocks struct {
	Layout
	Weights   []float32
	Buffers   []float32        // running means and variances of batch norms
	Optimizer *optim.Optimizer // of Weights; nil where nothing is trained
	// Live are the parts of Buffers that belong to batch norms which are trained, by model.Stage. The others stand still.
	Live    [2][]Part
	Version uint64 // raised whenever Weights, Buffers or the optimizer's state have been written

	// StillLive says that the backbone's running statistics also move in an update of the head alone. See Forward.StillLive.
	StillLive bool

	// Averages, if not empty, are the EMA of Weights, which a replica with Accelerators updates with them and Fetch brings:
	// average += AverageRate x (weight - average).
	Averages    []float32
	AverageRate float32

	// Clipping, if not empty, is the state with which the scale of Training.Scaled follows Training.ClipNorm. An update changes it.
	Clipping []float32

	// Sums are what one step sums over all workers; nil where nothing is trained. Exact are the sums over own
	// shards of Layout.Rest, in units of exact.Unit.
	Sums  []float32
	Exact []int64
}

// NewBlocks makes room for the weights and statistics of a network, and for so many floats of proxies.
func NewBlocks(n *model.Network, proxies int) *Blocks {
	_, backbone := n.StageRange(model.Backbone)
	l := Layout{Backbone: Part{Hi: backbone}, Head: Part{Lo: backbone, Hi: n.NumParams()}}
	l.Proxies = Part{Lo: l.Head.Hi, Hi: l.Head.Hi + proxies}
	l.Statistics = Part{Lo: l.Proxies.Hi, Hi: l.Proxies.Hi + n.NumBuffers()}
	l.Forwards = Part{Lo: l.Statistics.Hi, Hi: l.Statistics.Hi + 1}
	l.Extra = Part{Lo: l.Forwards.Hi, Hi: l.Forwards.Hi}
	b := &Blocks{Layout: l, Weights: inHugePages(make([]float32, l.Proxies.Hi)), Buffers: make([]float32, n.NumBuffers())}
	for _, p := range n.Buffers {
		if !p.Frozen {
			b.Live[p.Stage] = append(b.Live[p.Stage], Part{Lo: p.Offset, Hi: p.Offset + p.Size})
		}
	}
	return b
}

// Train makes room for the sums of a step, extra of which are the caller's own.
func (b *Blocks) Train(o *optim.Optimizer, extra int) {
	b.Optimizer = o
	b.Extra.Hi = b.Extra.Lo + extra
	b.Sums = inHugePages(make([]float32, b.Extra.Hi))
	b.Exact = make([]int64, b.Extra.Hi-b.Backbone.Hi)
}

// ExactOf is the part of Exact that belongs to a part of Layout.Rest.
func (b *Blocks) ExactOf(p Part) []int64 { return b.Exact[p.Lo-b.Backbone.Hi : p.Hi-b.Backbone.Hi] }

// ProxyMoments are the parts of the optimizer's state that belong to Proxies.
func (b *Blocks) ProxyMoments() (parts [][]float32) {
	state := b.Optimizer.State()
	for _, moment := range state[:len(state)-1] { // the last counts updates
		parts = append(parts, b.Proxies.Of(moment.Data))
	}
	return parts
}

// ProxyHolder is a Replica on a device that exchanges the proxies and their moments with Blocks without the rest of the weights.
type ProxyHolder interface {
	// FetchProxies is Fetch of those alone.
	FetchProxies() error
	// SendProxies takes those that have been written to Blocks, in place of raising Version.
	SendProxies() error
}

// FetchProxies brings at least the proxies and their moments up to date in Blocks.
func FetchProxies(r Replica) error {
	if p, ok := r.(ProxyHolder); ok {
		return p.FetchProxies()
	}
	return r.Fetch()
}

// SendProxies gives a replica the proxies and moments that have been written to its blocks since FetchProxies.
func SendProxies(r Replica, b *Blocks) error {
	if p, ok := r.(ProxyHolder); ok {
		return p.SendProxies()
	}
	b.Version++
	return nil
}
