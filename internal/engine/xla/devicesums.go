package xla

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// In this file, the devices of a worker sum their gradients among themselves. Package multidevice calls Join once, Total while the
// backward pass goes on, and Spread before the update.
//
// The receiver g is the first device, and g.allDevices has all devices, the first included. Each device has an exactSum (sums.go) for
// each leg of the backward pass, at the same index of its sums. A shard's gradients begin as floats (shardFloats), and are converted
// to integers before they are added. If short is set, they are rounded first (engine.Training.Short); g.rounds decides that for each
// sum. g.blocks are the first device's arrays in the host's memory, and blocks.Sums has the gradients there.
//
// There are two ways to sum:
//
//
// If the host needs the gradients, Total reduce-scatters each sum. Of n gradients, each of the D devices keeps a share of n/D, and all
// keep the remainder, which has fewer than D. Each device downloads its share over its own connection. Spread then delivers the sums
// of all workers: each device uploads its share, and the devices gather each other's.
//
// Otherwise (staysOnDevice), as with a single worker, Spread sums all gradients in one all-reduce after the backward pass. It also
// all-gathers any sums that were split into shares. Several collectives would gain nothing: a device runs its programs in order, so a
// collective overlaps with nothing, and each costs a launch.

// Join implements multidevice.Joint. It checks that the devices sum correctly (joincheck.go), and then marks them as joined.
func (g *gradients) Join(all []engine.Replica) error {
	g.allDevices = nil
	for _, peer := range all {
		g.allDevices = append(g.allDevices, peer.(*replica))
	}
	if err := g.checkJoint(); err != nil {
		return err
	}
	// Each device needs a share of at least one gradient of each sum.
	for _, x := range g.sums {
		if x.size() < len(all) {
			return errprefix.XLA.Errorf("%d gradients cannot be shared by %d devices", x.size(), len(all))
		}
	}
	for _, peer := range g.allDevices {
		peer.joined = true
	}
	return nil
}

// runCollective starts a program on all devices at the same time. The arguments and the results have a list of buffers for each
// device. The caller frees both. The lock gives all devices their collectives in the same order.
func (g *gradients) runCollective(p program, arguments [][]handle) ([][]handle, error) {
	g.collectives.Lock()
	defer g.collectives.Unlock()
	return g.jointClient().execute(p, nil, arguments...) // nil stands for all devices that p is compiled for.
}

// jointClient returns a copy of the first device's client, which compiles programs to run on all devices together.
func (c *client) jointClient() *client {
	joint := *c
	joint.options = c.jointOptions
	return &joint
}

// Shares implements multidevice.Joint. It reports whether sums are split into shares for the host as soon as they are complete. That is
// so if the host has asked for gradients in this step or the one before, and the step has no link.
func (g *gradients) Shares() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.link == nil && (g.hostAsked || g.hostAskedBefore)
}

// Total implements multidevice.Joint. It reduce-scatters the sums that have become complete on all devices, and starts the downloads
// of the shares if the host has asked for them. Repeated calls do neither twice.
func (g *gradients) Total() (err error) {
	defer nameStage(&err, "summing gradients") // This prefixes an error with the engine and the text.
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.sums {
		x := &g.sums[i]
		if !x.isShare && g.isComplete(i) {
			err = errors.Join(err, g.reduceScatterSum(g.sumOnEachDevice(i), g.rounds(x.part)))
		}
		if x.isShare && g.hostAsked { // reduceScatterSum may just have set isShare
			err = errors.Join(err, g.downloadSum(x))
		}
	}
	return err
}

// sumOnEachDevice returns sum i of each device.
func (g *gradients) sumOnEachDevice(i int) []*exactSum {
	all := make([]*exactSum, len(g.allDevices))
	for d, peer := range g.allDevices {
		all[d] = &peer.sums[i]
	}
	return all
}

// isComplete reports whether all devices have finished their shards' contributions to sum i. It takes the locks of the other devices,
// but not that of g, which Total already holds.
func (g *gradients) isComplete(i int) bool {
	for _, peer := range g.allDevices {
		if peer.gradients != g {
			peer.mu.Lock()
		}
		left := peer.sums[i].shardsLeft
		if peer.gradients != g {
			peer.mu.Unlock()
		}
		if left > 0 {
			return false
		}
	}
	return true
}

// reduceScatterSum reduce-scatters a sum: each device's own sum is replaced by its share of the sum over all devices. Gradients that are still
// floats are rounded if short is set.
func (g *gradients) reduceScatterSum(sums []*exactSum, short bool) error {
	buffers, description, err := g.summandBuffers(sums, short)
	if err != nil {
		return err
	}
	// The key has all that the program's text depends on, and programFor writes the program only for a new key.
	key := programKey{"scatter", [4]int{len(sums)}, fmt.Sprint(description)}
	results, err := g.runCollective(g.programFor(key, func() program { return reduceScatterProgram(description, len(sums)) }), buffers)
	if err != nil {
		return err
	}
	for d, x := range sums {
		g.free(buffers[d]...)
		x.shardFloats, x.isShare = nil, true
		x.integers, x.largestBits = results[d][0], results[d][1] // in the order of reduceScatterProgram's results
		if len(results[d]) > 2 {
			x.remainder = results[d][2]
		}
	}
	return nil
}

