package xla

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
)

// The sums over all workers return to the devices in pieces, while the ring still sums those of the first layers. Each device gets its share
// of a piece from the host, and the other shares from its peers. Only the last piece waits for the end of the all-reduce.

// delivery is the gradients of an update, as far as a device has them.
type delivery struct {
	given handle    // packed
	tail  []float32 // the beginning of given, if the device has yet to fetch it by itself

	// The first device keeps these for all.

	delivered int    // how many sums at the end of given have been uploaded
	held      *piece // uploaded, but not yet part of given
	cramped   bool   // there is no room for pieces in this step
}

// piece is n of all packed sums, from a position on.
type piece struct {
	at, n, all int
	shares     [][]handle // by device
}

const (
	// pieceRatio is how many times the missing sums a piece must have. Each piece costs a collective, so they are few and shrink quickly.
	pieceRatio = 3
	// fullPiece is the number of sums that make a piece in any case. A device holds them twice for a moment.
	fullPiece = 1 << 25
	// longestTail is the most sums that each device fetches whole, because that is faster than the launch of a collective.
	longestTail = 1 << 20
)

// Deliver implements multidevice.Receiver.
func (g *gradients) Deliver(from int) (err error) {
	defer nameStage(&err, "sending gradients")
	if !host.Moves(g.training) || g.cramped {
		return nil
	}
	active := host.Active(g.blocks, false)
	all := trainedIn(g.training, active).size()
	missing := trainedIn(g.training, engine.Part{Hi: from}).size()
	n := all - g.delivered - missing
	n -= n % len(g.receivers())
	if n <= 0 || missing == 0 || n < min(pieceRatio*missing, fullPiece) {
		return nil
	}
	if g.delivered == 0 && !g.hasRoom(4*int64(all+n)) {
		g.cramped = true
		return nil
	}
	if err := g.hold(active, n); err != nil {
		return err
	}
	// A copy waits for the programs that were launched before it. The next one should overlap with a long collective.
	if n >= fullPiece-len(g.receivers()) {
		return nil
	}
	return g.insertHeld()
}

// deliverRest completes the gradients of the active weights on the devices, but for a tail.
func (g *gradients) deliverRest(active engine.Part) error {
	trained := trainedIn(g.training, active)
	n := trained.size() - g.delivered
	switch {
	case n == 0:
	case g.delivered > 0 && n <= longestTail:
		tail := packed(trained.window(0, n), active.Of(g.blocks.Sums))
		for _, one := range g.receivers() {
			one.tail = tail
		}
	default:
		if err := g.hold(active, n); err != nil {
			return err
		}
	}
	return g.insertHeld()
}

// fetchTail completes the gradients of the active weights on this device.
func (g *gradients) fetchTail(active engine.Part) error {
	if g.tail == nil {
		return nil
	}
	sent, err := lendForStep(g, g.client, g.tail)
	if err != nil {
		return err
	}
	return g.insertOn([]*gradients{g}, &piece{n: len(g.tail), all: trainedIn(g.training, active).size(), shares: [][]handle{{sent}}})
}

// hold uploads the n packed sums before those that the devices have, and then inserts the piece that was held before. The sums must be
// left as they are until the next step.
func (g *gradients) hold(active engine.Part, n int) (err error) {
	trained := trainedIn(g.training, active)
	p := &piece{at: trained.size() - g.delivered - n, n: n, all: trained.size()}
	p.shares, err = g.lendShares(packed(trained.window(p.at, p.at+n), active.Of(g.blocks.Sums)))
	if err != nil {
		return err
	}
	err = g.insertHeld()
	g.held = p
	g.delivered += n
	return err
}

// insertHeld makes the held piece part of given on all receivers, if there is one.
func (g *gradients) insertHeld() error {
	p := g.held
	g.held = nil
	if p == nil {
		return nil
	}
	return g.insertOn(g.receivers(), p)
}

