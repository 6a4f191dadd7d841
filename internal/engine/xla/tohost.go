package xla

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/host"
)

// Gradients are downloaded only if the host asks for them. Those that are complete by then are downloaded at once, and the others as soon
// as they are complete. The device copies them while it computes the next ones.
//
// The receiver g holds the gradients of a step on one device, and an exactSum those that become complete together (sums.go). A part is
// a range of the host's vector Blocks.Sums, which begins with the gradients of the backbone, the head and the proxies, in this order.
// The statistics and the caller's figures follow them. Training.Short rounds each shard's gradients to about 15 bits.
//
// An exactSum has the gradients of the shard in progress as floats (shardFloats), and those of finished shards as integers. A device
// with a single shard may never make integers. If some weights are frozen, the device's vector is packed: it has only trainedParts.
// A sum in this file is an exactSum, unless the name Blocks.Sums is given. rangecheck.go checks the range of the summands.

// Reduce implements engine.Replica. allReduce adds the other workers' summands, and is nil for a worker without peers. If the part has
// gradients, Reduce first decides whether they stay on the device in this step. What does not stay is downloaded, and package host
// reduces it into Blocks.Sums.
func (g *gradients) Reduce(part engine.Part, allReduce func(engine.Summands) error) error {
	blocks, training := g.blocks, g.training
	if hasGradients := part.Lo < blocks.Proxies.Hi; hasGradients {
		hasPeers := allReduce != nil
		g.setStaysOnDevice(hasPeers)
	}
	if g.staysOnDevice { // Only what follows the device's gradients is left to reduce.
		part.Lo = max(part.Lo, g.deviceGradientsEnd())
	}
	if part.Lo >= part.Hi {
		return nil
	}
	// The device has summed the gradients before this offset. The host already has all that follows.
	if part.Lo < g.deviceGradientsEnd() {
		if err := g.fetchSums(part); err != nil {
			return err
		}
	}
	// The host's sums of the proxies may be left over from an earlier step.
	if part.Lo < blocks.Proxies.Hi && part.Hi > blocks.Proxies.Lo {
		g.clearStaleProxies()
	}
	// What follows the backbone has its exact sums in Blocks.Exact. The backbone's gradients have arrived as floats in Blocks.Sums if the
	// worker has a single shard, and otherwise as exact sums in hostBackboneSums. host.Reduce takes exact sums and
	// then floats, of which either may be nil.
	switch {
	case part.Lo >= blocks.Backbone.Hi:
		return host.Reduce(blocks, training, part, blocks.ExactOf(part), nil, allReduce)
	case g.hasSingleShard():
		return g.reduceFloats(part, allReduce)
	}
	return host.Reduce(blocks, training, part, g.hostBackboneSums[part.Lo:part.Hi], nil, allReduce)
}

// setStaysOnDevice records, for the range check and the update, whether the step's gradients stay on the device. They do unless the
// host needs them: to send them to peers, for an update that only the host implements, or to scale them (package gradscale).
func (g *gradients) setStaysOnDevice(hasPeers bool) {
	deviceUpdates := host.Moves(g.training)
	g.staysOnDevice = !hasPeers && deviceUpdates && !g.training.Scaled
}

// reduceFloats is Reduce for the floats of a single shard. With Training.Short, the device has rounded them, and the host must not
// round again: gradients are rounded in groups, and the host's groups begin at other offsets than those of a leg.
func (g *gradients) reduceFloats(part engine.Part, allReduce func(engine.Summands) error) error {
	b, unrounded := g.blocks, *g.training
	unrounded.Short = false
	if allReduce == nil || !g.training.Short {
		return host.Reduce(b, &unrounded, part, nil, part.Of(b.Sums), allReduce)
	}
	return host.Reduce(b, &unrounded, part, nil, part.Of(b.Sums), func(own engine.Summands) error {
		// The wrapper has only the methods of engine.Summands, and so hides that own is floats. The summands then travel as integers,
		// which take fewer bytes once they are rounded.
		return allReduce(struct{ engine.Summands }{own})
	})
}

// fetchSums downloads the sums of the gradients in a part, and waits until they have reached the host. They must be complete. It
// returns exact.ErrRange if a summand was out of range.
func (g *gradients) fetchSums(part engine.Part) (err error) {
	defer nameStage(&err, "fetching gradients")
	// Joined devices first add up their sums among themselves (devicesums.go), unless a link sums for all workers.
	if g.joined && g.link == nil {
		err = g.Total()
	}
	var needed []*exactSum
	g.mu.Lock()
	g.hostAsked = true // From now on, the other sums of the step are downloaded as soon as they are complete.
	keepPinned(g, "sums", g.blocks.Sums)
	keepPinned(g, "exact sums", g.blocks.Exact)
	// The sums with trained weights in the part are waited for. The download of any other sum starts too, if that sum is complete.
	for i := range g.sums {
		x := &g.sums[i]
		overlap := engine.Part{Lo: max(x.part.Lo, part.Lo), Hi: min(x.part.Hi, part.Hi)}
		isNeeded := len(trainedIn(g.training, overlap)) > 0 // a leg that has only frozen weights in the part may not be complete yet
		if isNeeded {
			needed = append(needed, x)
		}
		if isNeeded || g.hasAllSummands(x) {
			err = errors.Join(err, g.downloadSum(x))
		}
	}
	g.mu.Unlock()
	for _, x := range needed {
		err = errors.Join(err, x.awaitDownloads(), g.checkRange(x))
		if x.shardsLeft == 0 && x.integers == nil { // The floats of a single shard are on the host now.
			g.free(x.shardFloats)
			x.shardFloats = nil
		}
	}
	return err
}