// summandBuffers returns the buffers that each device adds to a sum, and their description. sums has each device's own sum. The summands stay
// floats if every device has a single shard that has not been converted yet. Otherwise all become integers.
func (g *gradients) summandBuffers(sums []*exactSum, short bool) (buffers [][]handle, _ summand, err error) {
	needsIntegers := func(x *exactSum) bool { return x.shardFloats == nil || x.integers != nil }
	if allStayFloats := !slices.ContainsFunc(sums, needsIntegers); allStayFloats {
		for _, x := range sums {
			buffers = append(buffers, []handle{x.shardFloats})
		}
		return buffers, sums[0].floatSummand(short), nil
	}
	for d, x := range sums {
		// accumulate adds the last shard's floats to the integers. ensureIntegers gives zeros to a device that has had no shard.
		if x.shardFloats != nil {
			err = g.allDevices[d].accumulate(x, short)
		} else {
			err = g.allDevices[d].ensureIntegers(x)
		}
		if err != nil {
			return nil, summand{}, err
		}
		buffers = append(buffers, []handle{x.integers, x.largestBits})
	}
	return buffers, summand{n: sums[0].size()}, nil
}

// zeroSummandProgram returns the program that makes what a device without a shard adds to a sum of n gradients: n zeros as its
// integers, and a zero as its largestBits.
func zeroSummandProgram(n int) program {
	b := &builder{function: &function{}}
	return b.program(b.literal(tensor{dtype: "i64", dims: []int{n}}, "0"), b.literal(tensor{dtype: "i32"}, "0"))
}

// reduceScatterProgram returns the program that adds up the summands of all devices. Its results are the device's share, the largest magnitude
// among all summands, and the remainder if there is one.
func reduceScatterProgram(s summand, devices int) program {
	b := &builder{function: &function{}}
	// x is the device's summand as a vector of integers. b.part takes its range [Lo, Hi).
	x, largest := b.summandInput(s)
	n := x.size()
	share := n / devices
	results := []tensor{
		b.reduceScatter(b.part(x, engine.Part{Hi: share * devices}), devices),
		b.allReduce("maximum", largest, devices),
	}
	if rest := b.part(x, engine.Part{Lo: share * devices, Hi: n}); rest.size() > 0 {
		results = append(results, b.allReduce("add", rest, devices))
	}
	return b.program(results...)
}

// allReduceProgram returns the program that gives every device the given sums over all devices, and then the largest magnitude among
// their summands.
func allReduceProgram(devices int, summands ...summand) program {
	b := &builder{function: &function{}}
	var results []tensor
	var largest tensor
	for i, s := range summands {
		x, largestOfX := b.summandInput(s)
		if !s.floats {
			b.donate(x, i) // result i may overwrite the input, which has its type
		}
		if i == 0 {
			largest = largestOfX
		} else {
			largest = b.do("maximum", largest, largestOfX)
		}
		results = append(results, b.allReduce("add", x, devices))
	}
	return b.program(append(results, b.allReduce("maximum", largest, devices))...)
}

// allReduceCompleteSums all-reduces, in one collective, the sums that are complete and have not been split into shares. Each device then
// has the whole of each such sum in its integers.
func (g *gradients) allReduceCompleteSums() error {
	var indices []int // the index in g.sums of each summand
	var summands []summand
	arguments := make([][]handle, len(g.allDevices))
	for i, x := range g.sums {
		if x.isShare || !g.isComplete(i) {
			continue
		}
		buffers, description, err := g.summandBuffers(g.sumOnEachDevice(i), g.rounds(x.part))
		if err != nil {
			return err
		}
		indices = append(indices, i)
		summands = append(summands, description)
		for d := range buffers {
			arguments[d] = append(arguments[d], buffers[d]...)
		}
	}
	if len(indices) == 0 {
		return nil
	}
	key := programKey{"all-reduce", [4]int{len(g.allDevices)}, fmt.Sprint(summands)}
	results, err := g.runCollective(g.programFor(key, func() program { return allReduceProgram(len(g.allDevices), summands...) }), arguments)
	if err != nil {
		return err
	}
	for d, peer := range g.allDevices {
		g.free(arguments[d]...)
		for k, i := range indices {
			x := &peer.sums[i]
			x.shardFloats, x.integers, x.largestBits = nil, results[d][k], nil
		}
		// The collective returns a single largest magnitude for all its sums, which the first of them keeps.
		peer.sums[indices[0]].largestBits = results[d][len(indices)]
	}
	return nil
}

// allReduce writes a collective that combines x of all devices, element by element. operation is "add" or "maximum".
func (b *builder) allReduce(operation string, x tensor, devices int) tensor {
	return b.op("all_reduce", region(operation, x.dtype)+fmt.Sprintf(" {%s}", allDevicesGroup(devices)), x.dtype, x.dims, x)
}

