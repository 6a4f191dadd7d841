package xla

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/model"
)

// gradients holds the gradients of a step. This file sums them exactly on the device, tohost.go downloads them, and devicesums.go sums
// them among the devices of a worker.
type gradients struct {
	*client
	blocks   *engine.Blocks
	training *engine.Training // nil for a replica that only embeds

	mu       sync.Mutex // Reduce may be called while a Backward goes on
	sums     []sum
	own      int     // number of shards that this device has in the step
	asked    bool    // the host has asked for the gradients of this step
	wanted   bool    // the host asked for the gradients of the step before
	alone    bool    // the host does not need the gradients, which stay on the device
	backbone []int64 // the host's copy of the backbone's sums

	proxiesOnHost    bool // the sums of the proxies' gradients have been written to Blocks.Exact in this step
	staleProxies     bool // Blocks.Exact still has the proxies' sums of an earlier step
	follows          bool // this device follows another (multidevice.Follower), so only tape.count writes to its blocks
	statisticsOnHost bool // tape.count has written statistics to the blocks in this step

	imageSlots map[imageSlot][]handle

	lent   []loan            // uploads that may still be running
	locked map[string]locked // page-locked vectors of the host, by name

	all         []*replica // first device only: the devices that sum among themselves
	joined      bool       // this device is one of the devices that sum among themselves
	collectives sync.Mutex // all devices must get collectives in the same order

	link *link // if not nil, the devices of all workers sum among themselves in this step

	delivery
	late
}

// sum is the exact sum, over the shards of a step, of gradients that become complete at the same time, such as those of one leg.
// A sum with only the fields copies and top also serves to wait for other downloads.
type sum struct {
	part    engine.Part
	trained packing // packing of part; nil if nothing in it is frozen
	shard   handle  // float gradients of the shard in progress, or of the only shard; nil at a shard's beginning
	whole   handle  // packed sum of the finished shards, in units of exact.Unit; nil before the first
	largest handle  // bits of the largest magnitude among the summands of whole
	left    int     // number of this device's shards that are still to come
	total   bool    // whole is a share of the sum over all devices
	rest    handle  // the remainder of that sum after the equal shares, if there is one

	away   bool // the download has begun
	copies []arrival
	top    []int32 // the host's copy of largest
	unpack func()  // if not nil, is called after the downloads
}

// size is the length of the packed sum.
func (x *sum) size() int {
	if x.trained == nil {
		return x.part.Len()
	}
	return x.trained.size()
}

// summand describes what a device adds to a sum.
type summand struct {
	n       int
	trained packing // see sum
	floats  bool    // the summand is the float gradients of one shard, and not yet integers
	short   bool    // floats are rounded first
}

// summand describes the gradients of a shard, or with floats unset, x.whole and x.largest.
func (x *sum) summand(floats, short bool) summand {
	if !floats {
		return summand{n: x.size()}
	}
	return summand{x.part.Len(), x.trained, true, short}
}

// sumsOf returns a sum for each leg of a network that has trained weights, in the order in which the sums become complete.
func sumsOf(m *model.Network, p engine.Precision, t *engine.Training, weights int) (sums []sum, err error) {
	for _, s := range []model.Stage{model.Head, model.Backbone} {
		programs, err := newStage(m, p, key{stage: s, mode: engine.Frozen, rows: 1}, weights)
		if err != nil {
			return nil, err
		}
		for _, leg := range programs.legs {
			switch trained := trainedIn(t, leg.part); trained.size() {
			case 0:
			case leg.part.Len():
				sums = append(sums, sum{part: leg.part})
			default:
				sums = append(sums, sum{part: leg.part, trained: trained})
			}
		}
	}
	return sums, nil
}

// Begin implements engine.Replica.
func (g *gradients) Begin(own int) error {
	g.forget()
	// The permanent buffers for images (copies.go) belong to the device's shards, whose number has changed.
	if own != g.own {
		g.freeImageSlots()
	}
	g.wanted = g.asked
	g.own, g.asked, g.alone = own, false, false
	g.link = nil
	for i := range g.sums {
		g.sums[i].left = own
	}
	b := g.blocks // the head's sums are not cleared, since they are overwritten if they are needed
	if !g.follows || g.statisticsOnHost {
		clear(b.ExactOf(engine.Part{Lo: b.Proxies.Hi, Hi: b.Extra.Hi}))
	}
	g.statisticsOnHost = false
	g.staleProxies = g.staleProxies || g.proxiesOnHost
	g.proxiesOnHost = false
	return nil
}

