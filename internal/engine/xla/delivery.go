package xla

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
)

// The gradients that were summed over all workers return to the devices in pieces, while the hosts' all-reduce still sums the gradients
// of the first layers. So the packed vector fills from its end. Each device gets its share of a piece from the host, and the other
// shares from its peers. Only the last piece waits for the end of the all-reduce.

// delivery holds the gradients of an update, as far as they have reached a device.
type delivery struct {
	given handle    // the gradients on the device, as a packed vector
	tail  []float32 // the beginning of given, if the device has yet to fetch it by itself

	// Only the first device keeps the following fields, for all devices.

	delivered int    // how many sums at the end of given have been uploaded
	held      *piece // a piece that has been uploaded, but is not yet part of given
	noRoom    bool   // the device has no room for pieces in this step
}

// piece is a range of the packed sums: n sums from the index at on, in a vector of length all.
type piece struct {
	at, n, all int
	shares     [][]handle // by device
}

const (
	// pieceRatio is the least ratio of a piece's size to the number of sums that are still missing. Each piece costs a collective,
	// so pieces are few and shrink quickly.
	pieceRatio = 3
	// fullPiece is the number of sums that make a piece, however many are missing. A device holds a piece twice for a moment.
	fullPiece = 1 << 25
	// longestTail is the most sums that each device fetches whole from the host. For so few, that is faster than launching a collective.
	longestTail = 1 << 20
)

// Deliver implements multidevice.Receiver. The host's sums are final from the weight with the index from on. Deliver uploads those that
// the devices lack, if they are enough for a piece. Whatever it leaves is uploaded by deliverRest, before the update.
func (g *gradients) Deliver(from int) (err error) {
	defer nameStage(&err, "sending gradients")
	// If the host makes the update, the devices need no gradients.
	if !host.Moves(g.training) || g.noRoom {
		return nil
	}
	// The counts below are of trained weights: all of them, those that are not final yet, and the n that are final but not uploaded.
	// n is cut so that all devices get equal shares.
	active := host.Active(g.blocks, false)
	all := trainedIn(g.training, active).size()
	missing := trainedIn(g.training, engine.Part{Hi: from}).size()
	n := all - g.delivered - missing
	n -= n % len(g.receivers())
	// If nothing is missing, the update is about to follow, and deliverRest takes what is left.
	if n <= 0 || missing == 0 || n < min(pieceRatio*missing, fullPiece) {
		return nil
	}
	// The first piece needs room for the whole vector and for itself, at 4 bytes each.
	if g.delivered == 0 && !g.hasRoom(4*int64(all+n)) {
		g.noRoom = true
		return nil
	}
	if err := g.hold(active, n); err != nil {
		return err
	}
	// A copy waits for the programs that were launched before it. So a long piece stays held, and the next copy overlaps with its
	// collective.
	if n >= fullPiece-len(g.receivers()) {
		return nil
	}
	return g.insertHeld()
}

// deliverRest completes the gradients of the active weights on the devices, except for a tail, which fetchTail then uploads.
func (g *gradients) deliverRest(active engine.Part) error {
	trained := trainedIn(g.training, active)
	n := trained.size() - g.delivered
	switch {
	case n == 0:
	// A short rest is a tail only if earlier pieces have already created the vector into which it goes.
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

// hold uploads the n packed sums that precede the sums on the devices, and then inserts the piece that was held before. The sums on
// the host must not change until the next step.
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

// insertHeld inserts the held piece, if there is one, into given on all receivers.
func (g *gradients) insertHeld() error {
	p := g.held
	g.held = nil
	if p == nil {
		return nil
	}
	return g.insertOn(g.receivers(), p)
}

// insertOn inserts a piece into given on the devices that have its shares, and frees the shares.
func (g *gradients) insertOn(devices []*gradients, p *piece) error {
	// On a single device, a piece that is the whole vector needs no insertion.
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

// forgetDelivery frees the gradients of an update that have reached the device.
func (g *gradients) forgetDelivery() {
	g.free(g.given)
	if g.held != nil {
		g.free(slices.Concat(g.held.shares...)...)
	}
	g.delivery = delivery{}
}

// insertPiece returns the program that gathers n floats, and writes them into a vector of length all. For the first piece, the
// program creates that vector.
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

// insert is like overwrite, for a position that is known only when the program runs.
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

// receivers returns the devices to which the first device sends: all devices that sum together, or else only itself.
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

// lendShares starts to copy x to the receivers. Each gets its share, and all get the remainder. x must not change until the next step.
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

// send gives all of x to every device that sums with this one. It uploads shares with lendShares, and the devices then gather them.
func (g *gradients) send(x []float32) (all [][]handle, err error) {
	shares, err := g.lendShares(x)
	if err != nil {
		return nil, err
	}
	defer g.free(slices.Concat(shares...)...)
	key := purpose{name: "gather floats", sizes: [4]int{len(g.all), len(x)}}
	return g.together(g.once(key, func() program { return gather("f32", len(g.all), len(x)) }), shares)
}

// runOnAll runs a program on the devices that have arguments: on all of them together, or else on this device alone.
func (g *gradients) runOnAll(p program, arguments [][]handle) ([][]handle, error) {
	if len(arguments) > 1 {
		return g.together(p, arguments)
	}
	results, err := g.run(p, arguments[0]...)
	return [][]handle{results}, err
}
