package allreduce

// One TCP stream, and the core that serves it, cannot fill a fast network. Four workers fill such a network with four
// connections to each of their three peers.
const (
	amongFour   = 4
	peersOfFour = 3
	manyWorkers = 8 // larger worlds have enough peers to need fewer connections to each
)

// ConnectionsPerPeer is how many TCP connections a worker with so many cores opens to each peer on another machine. In total, it has
// at least as many as one of four workers has. A connection gains nothing without a core that writes it and one that reads it.
func ConnectionsPerPeer(world, cores int) int {
	// pairs is the number of connections that the cores can serve. usual is what one of four workers opens to each peer, and
	// filling is the number for each peer that gives the same total in this world.
	pairs := max(1, cores/2)
	usual := min(amongFour, pairs)
	peers := max(1, world-1)
	filling := min(pairs, (peersOfFour*usual+peers-1)/peers)
	if world > manyWorkers {
		return filling
	}
	return max(usual, filling)
}
