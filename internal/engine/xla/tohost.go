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

// Gradients go home if the host asks for them: those that are complete at once, the others as soon as they are. The device
// copies them while it computes the next ones.

// Reduce implements engine.Replica.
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
	if part.Lo < b.Proxies.Hi && part.Hi > b.Proxies.Lo {
		g.clearStaleProxies()
	}
	switch {
	case part.Lo >= b.Backbone.Hi:
		return host.Reduce(b, t, part, b.ExactOf(part), nil, sum)
	case g.single():
		return g.reduceFloats(part, sum)
	}
	return host.Reduce(b, t, part, g.backbone[part.Lo:part.Hi], nil, sum)
}

// reduceFloats is Reduce of a single shard's floats. The device has rounded them, so the host must not: its blocks begin elsewhere
// than those of a leg.
func (g *gradients) reduceFloats(part engine.Part, sum func(engine.Summands) error) error {
	b, unrounded := g.blocks, *g.training
	unrounded.Short = false
	if sum == nil || !g.training.Short {
		return host.Reduce(b, &unrounded, part, nil, part.Of(b.Sums), sum)
	}
	return host.Reduce(b, &unrounded, part, nil, part.Of(b.Sums), func(own engine.Summands) error {
		return sum(struct{ engine.Summands }{own}) // they travel as integers, which take fewer bytes
	})
}

// bring waits until the sums of the network's gradients in a part are at home.
func (g *gradients) bring(part engine.Part) (err error) {
	defer nameStage(&err, "fetching gradients")
	if g.joined && g.link == nil {
		err = g.Total()
	}
	var needed []*sum
	g.mu.Lock()
	g.asked = true
	keepLocked(g, "sums", g.blocks.Sums)
	keepLocked(g, "exact sums", g.blocks.Exact)
	for i := range g.sums {
		x := &g.sums[i]
		common := engine.Part{Lo: max(x.part.Lo, part.Lo), Hi: min(x.part.Hi, part.Hi)}
		if len(trainedIn(g.training, common)) > 0 { // a leg that has only frozen weights in the part may not be complete yet
			needed = append(needed, x)
		} else if x.left > 0 || g.joined && !x.total {
			continue
		}
		err = errors.Join(err, g.leave(x))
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

// leave starts the copy of a complete sum, once. Each device brings its own share.
func (g *gradients) leave(x *sum) (err error) {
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
	room := g.roomFor(x.part)
	if x.trained == nil {
		return g.carry(room, all)
	}
	values := make([]int64, x.size())
	x.unpack = func() { unpack(x.trained, room, values) }
	return g.carry(values, all)
}

// carryFloats starts the copy of a single shard's gradients, if there are any. They are rounded and packed as those of several shards are.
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
		return travel(x, g.client, room, x.shard)
	}
	values := make([]float32, x.size())
	x.unpack = func() { unpack(x.trained, room, values) }
	return travel(x, g.client, values, x.shard)
}

// carry starts the copy of what devices have of a sum. The first one waits for all.
func (g *gradients) carry(to []int64, all []*sum) error {
	x, n := all[0], len(to)/len(all)
	x.top = make([]int32, 1)
	err := travel(x, g.client, x.top, x.largest)
	for d, one := range all {
		err = errors.Join(err, travel(x, g.client, to[n*d:][:n], one.whole))
	}
	if x.rest != nil {
		err = errors.Join(err, travel(x, g.client, to[n*len(all):], x.rest))
	}
	return err
}

// roomFor is where the sums of a part lie at home.
func (g *gradients) roomFor(part engine.Part) []int64 {
	if part.Lo >= g.blocks.Backbone.Hi {
		g.proxiesAtHome = g.proxiesAtHome || part == g.blocks.Proxies
		return g.blocks.ExactOf(part)
	}
	if g.backbone == nil {
		g.backbone = make([]int64, g.blocks.Backbone.Len())
		keepLocked(g, "trunk", g.backbone)
	}
	return g.backbone[part.Lo:part.Hi]
}

// travel starts the copy of a buffer of a sum.
func travel[E element](x *sum, c *client, to []E, from handle) error {
	c = c.owner(from)
	event, err := begin(c, to, from)
	x.copies = append(x.copies, arrival{c, event})
	return err
}

// arrival is the end of a copy from a device, or of a program on it.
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

// check refuses a sum at home that had summands out of range.
func (g *gradients) check(x *sum) error {
	if x.top == nil || math.Float32frombits(uint32(x.top[0])) <= float32(exact.Max(g.training.Shards)) {
		return nil
	}
	return exact.ErrRange
}

// stay checks the sums of a step that has not asked for them. The gradients of a single shard remain floats, which the update converts.
func (g *gradients) stay() error {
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
			if err := g.settle(x, g.rounds(x.part)); err != nil {
				return err
			}
		}
	}
	return g.checkAll(floats, sizes)
}

// checkAll refuses a step with summands out of range, those of its sums and some floats.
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
	if known := len(all) - len(floats); known > 1 || len(floats) > 0 { // a download takes as long as a launch
		var err error
		g.free(g.largest)
		p := g.once(purpose{name: "largest", more: fmt.Sprint(sizes, known)}, func() program { return largestOf(sizes, known) })
		g.largest, err = g.one(p, all...)
		if err != nil {
			return err
		}
		largest = g.largest
	}
	if g.lagging {
		return g.checkLater(largest)
	}
	x := &sum{top: make([]int32, 1)}
	return errors.Join(download(g.client, x.top, largest), g.check(x))
}

// locked is a vector at home that lies still, so that devices copy it by themselves.
type locked struct {
	at     any
	unlock func()
}

// keepLocked locks what callers use again in every step, in place of what had that name.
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

// loan is a copy to a device that may still go on, and the values that it reads.
type loan struct {
	arrival
	values any
}

// lendForStep sends values to a device, which copies them while the host goes on. They stay as they are until the next step.
func lendForStep[E element](g *gradients, to *client, values []E) (handle, error) {
	sent, done, err := lend(to, values)
	g.lent = append(g.lent, loan{arrival{to, done}, values})
	return sent, err
}
