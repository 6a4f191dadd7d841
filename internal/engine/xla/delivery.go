package xla

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
)

// The gradients that were summed over all workers return to the devices in pieces, while the hosts' all-reduce still sums the gradients
// of the first layers. So the packed vector fills from its end. Each device gets its share of a piece from the host, and the other
// shares from its peers. Only the last piece waits for the end of the all-reduce.
//
// A sum is here the gradient of one trained weight, summed over all workers. The receiver g holds the gradients of one device (sums.go).
// On the first device, a step calls Deliver any number of times, and then deliverRest. Each device then calls fetchTail before its update.
// The tail is the last sums to arrive, which are at the beginning of the vector.

// delivery holds the gradients of an update, as far as they have reached a device.
type delivery struct {
	reducedGradients handle    // the gradients on the device, as a packed vector
	tail             []float32 // the beginning of reducedGradients, if the device has yet to fetch it by itself

	// Only the first device keeps the following fields, for all devices.

	uploadedSums int    // how many sums at the end of reducedGradients have been uploaded
	heldPiece    *piece // a piece that has been uploaded, but is not yet part of reducedGradients
	noRoom       bool   // the device has no room for pieces in this step
}

// piece is a range of the packed sums: size sums from the index offset on, in a vector of vectorSize.
type piece struct {
	offset, size, vectorSize int
	shares                   [][]handle // by device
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
	const headOnly = false
	active := host.Active(g.blocks, headOnly)
	all := trainedIn(g.training, active).size()                    // number of all sums
	missing := trainedIn(g.training, engine.Part{Hi: from}).size() // those that are not final yet
	ready := all - g.uploadedSums - missing                        // those that are final, but not uploaded
	ready -= ready % len(g.receivers())                            // All devices get equal shares.
	isWorthAPiece := ready > 0 && ready >= min(pieceRatio*missing, fullPiece)
	// If nothing is missing, the update is about to follow, and deliverRest takes what is left.
	if missing == 0 || !isWorthAPiece {
		return nil
	}
	// The first piece needs room for the whole vector and for itself, at 4 bytes each.
	if g.uploadedSums == 0 && !g.hasRoom(4*int64(all+ready)) {
		g.noRoom = true
		return nil
	}
	if err := g.uploadPiece(active, ready); err != nil {
		return err
	}
	// A copy waits for the programs that were launched before it. So a long piece stays held, and the next copy overlaps with its
	// collective. A full piece may have lost a few sums to the equal shares.
	if ready >= fullPiece-len(g.receivers()) {
		return nil
	}
	return g.insertHeld()
}

// deliverRest completes the gradients of the active weights on the devices, except for a tail, which fetchTail then uploads.
func (g *gradients) deliverRest(active engine.Part) error {
	trained := trainedIn(g.training, active)
	n := trained.size() - g.uploadedSums
	if n == 0 { // All sums have been uploaded.
		return g.insertHeld()
	}
	// A short rest is a tail only if earlier pieces have already created the vector into which it goes.
	if g.uploadedSums > 0 && n <= longestTail {
		tail := packed(trained.window(0, n), active.Of(g.blocks.Sums))
		for _, peer := range g.receivers() {
			peer.tail = tail
		}
		return g.insertHeld()
	}
	if err := g.uploadPiece(active, n); err != nil {
		return err
	}
	return g.insertHeld()
}

// fetchTail completes the gradients of the active weights on this device.
func (g *gradients) fetchTail(active engine.Part) error {
	if g.tail == nil {
		return nil
	}
	sent, err := uploadForStep(g, g.client, g.tail)
	if err != nil {
		return err
	}
	return g.insertOn([]*gradients{g}, &piece{size: len(g.tail), vectorSize: trainedIn(g.training, active).size(), shares: [][]handle{{sent}}})
}

// uploadPiece uploads the n packed sums that precede the sums on the devices, inserts the piece that was held before, and holds the
// new one. The sums on the host must not change until the next step.
func (g *gradients) uploadPiece(active engine.Part, n int) (err error) {
	trained := trainedIn(g.training, active)
	p := &piece{offset: trained.size() - g.uploadedSums - n, size: n, vectorSize: trained.size()}
	p.shares, err = g.uploadShares(packed(trained.window(p.offset, p.offset+n), active.Of(g.blocks.Sums)))
	if err != nil {
		return err
	}
	err = g.insertHeld()
	g.heldPiece = p
	g.uploadedSums += n
	return err
}

// insertHeld inserts the held piece, if there is one, into reducedGradients on all receivers.
func (g *gradients) insertHeld() error {
	p := g.heldPiece
	g.heldPiece = nil
	if p == nil {
		return nil
	}
	return g.insertOn(g.receivers(), p)
}