// clearStaleProxies zeroes the host's sums of the proxies' gradients, unless a download of this step overwrites them. Begin does not
// clear them, because there can be so many that the device would be kept waiting.
func (g *gradients) clearStaleProxies() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.staleProxies && !g.proxiesOnHost {
		clear(g.blocks.ExactOf(g.blocks.Proxies))
	}
	g.staleProxies = false
}

// forget frees the sums of a step.
func (g *gradients) forget() {
	g.endStep()
	g.releaseSums()
	// The proxies' sum exists only for one step (adoptProxies). The uploads that are still running must end before their memory is reused.
	g.sums = slices.DeleteFunc(g.sums, func(x sum) bool { return x.part == g.blocks.Proxies })
	for _, copied := range g.lent {
		_ = copied.await(copied.event)
	}
	g.lent = nil
	g.forgetDelivery()
}

// releaseSums frees all sums, and leaves them empty.
func (g *gradients) releaseSums() {
	for i := range g.sums {
		x := &g.sums[i]
		g.release(x)
		g.sums[i] = sum{part: x.part, trained: x.trained}
	}
	g.endLeases()
}

// release frees the buffers of a sum on the devices.
func (g *gradients) release(x *sum) {
	_ = x.arrive() // a step that was given up may have left copies behind
	g.free(x.shard, x.whole, x.largest, x.rest)
}

// sum adds the gradients of a backward pass to the gradients of the shard in progress. whole says that they complete the shard.
func (r *replica) sum(part engine.Part, gradients handle, whole bool) error {
	g := r.gradients
	g.mu.Lock()
	defer g.mu.Unlock()
	x := g.sumOf(part)
	// All weights of the part are frozen.
	if x == nil {
		g.free(gradients)
		return nil
	}
	if x.shard != nil {
		both := []handle{gradients, x.shard}
		x.shard = nil
		var err error
		gradients, err = g.one(g.once(purpose{name: "plus", sizes: [4]int{part.Len()}}, func() program { return plus(part.Len()) }), both...)
		g.free(both...)
		if err != nil {
			return err
		}
	}
	x.shard = gradients
	if !whole {
		return nil
	}
	return r.endShard(x)
}

