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
// them among the devices of a worker. Each replica, which is one device, embeds its own gradients.
//
// A step calls Begin, and then addGradients for each leg of each backward pass. When a shard is whole, addShardToSums converts its
// floats to integers. blocks.Exact is the host's array of such integers. Gradients are short if they are rounded to fewer bits first.
// An engine.Part is a range of the flat vector of weights, in which the backbone comes first. The proxies are a loss's learned
// rows, one or more for each class.
type gradients struct {
	*client                   // launches programs (run, runSingle) and frees buffers
	blocks   *engine.Blocks   // the host's vectors of weights and sums, and the range of each section in them
	training *engine.Training // nil for a replica that only embeds

	mu               sync.Mutex // guards the sums, since Reduce may be called while a Backward goes on
	sums             []exactSum // one for each leg with trained weights (sumsOf), and perhaps one for the proxies
	ownShards        int        // number of shards that this device has in the step
	hostAsked        bool       // the host has asked for the gradients of this step
	hostAskedBefore  bool       // the host asked for the gradients of the step before
	staysOnDevice    bool       // the host does not need the gradients, which stay on the device
	hostBackboneSums []int64    // the host's copy of the backbone's sums

	proxiesOnHost    bool // the sums of the proxies' gradients have been written to Blocks.Exact in this step
	staleProxies     bool // Blocks.Exact still has the proxies' sums of an earlier step
	isFollower       bool // this device follows another (multidevice.Follower), so only tape.addStatistics writes to its blocks
	statisticsOnHost bool // tape.addStatistics has written statistics to the blocks in this step

	imageSlots map[imageSlot][]handle // the permanent buffers for images (copies.go)

	pendingUploads []pendingUpload         // uploads that may still be running
	pinnedVectors  map[string]pinnedVector // page-locked vectors of the host, by name

	allDevices  []*replica // first device only: the devices that sum among themselves
	joined      bool       // this device is one of the devices that sum among themselves
	collectives sync.Mutex // all devices must get collectives in the same order

	link *link // if not nil, the devices of all workers sum among themselves in this step

	delivery      // the summed gradients on their way to the update (delivery.go)
	lateDownloads // the downloads that a fused step reads later (late.go)
}

// exactSum is the exact sum, over the shards of a step, of gradients that become complete at the same time, such as those of one leg. The
// floats of a shard collect in shardFloats. When the shard is complete, they are converted and added to integers.
type exactSum struct {
	part         engine.Part // the weights that the gradients belong to
	trainedParts packing     // the trained ranges within part; nil if nothing in it is frozen
	shardFloats  handle      // float gradients of the shard in progress, or of the only shard; nil at a shard's beginning
	integers     handle      // packed sum of the finished shards, in units of exact.Unit; nil before the first
	largestBits  handle      // the largest magnitude among the summands of integers, as the bits of a float32
	shardsLeft   int         // number of this device's shards that are still to come
	isShare      bool        // integers is this device's share of the sum over all devices
	remainder    handle      // the remainder of that sum after the equal shares, if there is one

	downloadBegun bool          // the sum is on its way to the host, or has arrived
	downloads     pendingEvents // the copies to the host that are still running
	hostLargest   []int32       // the host's copy of largestBits
	afterDownload func()        // if not nil, is called after the downloads
}

// size is the length of the packed sum.
func (x *exactSum) size() int {
	if x.trainedParts == nil {
		return x.part.Len()
	}
	return x.trainedParts.size()
}

// summand describes what a device adds to a sum.
type summand struct {
	n       int     // length of the vector that is passed in; floats are not packed yet
	trained packing // as exactSum.trainedParts
	floats  bool    // the summand is the float gradients of one shard, and not yet integers
	short   bool    // floats are rounded first
}

// floatSummand describes x.shardFloats as a summand, which is rounded first if short is set.
func (x *exactSum) floatSummand(short bool) summand {
	return summand{n: x.part.Len(), trained: x.trainedParts, floats: true, short: short}
}

// noRounding is the argument short for gradients that become integers as they are.
const noRounding = false