// insertOn inserts a piece into reducedGradients on the devices that have its shares, and frees the shares.
func (g *gradients) insertOn(devices []*gradients, p *piece) error {
	// On a single device, a piece that is the whole vector needs no insertion.
	if p.size == p.vectorSize && len(devices) == 1 {
		g.reducedGradients = p.shares[0][0]
		return nil
	}
	defer g.free(slices.Concat(p.shares...)...)
	first := g.reducedGradients == nil
	arguments := make([][]handle, len(devices))
	for d, peer := range devices {
		offset, err := peer.residentInt(p.offset)
		if err != nil {
			return err
		}
		arguments[d] = append(slices.Clip(p.shares[d]), offset)
		if !first {
			arguments[d] = append(arguments[d], peer.reducedGradients)
		}
	}
	key := programKey{"insert piece", [4]int{len(devices), p.size, p.vectorSize}, first}
	results, err := g.runOnAll(g.programFor(key, func() program { return insertPieceProgram(len(devices), p.size, p.vectorSize, first) }), arguments)
	if err != nil {
		return err
	}
	for d, peer := range devices {
		g.free(peer.reducedGradients)
		peer.reducedGradients = results[d][0]
	}
	return nil
}

// forgetDelivery frees the gradients of an update that have reached the device.
func (g *gradients) forgetDelivery() {
	g.free(g.reducedGradients)
	if g.heldPiece != nil {
		g.free(slices.Concat(g.heldPiece.shares...)...)
	}
	g.delivery = delivery{}
}

// insertPieceProgram returns the program that gathers n floats, and writes them into a vector of vectorSize. For the first piece, the
// program creates that vector.
func insertPieceProgram(devices, n, vectorSize int, first bool) program {
	b := &builder{function: &function{}}
	piece := b.allGatherInput("f32", n, devices)
	at := b.input("i32", 1)
	if first {
		return b.program(b.amongZeros(vectorSize, at, piece))
	}
	vector := b.input("f32", vectorSize)
	b.donate(vector, 0) // The result may take over the memory of the vector.
	return b.program(b.insert(vector, at, piece))
}

// insert is like overwrite, for a position that is known only when the program runs.
func (b *builder) insert(x, at, values tensor) tensor {
	if values.size() == x.size() {
		return values
	}
	return b.op("dynamic_update_slice", "", x.dtype, x.dims, x, values, b.reshape(at))
}

// amongZeros is insert into a vector of n zeros.
func (b *builder) amongZeros(n int, at, values tensor) tensor {
	zero := b.convert(values.dtype, b.intConstant(tensor{dtype: "i32"}, 0))
	return b.insert(b.broadcast(zero, tensor{dims: []int{n}}), at, values)
}

// receivers returns the devices to which the first device sends: all devices that sum together, or else only itself.
func (g *gradients) receivers() []*gradients {
	if !g.joined {
		return []*gradients{g}
	}
	all := make([]*gradients, len(g.allDevices))
	for d, peer := range g.allDevices {
		all[d] = peer.gradients
	}
	return all
}

// uploadShares starts to copy x to the receivers. Each gets its share, and all get the remainder. x must not change until the next step.
func (g *gradients) uploadShares(x []float32) ([][]handle, error) {
	devices := g.receivers()
	n := len(x) / len(devices)
	shares := make([][]handle, len(devices))
	for d, peer := range devices {
		for _, part := range [][]float32{x[n*d:][:n], x[n*len(devices):]} {
			if len(part) == 0 {
				continue
			}
			sent, err := uploadForStep(g, peer.client, part)
			if err != nil {
				g.free(slices.Concat(shares...)...)
				return nil, err
			}
			shares[d] = append(shares[d], sent)
		}
	}
	return shares, nil
}

// uploadToAll gives all of x to every device that sums with this one. It uploads shares with uploadShares, and the devices then gather them.
func (g *gradients) uploadToAll(x []float32) (all [][]handle, err error) {
	shares, err := g.uploadShares(x)
	if err != nil {
		return nil, err
	}
	defer g.free(slices.Concat(shares...)...)
	key := programKey{name: "gather floats", sizes: [4]int{len(g.allDevices), len(x)}}
	return g.runCollective(g.programFor(key, func() program { return allGatherProgram("f32", len(g.allDevices), len(x)) }), shares)
}

// runOnAll runs a program on the devices that have arguments: on all of them together, or else on this device alone.
func (g *gradients) runOnAll(p program, arguments [][]handle) ([][]handle, error) {
	if len(arguments) > 1 {
		return g.runCollective(p, arguments)
	}
	results, err := g.run(p, arguments[0]...)
	return [][]handle{results}, err
}