// endLegs ends a shard's backward pass, whose legs were given to sum with whole unset.
func (r *replica) endLegs(legs []leg) error {
	r.gradients.mu.Lock()
	defer r.gradients.mu.Unlock()
	var all []*sum
	for _, leg := range legs {
		if x := r.sumOf(leg.part); x != nil {
			all = append(all, x)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return r.endShard(all...)
}

// endShard adds the gradients of a whole shard to some sums of one stage.
func (r *replica) endShard(all ...*sum) error {
	g, part := r.gradients, all[0].part
	for _, x := range all {
		if err := r.scaleShard(x); err != nil {
			return err
		}
	}
	// The floats become integers here, except in two cases with a single shard. Joined devices without a link leave that to their
	// collective. A worker's only device, again without a link, leaves the backbone's floats to the host, or to the update.
	if collective := g.joined && g.own == 1 && g.link == nil; !collective && (!g.single() || part.Lo >= g.blocks.Backbone.Hi) {
		if err := g.accumulateAll(all, g.rounds(part)); err != nil {
			return err
		}
	}
	var err error
	for _, x := range all {
		x.left--
		// If the host is already waiting, a sum is downloaded as soon as its last shard is in. Joined devices must first add up theirs.
		if x.left == 0 && g.asked && !g.joined {
			err = errors.Join(err, g.downloadSum(x))
		}
	}
	return err
}

// sumOf finds the sum of the gradients with respect to a part of the weights. There is none if all of the part is frozen.
func (g *gradients) sumOf(part engine.Part) *sum {
	for i := range g.sums {
		if g.sums[i].part == part {
			return &g.sums[i]
		}
	}
	return nil
}

// single reports whether the gradients of one shard are all that this worker adds to a sum. The backbone's gradients are then
// downloaded as floats.
func (g *gradients) single() bool { return g.own == 1 && !g.several() && g.link == nil }

// accumulate converts the gradients of a whole shard to integers, and adds them to the sum. It rounds them first if short is set.
func (g *gradients) accumulate(x *sum, short bool) error {
	return g.accumulateAll([]*sum{x}, short)
}

// accumulateAll is accumulate for several sums in one program. The sums must have had the same shards.
func (g *gradients) accumulateAll(all []*sum, short bool) error {
	further := all[0].whole != nil
	var used []handle
	var summands []summand
	for _, x := range all {
		summands = append(summands, x.summand(true, short))
		used = append(used, x.shard)
		if further {
			used = append(used, x.whole, x.largest)
		}
		x.shard, x.whole, x.largest = nil, nil, nil
	}
	defer g.free(used...)
	p := g.once(purpose{name: "total", more: fmt.Sprint(summands, further)}, func() program { return total(further, summands...) })
	results, err := g.run(p, used...)
	if err != nil {
		return err
	}
	for i, x := range all {
		x.whole, x.largest = results[2*i], results[2*i+1]
	}
	return nil
}

// plus returns the program that adds the n gradients of two backward passes.
func plus(n int) program {
	b := &builder{function: &function{}}
	return b.program(b.do("add", b.input("f32", n), b.input("f32", n)))
}

// leavingFloats returns the program that rounds and packs the float gradients of a shard for the host.
func leavingFloats(s summand) program {
	b := &builder{function: &function{}}
	return b.program(b.roundAndPack(s, b.input("f32", s.n)))
}

// largestOf returns the program that finds the bits of the largest magnitude. Its arguments are float vectors of the given sizes, and then
// magnitudes that were found before. known is their number.
func largestOf(sizes []int, known int) program {
	b := &builder{function: &function{}}
	largest := b.integer(tensor{kind: "i32"}, 0)
	for _, n := range sizes {
		largest = b.do("maximum", largest, b.greatest(b.input("f32", n), 0))
	}
	for range known {
		largest = b.do("maximum", largest, b.input("i32"))
	}
	return b.program(largest)
}

// total returns the program that converts the gradients of a whole shard to integers, as package exact does. If further is set, it adds
// them to the sums of earlier shards. The program also returns the bits of the largest magnitude so far. As integers, these bits are
// ordered like the magnitudes, with NaN above all.
func total(further bool, summands ...summand) program {
	b := &builder{function: &function{}}
	var results []tensor
	for _, s := range summands {
		units, largest := b.summand(s)
		if further {
			earlier := b.input("i64", units.size())
			b.donate(earlier, len(results))
			units = b.do("add", units, earlier)
			largest = b.do("maximum", largest, b.input("i32"))
		}
		results = append(results, units, largest)
	}
	p := b.program(results...)
	p.shared = len(summands) > 1
	return p
}

// summand declares the inputs for a summand, and returns it as packed integers, with its largest magnitude. If the summand is floats, the
// program computes both.
func (b *builder) summand(s summand) (units, largest tensor) {
	if !s.floats {
		return b.input("i64", s.n), b.input("i32")
	}
	x := b.input("f32", s.n)
	return b.toUnits(b.roundAndPack(s, x)), b.greatest(x, 0)
}

// roundAndPack rounds the gradients of a shard if s.short is set, and packs them if some weights are frozen.
func (b *builder) roundAndPack(s summand, x tensor) tensor {
	if s.short {
		x = b.round(x)
	}
	if s.trained != nil {
		x = b.pack(s.trained, x)
	}
	return x
}

// toUnits returns gradients as exact summands.
func (b *builder) toUnits(x tensor) tensor { return b.as("i64", b.scale(b.as("f64", x), 1/exact.Unit)) }

// fromUnits returns exact sums as floats.
func (b *builder) fromUnits(x tensor) tensor { return b.as("f32", b.scale(b.as("f64", x), exact.Unit)) }

// greatest returns the bits of the largest magnitudes over a dimension.
func (b *builder) greatest(x tensor, over int) tensor {
	bits := b.op("bitcast_convert", "", "i32", x.dims, x)
	return b.reduce("maximum", b.do("and", bits, b.fill(bits, fmt.Sprint(math.MaxInt32))), b.fill(tensor{kind: "i32"}, "0"), over)
}

// round rounds as exact.AddRounded does. It adds and subtracts a number that is so much larger than the largest value of a block that
// the low bits are lost. That number is 1.5 x 2^9 times the power of two of the largest value, which leaves 15 bits.
func (b *builder) round(x tensor) tensor {
	n := x.size()
	blocks := (n + exact.Block - 1) / exact.Block
	full := b.pad(x, b.number(tensor{kind: "f32"}, 0), []int{0}, []int{blocks*exact.Block - n}, []int{0})
	full = b.reshape(full, blocks, exact.Block)
	largest := b.greatest(full, 1)
	number := func(bits int) tensor { return b.fill(largest, fmt.Sprint(bits)) }
	large := b.do("or", b.do("add", b.do("and", largest, number(0x7f800000)), number(9<<23)), number(1<<22))
	large = b.spread(b.op("bitcast_convert", "", "f32", large.dims, large), full, 0)
	full = b.do("subtract", b.do("add", full, large), large)
	return b.leading(n, b.reshape(full, full.size()), 0)
}