// sumsOf returns a sum for each leg of a network that has trained weights, in the order in which the sums become complete.
// numWeights is the length of the vector of all weights.
func sumsOf(m *model.Network, p engine.Precision, t *engine.Training, numWeights int) (sums []exactSum, err error) {
	for _, s := range []model.Stage{model.Head, model.Backbone} {
		// Only the ranges of the legs are needed. These depend on the network alone, so any training mode and a single row will do.
		programs, err := newStage(m, p, stageKey{stage: s, mode: engine.Frozen, rows: 1}, numWeights)
		if err != nil {
			return nil, err
		}
		for _, leg := range programs.legs {
			trained := trainedIn(t, leg.part)
			if trained.size() == 0 { // The leg has only frozen weights.
				continue
			}
			if trained.size() == leg.part.Len() { // Nothing is frozen, so the sum needs no packing.
				trained = nil
			}
			sums = append(sums, exactSum{part: leg.part, trainedParts: trained})
		}
	}
	return sums, nil
}

// Begin implements engine.Replica. It resets the sums for a step in which this device has the given number of shards.
func (g *gradients) Begin(numShards int) error {
	g.freeStep()
	// The permanent buffers for images (copies.go) belong to the device's shards, whose number has changed.
	if numShards != g.ownShards {
		g.freeImageSlots()
	}
	g.hostAskedBefore = g.hostAsked
	g.ownShards, g.hostAsked, g.staysOnDevice = numShards, false, false
	g.link = nil
	for i := range g.sums {
		g.sums[i].shardsLeft = numShards
	}
	// The host's sums after the proxies are cleared: the batch statistics, the count of forward passes and the caller's own sums.
	// A follower skips that unless it has written to them. The head's sums are not cleared, since they are overwritten if they are needed.
	b := g.blocks
	if !g.isFollower || g.statisticsOnHost {
		clear(b.ExactOf(engine.Part{Lo: b.Proxies.Hi, Hi: b.Extra.Hi}))
	}
	g.statisticsOnHost = false
	// The proxies' sums that the last step has left on the host are now stale; see clearStaleProxies.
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

// freeStep frees the sums of a step.
func (g *gradients) freeStep() {
	g.endStep() // This waits for the late downloads of a fused step.
	g.releaseSums()
	// The proxies' sum exists only for one step (adoptProxies).
	g.sums = slices.DeleteFunc(g.sums, func(x exactSum) bool { return x.part == g.blocks.Proxies })
	// The uploads that are still running must end before their memory is reused.
	for _, pending := range g.pendingUploads {
		_ = pending.await(pending.event)
	}
	g.pendingUploads = nil
	g.forgetDelivery() // This frees the summed gradients that have reached the device for the update.
}

// releaseSums frees all sums, and leaves them empty.
func (g *gradients) releaseSums() {
	for i := range g.sums {
		x := &g.sums[i]
		g.releaseSum(x)
		g.sums[i] = exactSum{part: x.part, trainedParts: x.trainedParts}
	}
	g.endLeases() // This frees the buffers that were kept alive for views of them, once these views have ended (views.go).
}

// releaseSum frees the buffers of a sum on the devices.
func (g *gradients) releaseSum(x *exactSum) {
	_ = x.awaitDownloads() // a step that was given up may have left copies behind
	g.free(x.shardFloats, x.integers, x.largestBits, x.remainder)
}

// addGradients adds the gradients of a backward pass to the gradients of the shard in progress. whole says that they complete the shard.
// It takes over the buffer floats, which has the gradients of part.
func (r *replica) addGradients(part engine.Part, floats handle, whole bool) error {
	g := r.gradients
	g.mu.Lock()
	defer g.mu.Unlock()
	x := g.sumOf(part)
	// All weights of the part are frozen.
	if x == nil {
		g.free(floats)
		return nil
	}
	if x.shardFloats != nil { // An earlier backward pass of the same shard has left gradients.
		both := []handle{floats, x.shardFloats}
		x.shardFloats = nil
		var err error
		add := g.programFor(programKey{name: "plus", sizes: [4]int{part.Len()}}, func() program { return addProgram(part.Len()) })
		floats, err = g.runSingle(add, both...)
		g.free(both...)
		if err != nil {
			return err
		}
	}
	x.shardFloats = floats
	if !whole {
		return nil
	}
	return r.addShardToSums(x)
}

// endLegs ends a shard's backward pass, whose legs were given to addGradients with whole unset.
func (r *replica) endLegs(legs []leg) error {
	r.gradients.mu.Lock()
	defer r.gradients.mu.Unlock()
	var all []*exactSum
	for _, leg := range legs {
		if x := r.sumOf(leg.part); x != nil {
			all = append(all, x)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return r.addShardToSums(all...)
}

// addShardToSums adds the gradients of a whole shard, which are in shardFloats, to some sums of one stage. The caller holds the lock.
// The first sum's part stands for all of them where the stage matters.
func (r *replica) addShardToSums(all ...*exactSum) error {
	g, part := r.gradients, all[0].part
	for _, x := range all {
		// If gradient scaling is on, scaleShard rounds x.shardFloats to its quantisation steps (scaled.go). Otherwise it does nothing.
		if err := r.scaleShard(x); err != nil {
			return err
		}
	}
	// The floats become integers here, except in two cases in which the device has a single shard and no link. Joined devices
	// convert them in their collective. A worker's only device leaves the backbone's floats to the host or to the update.
	collectiveConverts := g.joined && g.ownShards == 1 && g.link == nil
	hostOrUpdateConverts := g.hasSingleShard() && part.Lo < g.blocks.Backbone.Hi
	if !collectiveConverts && !hostOrUpdateConverts {
		// rounds reports whether the gradients are short: the recipe asks for that, and scaleShard has not rounded them already.
		if err := g.accumulateAll(all, g.rounds(part)); err != nil {
			return err
		}
	}
	var err error
	for _, x := range all {
		x.shardsLeft--
		// If the host is already waiting, a sum is downloaded as soon as its last shard is in. Joined devices must first add up theirs.
		if x.shardsLeft == 0 && g.hostAsked && !g.joined {
			err = errors.Join(err, g.downloadSum(x))
		}
	}
	return err
}

// sumOf finds the sum of the gradients with respect to a part of the weights. There is none if all of the part is frozen.
func (g *gradients) sumOf(part engine.Part) *exactSum {
	for i := range g.sums {
		if g.sums[i].part == part {
			return &g.sums[i]
		}
	}
	return nil
}

// hasSingleShard reports whether the gradients of one shard are all that this worker adds to a sum. The backbone's gradients are then
// downloaded as floats.
func (g *gradients) hasSingleShard() bool {
	return g.ownShards == 1 && !g.hasSeveralDevices() && g.link == nil
}

// accumulate converts the gradients of a whole shard to integers, and adds them to the sum. It rounds them first if short is set.
func (g *gradients) accumulate(x *exactSum, short bool) error {
	return g.accumulateAll([]*exactSum{x}, short)
}

// accumulateAll is accumulate for several sums in one program. The sums must have had the same shards.
func (g *gradients) accumulateAll(all []*exactSum, short bool) error {
	addsToEarlier := all[0].integers != nil
	var arguments []handle
	var summands []summand
	for _, x := range all {
		summands = append(summands, x.floatSummand(short))
		arguments = append(arguments, x.shardFloats)
		if addsToEarlier {
			arguments = append(arguments, x.integers, x.largestBits)
		}
		x.shardFloats, x.integers, x.largestBits = nil, nil, nil
	}
	defer g.free(arguments...)
	// The key of the cached program has all that its text depends on.
	p := g.programFor(programKey{name: "total", more: fmt.Sprint(summands, addsToEarlier)}, func() program { return accumulateProgram(addsToEarlier, summands...) })
	results, err := g.run(p, arguments...)
	if err != nil {
		return err
	}
	for i, x := range all { // The program has two results for each sum.
		x.integers, x.largestBits = results[2*i], results[2*i+1]
	}
	return nil
}

// addProgram returns the program that adds the n gradients of two backward passes.
func addProgram(n int) program {
	b := &builder{function: &function{}}
	return b.program(b.do("add", b.input("f32", n), b.input("f32", n)))
}

// roundAndPackProgram returns the program that rounds and packs the float gradients of a shard for the host.
func roundAndPackProgram(s summand) program {
	b := &builder{function: &function{}}
	return b.program(b.roundAndPack(s, b.input("f32", s.n)))
}

// largestProgram returns the program that finds the bits of the largest magnitude. Its arguments are float vectors of the given sizes,
// and then numKnown magnitudes that were found before.
func largestProgram(sizes []int, numKnown int) program {
	b := &builder{function: &function{}}
	largest := b.intConstant(tensor{dtype: "i32"}, 0)
	for _, n := range sizes {
		largest = b.do("maximum", largest, b.maxMagnitudeBits(b.input("f32", n), 0))
	}
	for range numKnown {
		largest = b.do("maximum", largest, b.input("i32"))
	}
	return b.program(largest)
}

// accumulateProgram returns the program that converts the gradients of a whole shard to integers, as package exact does. If
// addsToEarlier is set, it adds them to the sums of earlier shards. The program also returns the bits of the largest magnitude so far.
// As integers, these bits are ordered like the magnitudes, with NaN above all.
func accumulateProgram(addsToEarlier bool, summands ...summand) program {
	b := &builder{function: &function{}}
	var results []tensor
	for _, s := range summands {
		units, largest := b.summandInput(s)
		if addsToEarlier {
			earlier := b.input("i64", units.size())
			b.donate(earlier, len(results)) // The new sum, which is the next result, overwrites the earlier one.
			units = b.do("add", units, earlier)
			largest = b.do("maximum", largest, b.input("i32"))
		}
		results = append(results, units, largest)
	}
	p := b.program(results...)
	// A shared program is compiled without CUDA graphs, which do not pay if the buffers' addresses change between launches.
	p.shared = len(summands) > 1
	return p
}

// summandInput declares the inputs for a summand, and returns it as packed integers, with its largest magnitude. If the summand is floats, the
// program computes both.
func (b *builder) summandInput(s summand) (units, largest tensor) {
	if !s.floats {
		return b.input("i64", s.n), b.input("i32")
	}
	x := b.input("f32", s.n)
	return b.toUnits(b.roundAndPack(s, x)), b.maxMagnitudeBits(x, 0)
}

// roundAndPack rounds the gradients of a shard if s.short is set, and packs them if some weights are frozen.
func (b *builder) roundAndPack(s summand, x tensor) tensor {
	if s.short {
		x = b.roundBlocks(x)
	}
	if s.trained != nil {
		x = b.pack(s.trained, x)
	}
	return x
}

// toUnits returns gradients as exact summands, which are whole numbers of exact.Unit.
func (b *builder) toUnits(x tensor) tensor {
	return b.convert("i64", b.scale(b.convert("f64", x), 1/exact.Unit))
}

// fromUnits returns exact sums as floats.
func (b *builder) fromUnits(x tensor) tensor {
	return b.convert("f32", b.scale(b.convert("f64", x), exact.Unit))
}

// maxMagnitudeBits returns the bits of the largest magnitudes of float32 values, as integers. It reduces the dimension with the
// index over.
func (b *builder) maxMagnitudeBits(x tensor, over int) tensor {
	bits := b.op("bitcast_convert", "", "i32", x.dims, x)
	magnitudes := b.do("and", bits, b.literal(bits, fmt.Sprint(math.MaxInt32))) // The mask clears the sign bit.
	return b.reduce("maximum", magnitudes, b.literal(tensor{dtype: "i32"}, "0"), over)
}

// roundBlocks rounds as exact.AddRounded does. It adds and subtracts a number that is so much larger than the largest value of a block that
// the low bits are lost. That number is 1.5 x 2^9 times the power of two of the largest value, which leaves 15 bits.
func (b *builder) roundBlocks(x tensor) tensor {
	n := x.size()
	blocks := (n + exact.Block - 1) / exact.Block
	// x gets zeros at its end, up to whole blocks, and becomes a matrix with one block in each row.
	padded := b.pad(x, b.constant(tensor{dtype: "f32"}, 0), []int{0}, []int{blocks*exact.Block - n}, []int{0})
	padded = b.reshape(padded, blocks, exact.Block)
	largest := b.maxMagnitudeBits(padded, 1)
	number := func(bits int) tensor { return b.literal(largest, fmt.Sprint(bits)) }
	const exponentBits, timesTwoToTheNinth, andAHalf = 0x7f800000, 9 << 23, 1 << 22 // in the bits of a float32
	// The number is built in bits: the exponent of the block's largest value, raised by 9, with the highest bit of the mantissa set.
	rounder := b.do("or", b.do("add", b.do("and", largest, number(exponentBits)), number(timesTwoToTheNinth)), number(andAHalf))
	rounder = b.broadcast(b.op("bitcast_convert", "", "f32", rounder.dims, rounder), padded, 0)
	padded = b.do("subtract", b.do("add", padded, rounder), rounder)
	// The padding is cut off again.
	return b.leading(n, b.reshape(padded, padded.size()), 0)
}
