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
//
// A piece arrives in two stages: uploadPiece copies a share to each device, and insertOn gathers the shares into reducedGradients.
// Between the two, the piece is held. The host's sums are in g.blocks.Sums, which has an element for every weight. trainedIn
// says which of these are trained, window selects a range of the packed vector, and packed extracts its values (packing.go).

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
	shares                   [][]handle // for each device, the buffers that uploadShares has made
}

const (
	// pieceRatio is the least ratio of a piece's size to the number of sums that are not final yet. Each piece costs a collective,
	// so pieces are few and shrink quickly.
	pieceRatio = 3
	// fullPiece is the number of sums that make a piece, however many are not final. A device holds a piece twice for a moment.
	fullPiece = 1 << 25
	// longestTail is the most sums that each device fetches whole from the host. For so few, that is faster than launching a collective.
	longestTail = 1 << 20
)

// Deliver implements multidevice.Receiver. The host's sums are final from the weight with the index finalFrom on. Deliver uploads those
// that the devices lack, if they are enough for a piece. Whatever it leaves is uploaded by deliverRest, before the update.
func (g *gradients) Deliver(finalFrom int) (err error) {
	defer nameStage(&err, "sending gradients") // This prefixes an error with the stage of the step.
	// Moves reports whether the devices can apply the optimizer. If the host must do so, they need no gradients.
	if !host.Moves(g.training) || g.noRoom {
		return nil
	}
	const headOnly = false // Pieces are cut from the vector of all trained weights, including the backbone's.
	active := host.Active(g.blocks, headOnly)
	totalSums := trainedIn(g.training, active).size()                      // number of all sums
	unfinished := trainedIn(g.training, engine.Part{Hi: finalFrom}).size() // those that are not final yet
	ready := totalSums - g.uploadedSums - unfinished                       // those that are final, but not uploaded
	ready -= ready % len(g.receivers())                                    // All devices get equal shares.
	isWorthAPiece := ready > 0 && ready >= min(pieceRatio*unfinished, fullPiece)
	// If all sums are final, the update is about to follow, and deliverRest takes what is left.
	if unfinished == 0 || !isWorthAPiece {
		return nil
	}
	// The first piece needs room for the whole vector and for itself, at 4 bytes each.
	if g.uploadedSums == 0 && !g.hasRoom(4*int64(totalSums+ready)) {
		g.noRoom = true
		return nil
	}
	if err := g.uploadPiece(active, ready); err != nil {
		return err
	}
	// An upload waits for the programs that were launched before it. So a full piece is inserted only after the next upload has
	// begun, and the two overlap. The rounding to equal shares may have made a full piece a few sums shorter than fullPiece.
	if ready >= fullPiece-len(g.receivers()) {
		return nil
	}
	return g.insertHeld()
}

// deliverRest completes the gradients of the active weights on the devices, except for a tail, which fetchTail then uploads.
func (g *gradients) deliverRest(active engine.Part) error {
	trained := trainedIn(g.training, active)
	remaining := trained.size() - g.uploadedSums
	if remaining == 0 { // All sums have been uploaded.
		return g.insertHeld()
	}
	// A short rest is a tail only if earlier pieces have already created the vector into which it goes.
	if g.uploadedSums > 0 && remaining <= longestTail {
		tail := packed(trained.window(0, remaining), active.Of(g.blocks.Sums))
		for _, peer := range g.receivers() {
			peer.tail = tail
		}
		return g.insertHeld()
	}
	if err := g.uploadPiece(active, remaining); err != nil {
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
	// The tail is a piece at offset 0, of which this device has the only share.
	return g.insertOn([]*gradients{g}, &piece{size: len(g.tail), vectorSize: trainedIn(g.training, active).size(), shares: [][]handle{{sent}}})
}

// uploadPiece uploads the n packed sums just before those that are uploaded already. It inserts the piece that was held before, and
// holds the new one. The sums on the host must not change until the next step.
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

// insertOn inserts a piece into reducedGradients on the devices that have its shares, and frees the shares. devices are either all
// receivers, or g alone.
func (g *gradients) insertOn(devices []*gradients, p *piece) error {
	// On a single device, a piece that is the whole vector needs no insertion.
	if p.size == p.vectorSize && len(devices) == 1 {
		g.reducedGradients = p.shares[0][0]
		return nil
	}
	defer g.free(slices.Concat(p.shares...)...)
	isFirstPiece := g.reducedGradients == nil
	// The arguments follow the inputs of insertPieceProgram: the shares, the offset, and the vector unless this piece creates it.
	arguments := make([][]handle, len(devices))
	for d, peer := range devices {
		offset, err := peer.residentInt(p.offset) // The device keeps this buffer, so it is not freed here.
		if err != nil {
			return err
		}
		arguments[d] = append(slices.Clip(p.shares[d]), offset)
		if !isFirstPiece {
			arguments[d] = append(arguments[d], peer.reducedGradients)
		}
	}
	key := programKey{"insert piece", [4]int{len(devices), p.size, p.vectorSize}, isFirstPiece}
	results, err := g.runOnAll(g.programFor(key, func() program {
		return insertPieceProgram(len(devices), p.size, p.vectorSize, isFirstPiece)
	}), arguments)
	if err != nil {
		return err
	}
	// The only result of each device is its new vector, which replaces the old one.
	for d, peer := range devices {
		g.free(peer.reducedGradients)
		peer.reducedGradients = results[d][0]
	}
	return nil
}

// forgetDelivery frees the gradients of an update that have reached the device, and readies it for the next delivery.
func (g *gradients) forgetDelivery() {
	g.free(g.reducedGradients)
	if g.heldPiece != nil {
		g.free(slices.Concat(g.heldPiece.shares...)...)
	}
	g.delivery = delivery{}
}

// insertPieceProgram returns the program that gathers n floats, and writes them into a vector of vectorSize. For the first piece, the
// program creates that vector.
func insertPieceProgram(devices, n, vectorSize int, isFirstPiece bool) program {
	b := &builder{function: &function{}}
	gathered := b.allGatherInput("f32", n, devices)
	offset := b.input("i32", 1)
	if isFirstPiece {
		return b.program(b.amongZeros(vectorSize, offset, gathered))
	}
	vector := b.input("f32", vectorSize)
	b.donate(vector, 0) // The result may take over the memory of the vector.
	return b.program(b.insert(vector, offset, gathered))
}

// insert returns the vector x with values written from the index at on. Unlike in overwrite, that index is known only when the
// program runs. at is a vector of one number, which reshape makes a scalar.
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

// uploadShares starts to copy x to the receivers. It returns up to two buffers for each: its equal share of x, and the remainder of
// that division, which all get. The caller frees them. x must not change until the next step.
func (g *gradients) uploadShares(x []float32) ([][]handle, error) {
	devices := g.receivers()
	shareSize := len(x) / len(devices)
	shares := make([][]handle, len(devices))
	for d, peer := range devices {
		for _, part := range [][]float32{x[shareSize*d:][:shareSize], x[shareSize*len(devices):]} {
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

// uploadToAll gives all of x to every device that sums with this one. It uploads shares with uploadShares, and the devices then
// gather them. The result has one buffer for each device, which the caller frees.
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
