package xla

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/numeric/exact"
)

// Gradients are downloaded only if the host asks for them. Sums that are complete by then are downloaded at once, and the others as soon
// as they are complete. The device copies them while it computes the next ones.

// Reduce implements engine.Replica. A worker without peers (sum is nil) leaves its gradients on the device, if the device updates the
// weights and the gradients are not scaled. Otherwise the part is downloaded, and package host reduces it.
func (g *gradients) Reduce(part engine.Part, sum func(engine.Summands) error) error {
	b, t := g.blocks, g.training
	if part.Lo < b.Proxies.Hi {
		g.alone = sum == nil && host.Moves(t) && !t.Scaled
	}
	if g.alone { // the gradients stay where they are
		part.Lo = max(part.Lo, g.onDevice())
	}
	if part.Lo >= part.Hi {
		return nil
	}
	if part.Lo < g.onDevice() {
		if err := g.bring(part); err != nil {
			return err
		}
	}
	// The host's sums of the proxies may be left over from an earlier step.
	if part.Lo < b.Proxies.Hi && part.Hi > b.Proxies.Lo {
		g.clearStaleProxies()
	}
	// What follows the backbone has its exact sums in Blocks.Exact. The backbone's gradients have arrived as floats in Blocks.Sums if the
	// worker has a single shard, and otherwise as exact sums in g.backbone.
	switch {
	case part.Lo >= b.Backbone.Hi:
		return host.Reduce(b, t, part, b.ExactOf(part), nil, sum)
	case g.single():
		return g.reduceFloats(part, sum)
	}
	return host.Reduce(b, t, part, g.backbone[part.Lo:part.Hi], nil, sum)
}

// reduceFloats is Reduce for the floats of a single shard. The device has rounded them, so the host must not round again: its blocks for
// rounding begin at other offsets than a leg's.
func (g *gradients) reduceFloats(part engine.Part, sum func(engine.Summands) error) error {
	b, unrounded := g.blocks, *g.training
	unrounded.Short = false
	if sum == nil || !g.training.Short {
		return host.Reduce(b, &unrounded, part, nil, part.Of(b.Sums), sum)
	}
	return host.Reduce(b, &unrounded, part, nil, part.Of(b.Sums), func(own engine.Summands) error {
		return sum(struct{ engine.Summands }{own}) // the wrapper makes the summands travel as integers, which take fewer bytes
	})
}

// bring waits until the sums of the network's gradients in a part have reached the host.
func (g *gradients) bring(part engine.Part) (err error) {
	defer nameStage(&err, "fetching gradients")
	// Joined devices first add up their sums among themselves.
	if g.joined && g.link == nil {
		err = g.Total()
	}
	var needed []*sum
	g.mu.Lock()
	g.asked = true
	keepLocked(g, "sums", g.blocks.Sums)
	keepLocked(g, "exact sums", g.blocks.Exact)
	// The sums with trained weights in the part are waited for. The download of any other sum starts too, if that sum is complete.
	for i := range g.sums {
		x := &g.sums[i]
		common := engine.Part{Lo: max(x.part.Lo, part.Lo), Hi: min(x.part.Hi, part.Hi)}
		if len(trainedIn(g.training, common)) > 0 { // a leg that has only frozen weights in the part may not be complete yet
			needed = append(needed, x)
		} else if x.left > 0 || g.joined && !x.total {
			continue
		}
		err = errors.Join(err, g.downloadSum(x))
	}
	g.mu.Unlock()
	for _, x := range needed {
		err = errors.Join(err, x.arrive(), g.check(x))
		if x.left == 0 && x.whole == nil { // the floats of a single shard
			g.free(x.shard)
			x.shard = nil
		}
	}
	return err
}

// downloadSum starts the download of a complete sum, once. Of a sum over all devices, each device copies its own share.
func (g *gradients) downloadSum(x *sum) (err error) {
	if x.away {
		return nil
	}
	x.away = true
	if x.whole == nil {
		return g.carryFloats(x)
	}
	all := []*sum{x}
	if x.total {
		all = nil
		for _, one := range g.all {
			all = append(all, one.sumOf(x.part))
		}
	}
	room := g.hostSums(x.part)
	if x.trained == nil {
		return g.carry(room, all)
	}
	values := make([]int64, x.size())
	x.unpack = func() { unpack(x.trained, room, values) }
	return g.carry(values, all)
}

// carryFloats starts the download of a single shard's gradients, if there are any. They are rounded and packed as the gradients of
// several shards are.
func (g *gradients) carryFloats(x *sum) error {
	if x.shard == nil {
		return nil
	}
	if s := x.summand(true, g.rounds(x.part)); s.short || s.trained != nil {
		leaving, err := g.one(g.once(purpose{name: "floats", more: fmt.Sprint(s)}, func() program { return leavingFloats(s) }), x.shard)
		if err != nil {
			return err
		}
		g.free(x.shard)
		x.shard = leaving
	}
	room := x.part.Of(g.blocks.Sums)
	if x.trained == nil {
		return startDownload(x, g.client, room, x.shard)
	}
	values := make([]float32, x.size())
	x.unpack = func() { unpack(x.trained, room, values) }
	return startDownload(x, g.client, values, x.shard)
}

