package xla

import (
	"errors"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/engine/host"
)

// The devices of a worker add gradients up among themselves. Each of D devices keeps its share of a sum of n gradients: n/D
// of them, and all have the rest of less than D. They bring these home, or take them from there, each over its own way, and
// give them to each other for the update.

// Join implements several.Joint. It tries what it needs, because plugins may lack it.
func (g *gradients) Join(all []engine.Replica) error {
	g.all = nil
	for _, one := range all {
		g.all = append(g.all, one.(*replica))
	}
	for _, x := range g.sums {
		if x.part.Len() < len(all) {
			return fmt.Errorf("xla: %d gradients cannot be shared by %d devices", x.part.Len(), len(all))
		}
	}
	sums := make([][]handle, len(all))
	for i, one := range g.all {
		none, err := one.run(nothing(len(all)))
		if err != nil {
			return err
		}
		defer g.free(none...)
		sums[i] = none
	}
	results, err := g.together(scatter(len(all), len(all)), sums)
	for i, one := range g.all {
		if err == nil {
			one.joined = true
			g.free(results[i]...)
		}
	}
	return err
}

// together runs a program on all devices at the same time.
func (g *gradients) together(p program, arguments [][]handle) ([][]handle, error) {
	joint := *g.client
	joint.options = g.client.joint
	return joint.execute(p, nil, arguments...)
}

// Total implements several.Joint: it adds up what is complete on all devices. Sums of integers have no order.
func (g *gradients) Total() (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.sums {
		x := &g.sums[i]
		if !x.total && g.complete(i) {
			all := make([]*sum, len(g.all))
			for d, one := range g.all {
				all[d] = &one.sums[i]
			}
			err = errors.Join(err, g.add(all))
		}
		if x.total && g.asked {
			err = errors.Join(err, g.leave(x))
		}
	}
	return err
}

// complete reports whether all devices have what they add to a sum.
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

// add makes what each device has of a sum its share of that over all devices.
func (g *gradients) add(all []*sum) error {
	n, own := all[0].part.Len(), make([][]handle, len(all))
	for d, x := range all {
		if x.whole == nil { // it had no shard
			none, err := g.all[d].run(nothing(n))
			if err != nil {
				return err
			}
			x.whole, x.largest = none[0], none[1]
		}
		own[d] = []handle{x.whole, x.largest}
	}
	results, err := g.together(scatter(n, len(all)), own)
	if err != nil {
		return err
	}
	for d, x := range all {
		g.free(x.whole, x.largest)
		x.whole, x.largest, x.total = results[d][0], results[d][1], true
		if len(results[d]) > 2 {
			x.rest = results[d][2]
		}
	}
	return nil
}

// nothing is what a device without a shard adds to a sum of n gradients.
func nothing(n int) program {
	b := &builder{function: &function{}}
	return b.program(b.fill(tensor{kind: "i64", dims: []int{n}}, "0"), b.fill(tensor{kind: "i32"}, "0"))
}

// scatter is the program that adds up n integers of each device and returns a device's share, the largest magnitude of all,
// and the rest if there is one.
func scatter(n, devices int) program {
	b := &builder{function: &function{}}
	x, largest := b.input("i64", n), b.input("i32")
	share := n / devices
	results := []tensor{
		b.op("reduce_scatter", region("add", x.kind)+fmt.Sprintf(" {scatter_dimension = 0 : i64, %s}", everyone(devices)), x.kind, []int{share}, b.part(x, engine.Part{Hi: share * devices})),
		b.op("all_reduce", region("maximum", largest.kind)+fmt.Sprintf(" {%s}", everyone(devices)), largest.kind, nil, largest),
	}
	if rest := b.part(x, engine.Part{Lo: share * devices, Hi: n}); rest.size() > 0 {
		results = append(results, b.op("all_reduce", region("add", x.kind)+fmt.Sprintf(" {%s}", everyone(devices)), x.kind, rest.dims, rest))
	}
	return b.program(results...)
}

// everyone is the attribute by which all devices work together.
func everyone(devices int) string {
	group := make([]string, devices)
	for i := range group {
		group[i] = fmt.Sprint(i)
	}
	return fmt.Sprintf("replica_groups = dense<[[%s]]> : tensor<1x%dxi64>", strings.Join(group, ", "), devices)
}

// Spread implements several.Joint: it gives all devices the gradients of the step.
func (g *gradients) Spread(headOnly bool) error {
	b, t := g.blocks, g.training
	active := host.Active(b, headOnly)
	if !host.Moves(t) {
		for _, one := range g.all[1:] {
			copy(active.Of(one.blocks.Sums), active.Of(b.Sums))
		}
		return nil
	}
	if !g.alone {
		all, err := g.send(active.Of(b.Sums))
		for d := range all {
			g.all[d].given = all[d][0]
		}
		return err
	}
	if err := errors.Join(g.Total(), g.checkAll()); err != nil {
		return err
	}
	for _, one := range g.all {
		if one.alone = true; g.onDevice() < b.Proxies.Hi {
			copy(b.Proxies.Of(one.blocks.Sums), b.Proxies.Of(b.Sums))
		}
	}
	for i := range g.sums {
		if !g.sums[i].total {
			continue // it is not trained
		}
		shares := make([][]handle, len(g.all))
		for d, one := range g.all {
			shares[d] = one.sums[i].own()
		}
		sums, err := g.together(gather("i64", g.sums[i].part.Len(), len(g.all)), shares)
		if err != nil {
			return err
		}
		for d, one := range g.all {
			x := &one.sums[i]
			g.free(x.own()...)
			x.whole, x.rest, x.total = sums[d][0], nil, false
		}
	}
	return nil
}

// own is what a device has of a sum over all.
func (x *sum) own() []handle {
	if x.rest == nil {
		return []handle{x.whole}
	}
	return []handle{x.whole, x.rest}
}

// send brings numbers to all devices: to each its share, and the rest to all. They must be left as they are until the next step.
func (g *gradients) send(x []float32) (all [][]handle, err error) {
	n := len(x) / len(g.all)
	shares := make([][]handle, len(g.all))
	defer func() {
		for _, sent := range shares {
			g.free(sent...)
		}
	}()
	for d, one := range g.all {
		for _, part := range [][]float32{x[n*d:][:n], x[n*len(g.all):]} {
			if len(part) == 0 {
				continue
			}
			sent, err := g.lend(one.client, part)
			if err != nil {
				return nil, err
			}
			shares[d] = append(shares[d], sent)
		}
	}
	return g.together(gather("f32", len(x), len(g.all)), shares)
}

// gather is the program that gives every device all n numbers, of which each has a share and the rest.
func gather(kind string, n, devices int) program {
	b := &builder{function: &function{}}
	share := b.input(kind, n/devices)
	all := b.op("all_gather", fmt.Sprintf("{all_gather_dim = 0 : i64, %s}", everyone(devices)), kind, []int{share.size() * devices}, share)
	if rest := n % devices; rest > 0 {
		all = b.join(0, all, b.input(kind, rest))
	}
	return b.program(all)
}
