package engine

import (
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Part is a range of indices in a flat block.
type Part = optim.Range

// Layout says where each part lies in the flat blocks. Blocks.Weights holds the parameters of the backbone, the parameters of the
// head, and the proxies. Blocks.Sums holds their gradients, then what forward passes in the mode Train add up (the batch statistics
// in Statistics, and the number of passes in Forwards), then the caller's own sums (Extra), such as the loss.
type Layout struct{ Backbone, Head, Proxies, Statistics, Forwards, Extra Part }

// Params returns the part that holds the network's parameters: the backbone and the head.
func (l Layout) Params() Part { return Part{Hi: l.Head.Hi} }

// Rest returns the part of Blocks.Sums that follows the backbone.
func (l Layout) Rest() Part { return Part{Lo: l.Backbone.Hi, Hi: l.Extra.Hi} }

// Blocks are the state of a run as flat arrays in the host's memory. The caller owns them and shares them with
// one replica, which may have newer weights and optimizer state on a device. So the caller must call Replica.Fetch before
// it reads them, and increment Version after it has written them.
type Blocks struct {
	Layout
	Weights   []float32
	Buffers   []float32        // running means and variances of batch norms
	Optimizer *optim.Optimizer // updates Weights; nil if nothing is trained
	// Live has, for each model.Stage, the parts of Buffers that belong to trained batch norms. The other buffers are frozen.
	Live    [2][]Part
	Version uint64 // incremented whenever Weights, Buffers or the optimizer's state have been written

	// StillLive says that the backbone's running statistics are updated even in a step that trains only the head. See Forward.StillLive.
	StillLive bool

	// Averages, if not empty, is the exponential moving average of Weights. A replica with Accelerators updates it with the weights,
	// and Fetch copies it here: average += AverageRate x (weight - average).
	Averages    []float32
	AverageRate float32

	// Clipping, if not empty, is the state with which package gradscale adapts the scale of Training.Scaled to the clipping by
	// Training.ClipNorm. An update changes it.
	Clipping []float32

	// Sums holds one step's sums over all workers; it is nil if nothing is trained. Exact holds the sums of the part Layout.Rest over
	// this worker's shards. They are fixed-point integers in units of exact.Unit, so the order of the additions does not matter.
	Sums  []float32
	Exact []int64
}

// NewBlocks allocates the weights and statistics of a network. proxies is the number of floats that the proxies need.
func NewBlocks(n *model.Network, proxies int) *Blocks {
	_, backbone := n.StageRange(model.Backbone)
	l := Layout{Backbone: Part{Hi: backbone}, Head: Part{Lo: backbone, Hi: n.NumParams()}}
	l.Proxies = Part{Lo: l.Head.Hi, Hi: l.Head.Hi + proxies}
	l.Statistics = Part{Lo: l.Proxies.Hi, Hi: l.Proxies.Hi + n.NumBuffers()}
	l.Forwards = Part{Lo: l.Statistics.Hi, Hi: l.Statistics.Hi + 1}
	// Extra is empty until Train is called.
	l.Extra = Part{Lo: l.Forwards.Hi, Hi: l.Forwards.Hi}
	b := &Blocks{Layout: l, Weights: inHugePages(make([]float32, l.Proxies.Hi)), Buffers: make([]float32, n.NumBuffers())}
	for _, p := range n.Buffers {
		if !p.Frozen {
			b.Live[p.Stage] = append(b.Live[p.Stage], Part{Lo: p.Offset, Hi: p.Offset + p.Size})
		}
	}
	return b
}

// Train sets the optimizer and allocates the sums of a step. extra is the number of sums that the caller adds for itself.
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
	for _, moment := range state[:len(state)-1] { // the last entry counts updates
		parts = append(parts, b.Proxies.Of(moment.Data))
	}
	return parts
}

// ProxyHolder is a Replica on a device that exchanges the proxies and their moments with Blocks without the rest of the weights.
type ProxyHolder interface {
	// FetchProxies is Fetch for the proxies and their moments alone.
	FetchProxies() error
	// SendProxies copies the proxies and their moments from Blocks to the device. The caller need not increment Version.
	SendProxies() error
}

// FetchProxies brings at least the proxies and their moments up to date in Blocks.
func FetchProxies(r Replica) error {
	if p, ok := r.(ProxyHolder); ok {
		return p.FetchProxies()
	}
	return r.Fetch()
}

// SendProxies gives a replica the proxies and moments that have been written to its blocks since FetchProxies. A replica that is
// no ProxyHolder learns of them through a new Version, and so loads all weights again.
func SendProxies(r Replica, b *Blocks) error {
	if p, ok := r.(ProxyHolder); ok {
		return p.SendProxies()
	}
	b.Version++
	return nil
}