// hasAllSummands reports whether a sum is complete: it has all shards of this device, and those of the others if devices are joined.
// It has those once it has become a share of the sum over all devices.
func (g *gradients) hasAllSummands(x *exactSum) bool {
	awaitsOtherDevices := g.joined && !x.isShare
	return x.shardsLeft <= 0 && !awaitsOtherDevices
}

// downloadSum starts the download of a complete sum, once. Of a sum over all devices, each device copies its own share.
func (g *gradients) downloadSum(x *exactSum) (err error) {
	if x.downloadBegun {
		return nil
	}
	x.downloadBegun = true
	if x.integers == nil { // The device has had a single shard, or none.
		return g.downloadFloats(x)
	}
	shares := []*exactSum{x}
	if x.isShare {
		shares = nil
		for _, peer := range g.allDevices {
			shares = append(shares, peer.sumOf(x.part))
		}
	}
	dst := g.hostSums(x.part)
	if x.trainedParts == nil {
		return g.downloadShares(dst, shares)
	}
	// Some weights of the part are frozen, so the device's vector is packed, and the host spreads it out when it has arrived.
	values := make([]int64, x.size())
	x.afterDownload = func() { unpack(x.trainedParts, dst, values) }
	return g.downloadShares(values, shares)
}

// downloadFloats starts the download of a single shard's gradients, if there are any. They are rounded and packed as the gradients of
// several shards are.
func (g *gradients) downloadFloats(x *exactSum) error {
	if x.shardFloats == nil {
		return nil
	}
	// The summand describes the floats, and is the key of their program. g.rounds says whether Training.Short applies to the part.
	summand := x.floatSummand(g.rounds(x.part))
	if needsRounding, needsPacking := summand.short, summand.trained != nil; needsRounding || needsPacking {
		floats, err := g.runSingle(g.programFor(programKey{name: "floats", more: fmt.Sprint(summand)},
			func() program { return roundAndPackProgram(summand) }), x.shardFloats)
		if err != nil {
			return err
		}
		g.free(x.shardFloats)
		x.shardFloats = floats
	}
	dst := x.part.Of(g.blocks.Sums)
	if x.trainedParts == nil {
		return startDownload(&x.downloads, g.client, dst, x.shardFloats)
	}
	// A packed vector is spread out when it has arrived, as in downloadSum.
	values := make([]float32, x.size())
	x.afterDownload = func() { unpack(x.trainedParts, dst, values) }
	return startDownload(&x.downloads, g.client, values, x.shardFloats)
}

// downloadShares starts the download of a sum. shares has each device's equal share of it, or else the whole sum alone. The remainder
// of the division comes last. The sum shares[0] tracks the copies of all devices. It also gets the largest magnitude among the
// summands, in hostLargest, for checkRange.
func (g *gradients) downloadShares(to []int64, shares []*exactSum) error {
	x, shareLen := shares[0], len(to)/len(shares)
	x.hostLargest = make([]int32, 1)
	err := startDownload(&x.downloads, g.client, x.hostLargest, x.largestBits)
	for d, share := range shares {
		err = errors.Join(err, startDownload(&x.downloads, g.client, to[shareLen*d:][:shareLen], share.integers))
	}
	if x.remainder != nil {
		err = errors.Join(err, startDownload(&x.downloads, g.client, to[shareLen*len(shares):], x.remainder))
	}
	return err
}

// hostSums returns the host's memory into which the exact sums of a part are about to be downloaded. For the proxies, it records that
// download, so that clearStaleProxies leaves them alone.
func (g *gradients) hostSums(part engine.Part) []int64 {
	if part.Lo >= g.blocks.Backbone.Hi {
		g.proxiesOnHost = g.proxiesOnHost || part == g.blocks.Proxies
		return g.blocks.ExactOf(part)
	}
	if g.hostBackboneSums == nil {
		g.hostBackboneSums = make([]int64, g.blocks.Backbone.Len())
		keepPinned(g, "trunk", g.hostBackboneSums)
	}
	return g.hostBackboneSums[part.Lo:part.Hi]
}

// startDownload starts to copy a buffer to the host, and adds the end of that copy to events. c may be the client of any of the
// worker's devices. to must not be used until the events have been awaited.
func startDownload[E element](events *pendingEvents, c *client, to []E, from handle) error {
	c = c.ownerOf(from)
	event, err := beginDownload(c, to, from)
	*events = append(*events, deviceEvent{c, event})
	return err
}

// deviceEvent is the event at which a copy or a program ends, with the client of its device.
type deviceEvent struct {
	*client
	event handle
}

// pendingEvents are events that nobody has waited for yet.
type pendingEvents []deviceEvent

// await waits for all events, and empties the list. It returns the first error.
func (p *pendingEvents) await() (err error) {
	for _, pending := range *p {
		err = cmp.Or(err, pending.await(pending.event)) // This await is the embedded client's.
	}
	*p = nil
	return err
}

// awaitDownloads waits until the downloads of a sum have reached their place on the host.
func (x *exactSum) awaitDownloads() error {
	err := x.downloads.await()
	if x.afterDownload != nil {
		x.afterDownload()
		x.afterDownload = nil
	}
	return err
}
