package coordinator

import (
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/internal/clock"
)

// This file judges the disk under a node's raft log. c.writes times every write, and its Health has the figures.

// An election takes six writes in a row, each with two fsyncs: the term and the two parts of a vote, on the candidate and then on a voter.
// Raft gives it between one and two election timeouts.
const (
	fewestWrites  = 5  // a disk is too slow if fewer writes fit into the election timeout
	advisedWrites = 10 // the advised election timeout is as long as this number of writes
	stallTimeouts = 2  // a write has stalled after this number of election timeouts

	idleProbe = 5 * time.Second // time without a write after which a node tests its disk
)

// diskState is what is wrong with a node's disk.
type diskState int

const (
	diskHealthy diskState = iota
	diskSlow
	diskStalled
	diskFailing
)

// diskFault returns the state of the disk, and a message with the fault and its remedy. A single node needs no votes, so its
// disk is never too slow.
func (c *consensus) diskFault() (diskState, string) {
	health := c.diskWatch.Health()
	timeout := c.cfg.electionTimeout()
	// The cases go from the worst to the mildest. Pending is how long the current write has taken so far, and Typical is the median of
	// the last writes. A disk whose writes are always slow has stalled only if this one takes far longer than usual.
	switch {
	case health.Failure != nil:
		return diskFailing, "it cannot write its log: " + health.Failure.Error()
	case health.Pending > stallTimeouts*max(timeout, health.Typical):
		return diskStalled, fmt.Sprintf("its disk has stalled: a write to %s has not ended after %v; check that volume",
			c.cfg.DataDir, health.Pending.Round(time.Second))
	case health.Typical*fewestWrites > timeout && c.hasOthers():
		advised := math.Ceil(advisedWrites * health.Typical.Seconds())
		return diskSlow, fmt.Sprintf("its disk is too slow for elections: a synced write takes %v; use a faster disk, or start all coordinators with "+
			"--election-timeout %.0fs (coordinator.electionTimeout in the Helm chart)", health.Typical.Round(time.Millisecond), advised)
	}
	return diskHealthy, ""
}

// stalled reports whether this node must leave the lead to the others. Raft would not notice, since its heartbeats bypass the disk.
func (c *consensus) stalled() bool {
	if c.diskWatch.Health().Pending <= stallTimeouts*c.cfg.electionTimeout() { // the usual case, for every beat of a worker
		return false
	}
	state, _ := c.diskFault()
	return state == diskStalled && c.hasOthers()
}

// hasOthers reports whether the group has other nodes, or is about to.
func (c *consensus) hasOthers() bool {
	ids, _ := c.memberIDs() // fails only when the node ends
	return len(ids) > 1 || len(c.cfg.Peers) > 1
}

// logDiskFaults logs each change of the disk's state until the node ends.
func (c *consensus) logDiskFaults() {
	logged := diskHealthy
	for clock.Sleep(c.life.ctx, probeInterval) == nil {
		state, fault := c.diskFault()
		if state == logged {
			continue
		}
		if state == diskHealthy {
			c.log.Info("the disk of this coordinator works again")
		} else {
			c.log.Warn("this coordinator reports that " + fault)
		}
		logged = state
	}
}

// probeDisk writes to an idle disk until the node ends. So a fault shows before an election depends on the disk, and is no
// longer reported once it is over.
func (c *consensus) probeDisk() {
	for clock.Sleep(c.life.ctx, probeInterval) == nil {
		health := c.diskWatch.Health()
		electing := c.raft.State() == raft.Candidate // A probe would delay the votes.
		if health.Idle < idleProbe {
			continue
		}
		// A node without others needs no votes, so it probes only to learn that a failure is over.
		preparesForVotes := c.hasOthers() && !electing
		if preparesForVotes || health.Failure != nil {
			_ = c.store.stable.SetUint64([]byte(diskProbe), 0) // diskFault reports the error
		}
	}
}