// insertOn makes a piece part of given on the devices that have its shares, and frees these.
func (g *gradients) insertOn(devices []*gradients, p *piece) error {
	if p.n == p.all && len(devices) == 1 {
		g.given = p.shares[0][0]
		return nil
	}
	defer g.free(slices.Concat(p.shares...)...)
	first := g.given == nil
	arguments := make([][]handle, len(devices))
	for d, one := range devices {
		offset, err := one.resident(p.at)
		if err != nil {
			return err
		}
		arguments[d] = append(slices.Clip(p.shares[d]), offset)
		if !first {
			arguments[d] = append(arguments[d], one.given)
		}
	}
	key := purpose{"insert piece", [4]int{len(devices), p.n, p.all}, first}
	results, err := g.runOnAll(g.once(key, func() program { return insertPiece(len(devices), p.n, p.all, first) }), arguments)
	if err != nil {
		return err
	}
	for d, one := range devices {
		g.free(one.given)
		one.given = results[d][0]
	}
	return nil
}

// forgetDelivery frees what the device has of the gradients of an update.
func (g *gradients) forgetDelivery() {
	g.free(g.given)
	if g.held != nil {
		g.free(slices.Concat(g.held.shares...)...)
	}
	g.delivery = delivery{}
}

// insertPiece is the program that gathers n floats, and writes them into a vector of all. The first piece creates that vector.
func insertPiece(devices, n, all int, first bool) program {
	b := &builder{function: &function{}}
	piece := b.gathered("f32", n, devices)
	at := b.input("i32", 1)
	if first {
		return b.program(b.amongZeros(all, at, piece))
	}
	given := b.input("f32", all)
	b.donate(given, 0)
	return b.program(b.insert(given, at, piece))
}

// insert is overwrite from a position on that is known only when the program runs.
func (b *builder) insert(x, at, values tensor) tensor {
	if values.size() == x.size() {
		return values
	}
	return b.op("dynamic_update_slice", "", x.kind, x.dims, x, values, b.reshape(at))
}

// amongZeros is insert into a vector of n zeros.
func (b *builder) amongZeros(n int, at, values tensor) tensor {
	zero := b.as(values.kind, b.integer(tensor{kind: "i32"}, 0))
	return b.insert(b.spread(zero, tensor{dims: []int{n}}), at, values)
}

// receivers are the devices that the first one sends to: those that sum with it, or only itself.
func (g *gradients) receivers() []*gradients {
	if !g.joined {
		return []*gradients{g}
	}
	all := make([]*gradients, len(g.all))
	for d, one := range g.all {
		all[d] = one.gradients
	}
	return all
}

// lendShares starts to copy x to the receivers: to each its share, and the rest to all. x must be left as it is until the next step.
func (g *gradients) lendShares(x []float32) ([][]handle, error) {
	devices := g.receivers()
	n := len(x) / len(devices)
	shares := make([][]handle, len(devices))
	for d, one := range devices {
		for _, part := range [][]float32{x[n*d:][:n], x[n*len(devices):]} {
			if len(part) == 0 {
				continue
			}
			sent, err := lendForStep(g, one.client, part)
			if err != nil {
				g.free(slices.Concat(shares...)...)
				return nil, err
			}
			shares[d] = append(shares[d], sent)
		}
	}
	return shares, nil
}

// send brings all of x to all devices that sum with this one, as lendShares does.
func (g *gradients) send(x []float32) (all [][]handle, err error) {
	shares, err := g.lendShares(x)
	if err != nil {
		return nil, err
	}
	defer g.free(slices.Concat(shares...)...)
	key := purpose{name: "gather floats", sizes: [4]int{len(g.all), len(x)}}
	return g.together(g.once(key, func() program { return gather("f32", len(g.all), len(x)) }), shares)
}

// runOnAll runs a program on the devices that have arguments: together, or on this one alone.
func (g *gradients) runOnAll(p program, arguments [][]handle) ([][]handle, error) {
	if len(arguments) > 1 {
		return g.together(p, arguments)
	}
	results, err := g.run(p, arguments[0]...)
	return [][]handle{results}, err
}