// reduceScatter writes a collective that adds the vectors x of all devices, and leaves device d the dth of equal pieces.
func (b *builder) reduceScatter(x tensor, devices int) tensor {
	attributes := region("add", x.dtype) + fmt.Sprintf(" {scatter_dimension = 0 : i64, %s}", allDevicesGroup(devices))
	return b.op("reduce_scatter", attributes, x.dtype, []int{x.size() / devices}, x)
}

// allGather writes a collective that concatenates the vectors x of all devices, in their order.
func (b *builder) allGather(x tensor, devices int) tensor {
	return b.op("all_gather", fmt.Sprintf("{all_gather_dim = 0 : i64, %s}", allDevicesGroup(devices)), x.dtype, []int{x.size() * devices}, x)
}

// allDevicesGroup returns the attribute that puts all devices into one group of a collective.
func allDevicesGroup(devices int) string {
	group := make([]string, devices)
	for i := range group {
		group[i] = fmt.Sprint(i)
	}
	return fmt.Sprintf("replica_groups = dense<[[%s]]> : tensor<1x%dxi64>", strings.Join(group, ", "), devices)
}

// Spread implements multidevice.Joint. It gives all devices the gradients of the step. headOnly says that the update leaves the
// backbone as it is.
func (g *gradients) Spread(headOnly bool) (err error) {
	defer nameStage(&err, "sending gradients")
	blocks, training := g.blocks, g.training
	active := host.Active(blocks, headOnly) // the range of the weights that the update changes
	// host.Moves reports whether the devices can update the weights. If not, the host does so, and each device's replica needs the
	// gradients only in its blocks.
	if hostUpdates := !host.Moves(training); hostUpdates {
		for _, peer := range g.allDevices[1:] {
			copy(active.Of(peer.blocks.Sums), active.Of(blocks.Sums))
		}
		return nil
	}
	// If the host has the reduced gradients, the devices get those that have not been delivered yet (delivery.go).
	if !g.staysOnDevice {
		return g.deliverRest(active)
	}
	// Otherwise the gradients have stayed on the devices, which now sum them, unless a link has done so already.
	// checkAllRanges fails if a summand was out of range. Its arguments would be further vectors to check.
	if g.link == nil {
		if err := errors.Join(g.allReduceCompleteSums(), g.checkAllRanges(nil, nil)); err != nil {
			return err
		}
	}
	for _, peer := range g.allDevices {
		peer.staysOnDevice = true
		// If the devices do not have the proxies' gradients, the host's are copied to each device's blocks.
		if g.deviceGradientsEnd() < blocks.Proxies.Hi {
			copy(blocks.Proxies.Of(peer.blocks.Sums), blocks.Proxies.Of(blocks.Sums))
		}
	}
	return g.gatherShares()
}

// gatherShares gives every device the whole of each sum that has been split into shares. Even a step whose gradients stay on the
// devices can have one, since the proxies' sum is reduce-scattered by the loss.
func (g *gradients) gatherShares() error {
	var indices, sizes []int
	shares := make([][]handle, len(g.allDevices))
	for i, x := range g.sums {
		if !x.isShare {
			continue
		}
		indices = append(indices, i)
		sizes = append(sizes, x.size())
		for d, peer := range g.allDevices {
			shares[d] = append(shares[d], peer.sums[i].shareBuffers()...)
		}
	}
	if len(indices) == 0 {
		return nil
	}
	results, err := g.runCollective(allGatherProgram("i64", len(g.allDevices), sizes...), shares)
	if err != nil {
		return err
	}
	for d, peer := range g.allDevices {
		g.free(shares[d]...)
		for k, i := range indices {
			x := &peer.sums[i]
			x.integers, x.remainder, x.isShare = results[d][k], nil, false
		}
	}
	return nil
}

// shareBuffers returns a device's buffers of a sum over all devices: its share, and the remainder if there is one.
func (x *exactSum) shareBuffers() []handle {
	if x.remainder == nil {
		return []handle{x.integers}
	}
	return []handle{x.integers, x.remainder}
}

// allGatherProgram returns the program that all-gathers vectors of the given sizes, whose elements have the MLIR type dtype. Each
// device starts with its share and the remainder of each vector.
func allGatherProgram(dtype string, devices int, sizes ...int) program {
	b := &builder{function: &function{}}
	all := make([]tensor, len(sizes))
	for i, n := range sizes {
		all[i] = b.allGatherInput(dtype, n, devices)
	}
	return b.program(all...)
}

// allGatherInput declares a device's share and the remainder of a vector of n numbers as inputs, unless they are empty. It returns the
// whole vector.
func (b *builder) allGatherInput(dtype string, n, devices int) tensor {
	if devices == 1 || n < devices {
		return b.input(dtype, n)
	}
	x := b.allGather(b.input(dtype, n/devices), devices)
	if n%devices > 0 {
		x = b.concat(0, x, b.input(dtype, n%devices)) // The remainder follows the shares, along dimension 0.
	}
	return x
}