// carry starts the download of the devices' shares of a sum. The sum all[0] tracks the copies of all devices. It also gets the largest
// magnitude among the summands, in top, for check.
func (g *gradients) carry(to []int64, all []*sum) error {
	x, n := all[0], len(to)/len(all)
	x.top = make([]int32, 1)
	err := startDownload(x, g.client, x.top, x.largest)
	for d, one := range all {
		err = errors.Join(err, startDownload(x, g.client, to[n*d:][:n], one.whole))
	}
	if x.rest != nil {
		err = errors.Join(err, startDownload(x, g.client, to[n*len(all):], x.rest))
	}
	return err
}

// hostSums returns the host's memory for the sums of a part.
func (g *gradients) hostSums(part engine.Part) []int64 {
	if part.Lo >= g.blocks.Backbone.Hi {
		g.proxiesOnHost = g.proxiesOnHost || part == g.blocks.Proxies
		return g.blocks.ExactOf(part)
	}
	if g.backbone == nil {
		g.backbone = make([]int64, g.blocks.Backbone.Len())
		keepLocked(g, "trunk", g.backbone)
	}
	return g.backbone[part.Lo:part.Hi]
}

// startDownload starts to copy a buffer to the host. x.arrive waits for the copy.
func startDownload[E element](x *sum, c *client, to []E, from handle) error {
	c = c.owner(from)
	event, err := begin(c, to, from)
	x.copies = append(x.copies, arrival{c, event})
	return err
}

// arrival is the event at which a copy or a program ends, with the client of its device.
type arrival struct {
	*client
	event handle
}

// arrive waits for all copies of a sum.
func (x *sum) arrive() (err error) {
	for _, a := range x.copies {
		err = cmp.Or(err, a.await(a.event))
	}
	if x.unpack != nil {
		x.unpack()
	}
	x.copies, x.unpack = nil, nil
	return err
}

// check returns exact.ErrRange if a downloaded sum had summands out of range.
func (g *gradients) check(x *sum) error {
	if x.top == nil || math.Float32frombits(uint32(x.top[0])) <= float32(exact.Max(g.training.Shards)) {
		return nil
	}
	return exact.ErrRange
}

// checkOnDevice checks the range of the sums in a step that leaves them on the device. The gradients of a single shard remain floats,
// which the update converts.
func (g *gradients) checkOnDevice() error {
	if !g.alone || g.joined || g.link != nil {
		return nil
	}
	var floats []handle
	var sizes []int
	for i := range g.sums {
		x := &g.sums[i]
		switch {
		case x.shard == nil:
		case x.whole == nil:
			floats, sizes = append(floats, x.shard), append(sizes, x.part.Len())
		default:
			if err := g.accumulate(x, g.rounds(x.part)); err != nil {
				return err
			}
		}
	}
	return g.checkAll(floats, sizes)
}

// checkAll returns exact.ErrRange if the step's sums, or the given float vectors, have summands out of range. With checksLater, it only
// starts the check.
func (g *gradients) checkAll(floats []handle, sizes []int) error {
	all := slices.Clone(floats)
	for _, x := range g.sums {
		if x.largest != nil {
			all = append(all, x.largest)
		}
	}
	if len(all) == 0 {
		return nil
	}
	largest := all[0]
	if known := len(all) - len(floats); known > 1 || len(floats) > 0 { // one launch and one download, since each download takes as long as a launch
		var err error
		g.free(g.largest)
		p := g.once(purpose{name: "largest", more: fmt.Sprint(sizes, known)}, func() program { return largestOf(sizes, known) })
		g.largest, err = g.one(p, all...)
		if err != nil {
			return err
		}
		largest = g.largest
	}
	if g.checksLater {
		return g.checkLater(largest)
	}
	x := &sum{top: make([]int32, 1)}
	return errors.Join(download(g.client, x.top, largest), g.check(x))
}

// locked is a page-locked vector of the host, which devices can copy without the host's help.
type locked struct {
	at     any
	unlock func()
}

// keepLocked page-locks a vector that callers use again in every step. It unlocks the vector that had the same name before.
func keepLocked[E element](g *gradients, name string, x []E) {
	was, at := g.locked[name], unsafe.SliceData(x)
	if was.at == at {
		return
	}
	if was.unlock != nil {
		was.unlock()
	}
	g.locked[name] = locked{at, lock(g.client, x)}
}

// loan is an upload that may still be running, and the values that it reads.
type loan struct {
	arrival
	values any
}

// lendForStep starts to upload values to a device, and does not wait. The values must not change until the next step.
func lendForStep[E element](g *gradients, to *client, values []E) (handle, error) {
	sent, done, err := lend(to, values)
	g.lent = append(g.lent, loan{arrival{to, done}, values})
	return sent, err
}
