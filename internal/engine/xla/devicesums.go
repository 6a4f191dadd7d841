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

// The devices of a worker sum their gradients among themselves. Of a sum of n gradients, each of the D devices keeps a share of n/D, and
// all keep the rest, which has fewer than D. Each device downloads its share to the host, or uploads it from there, over its own
// connection. For the update, the devices then gather each other's shares.
//
// The receiver g is the first device, and g.all has all of them. In a sum (sums.go), shard has floats that have not been converted yet,
// whole has the exact integers, and left counts the shards that have yet to add theirs. total says that the sum is over all devices;
// whole is then this device's share. g.rounds says whether a part's gradients are rounded first (engine.Training.Short).
//
// If a run has a single worker, its devices instead sum all gradients in one all-reduce after the backward pass. A device runs its
// programs in order, so a collective overlaps with nothing, and each collective costs a launch.

// Join implements multidevice.Joint. It checks that the devices sum correctly (joincheck.go), and then marks them as joined.
func (g *gradients) Join(all []engine.Replica) error {
	g.all = nil
	for _, one := range all {
		g.all = append(g.all, one.(*replica))
	}
	if err := g.checkJoint(); err != nil {
		return err
	}
	for _, x := range g.sums {
		if x.size() < len(all) {
			return errprefix.XLA.Errorf("%d gradients cannot be shared by %d devices", x.size(), len(all))
		}
	}
	for _, one := range g.all {
		one.joined = true
	}
	return nil
}

// together runs a program on all devices at the same time.
func (g *gradients) together(p program, arguments [][]handle) ([][]handle, error) {
	g.collectives.Lock()
	defer g.collectives.Unlock()
	return g.jointly().execute(p, nil, arguments...)
}

// jointly returns the first client with the options of programs that run on all devices together.
func (c *client) jointly() *client {
	joint := *c
	joint.options = c.joint
	return &joint
}

// Shares implements multidevice.Joint. It reports whether sums are split into shares for the host as soon as they are complete. That is
// so if the host has asked for gradients in this step or the one before, and the step has no link.
func (g *gradients) Shares() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.link == nil && (g.asked || g.wanted)
}

// Total implements multidevice.Joint. It adds up the sums that are complete on all devices. The order does not matter for integers.
func (g *gradients) Total() (err error) {
	defer nameStage(&err, "summing gradients")
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.sums {
		x := &g.sums[i]
		if !x.total && g.complete(i) {
			err = errors.Join(err, g.add(g.ofAll(i), g.rounds(x.part)))
		}
		if x.total && g.asked {
			err = errors.Join(err, g.downloadSum(x))
		}
	}
	return err
}

// ofAll returns sum i of each device.
func (g *gradients) ofAll(i int) []*sum {
	all := make([]*sum, len(g.all))
	for d, one := range g.all {
		all[d] = &one.sums[i]
	}
	return all
}

// complete reports whether all devices have finished their shards' contributions to sum i. It takes the locks of the other devices,
// but not that of g, which Total already holds.
func (g *gradients) complete(i int) bool {
	for _, one := range g.all {
		if one.gradients != g {
			one.mu.Lock()
		}
		left := one.sums[i].left
		if one.gradients != g {
			one.mu.Unlock()
		}
		if left > 0 {
			return false
		}
	}
	return true
}

// add reduce-scatters a sum: each device's own sum is replaced by its share of the sum over all devices. Gradients that are still
// floats are rounded if short is set.
func (g *gradients) add(all []*sum, short bool) error {
	own, s, err := g.summands(all, short)
	if err != nil {
		return err
	}
	results, err := g.together(g.once(purpose{"scatter", [4]int{len(all)}, fmt.Sprint(s)}, func() program { return scatter(s, len(all)) }), own)
	if err != nil {
		return err
	}
	for d, x := range all {
		g.free(own[d]...)
		x.shard, x.whole, x.largest, x.total = nil, results[d][0], results[d][1], true
		if len(results[d]) > 2 {
			x.rest = results[d][2]
		}
	}
	return nil
}

// summands returns what each device adds to a sum, in the form that builder.summand takes. The summands are floats if each device
// has a single shard that has not been converted yet.
func (g *gradients) summands(all []*sum, short bool) (own [][]handle, s summand, err error) {
	floats := !slices.ContainsFunc(all, func(x *sum) bool { return x.shard == nil || x.whole != nil })
	for d, x := range all {
		var none []handle
		switch {
		case floats:
			own = append(own, []handle{x.shard})
			continue
		case x.shard != nil:
			err = g.all[d].accumulate(x, short)
		case x.whole == nil: // the device had no shard
			if none, err = g.all[d].run(zeroSummand(x.size())); err == nil {
				x.whole, x.largest = none[0], none[1]
			}
		}
		own = append(own, []handle{x.whole, x.largest})
		if err != nil {
			return nil, s, err
		}
	}
	return own, all[0].summand(floats, short), nil
}

// zeroSummand returns the program that makes what a device without a shard adds to a sum of n gradients.
func zeroSummand(n int) program {
	b := &builder{function: &function{}}
	return b.program(b.fill(tensor{kind: "i64", dims: []int{n}}, "0"), b.fill(tensor{kind: "i32"}, "0"))
}

