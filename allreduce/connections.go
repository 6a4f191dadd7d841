package allreduce

// One TCP stream, and the core that serves it, cannot fill a fast network. The reference is a world of four workers, which fill
// such a network with four connections to each of their three peers.
const (
	referenceConnections = 4
	referencePeers       = 3
	manyWorkers          = 8 // larger worlds have enough peers to need fewer connections to each
)

// ConnectionsPerPeer is how many TCP connections a worker with so many cores opens to each peer on another machine. In total, it has
// at least as many as one of four workers has. A connection gains nothing without a core that writes it and one that reads it.
func ConnectionsPerPeer(world, cores int) int {
	limitOfCores := max(1, cores/2)
	referencePerPeer := min(referenceConnections, limitOfCores)
	referenceTotal := referencePeers * referencePerPeer
	peers := max(1, world-1)
	shareOfTotal := min(limitOfCores, (referenceTotal+peers-1)/peers)
	if world > manyWorkers {
		return shareOfTotal
	}
	return max(referencePerPeer, shareOfTotal)
}