// scatter returns the program that adds up the summands of all devices. Its results are the device's share, the largest magnitude
// among all summands, and the rest if there is one.
func scatter(s summand, devices int) program {
	b := &builder{function: &function{}}
	x, largest := b.summand(s)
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

// allReduce returns the program that gives every device the given sums over all devices, and then the largest magnitude among
// their summands.
func allReduce(devices int, summands ...summand) program {
	b := &builder{function: &function{}}
	var results []tensor
	var largest tensor
	for i, s := range summands {
		x, top := b.summand(s)
		if !s.floats {
			b.donate(x, i)
		}
		if i > 0 {
			top = b.do("maximum", largest, top)
		}
		results, largest = append(results, b.allReduce("add", x, devices)), top
	}
	return b.program(append(results, b.allReduce("maximum", largest, devices))...)
}

// sumEverywhere all-reduces, in one collective, the sums that are complete and have not been added up yet.
func (g *gradients) sumEverywhere() error {
	var open []int
	var summands []summand
	arguments := make([][]handle, len(g.all))
	for i, x := range g.sums {
		if x.total || !g.complete(i) {
			continue
		}
		own, s, err := g.summands(g.ofAll(i), g.rounds(x.part))
		if err != nil {
			return err
		}
		open, summands = append(open, i), append(summands, s)
		for d := range own {
			arguments[d] = append(arguments[d], own[d]...)
		}
	}
	if len(open) == 0 {
		return nil
	}
	key := purpose{"all-reduce", [4]int{len(g.all)}, fmt.Sprint(summands)}
	results, err := g.together(g.once(key, func() program { return allReduce(len(g.all), summands...) }), arguments)
	if err != nil {
		return err
	}
	for d, one := range g.all {
		g.free(arguments[d]...)
		for k, i := range open {
			x := &one.sums[i]
			x.shard, x.whole, x.largest = nil, results[d][k], nil
		}
		// The collective returns a single largest magnitude for all its sums, which the first of them keeps.
		one.sums[open[0]].largest = results[d][len(open)]
	}
	return nil
}

func (b *builder) allReduce(operation string, x tensor, devices int) tensor {
	return b.op("all_reduce", region(operation, x.kind)+fmt.Sprintf(" {%s}", everyone(devices)), x.kind, x.dims, x)
}

func (b *builder) reduceScatter(x tensor, devices int) tensor {
	attributes := region("add", x.kind) + fmt.Sprintf(" {scatter_dimension = 0 : i64, %s}", everyone(devices))
	return b.op("reduce_scatter", attributes, x.kind, []int{x.size() / devices}, x)
}

func (b *builder) allGather(x tensor, devices int) tensor {
	return b.op("all_gather", fmt.Sprintf("{all_gather_dim = 0 : i64, %s}", everyone(devices)), x.kind, []int{x.size() * devices}, x)
}

// everyone returns the attribute that puts all devices into one group of a collective.
func everyone(devices int) string {
	group := make([]string, devices)
	for i := range group {
		group[i] = fmt.Sprint(i)
	}
	return fmt.Sprintf("replica_groups = dense<[[%s]]> : tensor<1x%dxi64>", strings.Join(group, ", "), devices)
}

// Spread implements multidevice.Joint. It gives all devices the gradients of the step.
func (g *gradients) Spread(headOnly bool) (err error) {
	defer nameStage(&err, "sending gradients")
	b, t := g.blocks, g.training
	active := host.Active(b, headOnly)
	// If the host updates the weights, each device's replica needs the gradients only in its blocks.
	if !host.Moves(t) {
		for _, one := range g.all[1:] {
			copy(active.Of(one.blocks.Sums), active.Of(b.Sums))
		}
		return nil
	}
	// If the host has the reduced gradients, the devices get those that have not been delivered yet (delivery.go).
	if !g.alone {
		return g.deliverRest(active)
	}
	// Otherwise the gradients have stayed on the devices. A link has summed them already.
	if g.link == nil {
		// checkAll checks that the summands of all sums were in range.
		if err := errors.Join(g.sumEverywhere(), g.checkAll(nil, nil)); err != nil {
			return err
		}
	}
	for _, one := range g.all {
		one.alone = true
		// If the devices do not have the proxies' gradients, the host's are copied to each device's blocks.
		if g.onDevice() < b.Proxies.Hi {
			copy(b.Proxies.Of(one.blocks.Sums), b.Proxies.Of(b.Sums))
		}
	}
	// Sums that have been split into shares all the same, such as those of the proxies, are gathered again.
	var trained, sizes []int
	shares := make([][]handle, len(g.all))
	for i, x := range g.sums {
		if x.total {
			trained, sizes = append(trained, i), append(sizes, x.size())
			for d, one := range g.all {
				shares[d] = append(shares[d], one.sums[i].own()...)
			}
		}
	}
	if len(trained) == 0 {
		return nil
	}
	sums, err := g.together(gather("i64", len(g.all), sizes...), shares)
	for d := 0; d < len(sums) && err == nil; d++ {
		g.free(shares[d]...)
		for k, i := range trained {
			x := &g.all[d].sums[i]
			x.whole, x.rest, x.total = sums[d][k], nil, false
		}
	}
	return err
}

// own returns a device's buffers of a sum over all devices: its share, and the rest if there is one.
func (x *sum) own() []handle {
	if x.rest == nil {
		return []handle{x.whole}
	}
	return []handle{x.whole, x.rest}
}

// gather returns the program that all-gathers vectors of the given sizes. Each device starts with its share and the rest of each vector.
func gather(kind string, devices int, sizes ...int) program {
	b := &builder{function: &function{}}
	all := make([]tensor, len(sizes))
	for i, n := range sizes {
		all[i] = b.gathered(kind, n, devices)
	}
	return b.program(all...)
}

// gathered declares a device's share and the rest of a vector of n numbers as inputs, unless they are empty. It returns the whole vector.
func (b *builder) gathered(kind string, n, devices int) tensor {
	if devices == 1 || n < devices {
		return b.input(kind, n)
	}
	x := b.allGather(b.input(kind, n/devices), devices)
	if n%devices > 0 {
		x = b.join(0, x, b.input(kind, n%devices))
	}
	return x
}
