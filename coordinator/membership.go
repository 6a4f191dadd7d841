package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/clock"
)

const (
	discoveryTimeout = 250 * time.Millisecond // how long to wait for the other nodes' answers
	probeInterval    = time.Second            // how often a leader, or a node without one, asks which nodes are there
)

// membership keeps this node in its group of coordinators and, on the leader, adds and removes other nodes (reconfigure.go).
// The members of runs are the concern of admission.
//
// There is one way into a group: its leader adds a node that asks, if that is one of the leader's peers or an operator has
// named it. This is how groups grow, and how a node that lost its data returns. A group is bootstrapped with a single node:
// the first of the peers by id, once all of them have answered that they belong to none. The data directory says who is a
// member; the peers are only where to ask.
type membership struct {
	cfg       Config
	log       hclog.Logger
	life      *lifecycle
	consensus *consensus

	instance string                      // distinguishes this process from another one with the same id
	admitted atomic.Bool                 // this node takes part in raft: it is a member, or the leader is adding it
	accepted atomic.Bool                 // this node's membership was committed, so a leader that omits it has removed it
	heard    atomic.Pointer[[]api.Hello] // the answers to this node's last probe; nil unless it leads
	invited  map[string]string           // nodes that may join besides the peers, id to host:port; used only by answerChange
}

// start checks the stored group against the configuration. It bootstraps a single node at once, and lets a node with peers
// join in the background.
func (m *membership) start() error {
	storedIDs, err := m.consensus.memberIDs()
	if err != nil {
		return err
	}
	hasOtherPeers := len(m.cfg.Peers) > 1 // The peers, if any are given, include this node.
	// An earlier start may have been interrupted while the leader was adding this node. Its log then need not list it yet.
	joining := hasOtherPeers && m.wasJoining()
	isNew := len(storedIDs) == 0 // The data directory belongs to no group.
	switch {
	case !isNew && !slices.Contains(storedIDs, m.cfg.ID) && !joining:
		return fmt.Errorf("coordinator %s: it is not in the group of %s, to which the data directory %s belongs: if it was removed and shall return, empty the directory and run 'metrix coordinators add'",
			m.cfg.ID, strings.Join(storedIDs, ", "), m.cfg.DataDir)
	case len(storedIDs) > 1 && len(m.cfg.Peers) == 0:
		return fmt.Errorf("coordinator %s: the data directory %s belongs to a group of %s: give --peers",
			m.cfg.ID, m.cfg.DataDir, strings.Join(storedIDs, ", "))
	}
	// A node that runs alone makes sure that no other group on this NATS server has its group's name.
	if !hasOtherPeers && len(storedIDs) < 2 {
		if err := m.checkNameFree(); err != nil {
			return err
		}
	}
	m.admitted.Store(joining || !isNew)
	switch {
	// The node has peers, and is new or has not finished joining.
	case joining, isNew && hasOtherPeers:
		m.life.running.Go(m.join)
	// The node is new and alone, so it creates the group.
	case isNew:
		err = m.bootstrap()
	// The node is the only one of its stored group, and need not wait for an election timeout.
	case len(storedIDs) == 1:
		m.accepted.Store(true)
		err = m.consensus.campaign()
	default:
		// The node returns to a group of several, and raft finds the leader.
		m.accepted.Store(true)
	}
	if len(m.cfg.Peers) > 0 {
		m.life.running.Go(m.monitor)
	}
	return err
}

// monitor checks, whenever there is no leader, whether this node has been removed or has to recover the group, and fails the node if so.
// A group needs recovery if at least half of its nodes have lost their data (mustRescue). ErrRescue asks for a restart that does so.
func (m *membership) monitor() {
	rescueProbes := 0 // consecutive probes for which mustRescue was true
	for {
		if clock.Sleep(m.life.ctx, probeInterval) != nil {
			return
		}
		if _, leader := m.consensus.raft.LeaderWithID(); leader != "" {
			rescueProbes = 0
			continue
		}
		// This is read before the probe. Otherwise an answer from before this node was added could be taken for its removal.
		accepted := m.accepted.Load()
		answers, err := m.discoverLeader()
		if err != nil {
			continue // NATS is unreachable
		}
		if m.mustRescue(answers) {
			rescueProbes++
		} else {
			rescueProbes = 0
		}
		if rescueProbes == rescueAfter {
			m.life.fail(ErrRescue)
			return
		}
		for _, hello := range answers {
			// A leader that does not list this node, although its membership was once committed, has removed it.
			if accepted && hello.Leading && len(hello.Nodes) > 0 && !slices.Contains(hello.Nodes, m.cfg.ID) {
				m.life.fail(fmt.Errorf("coordinator %s was removed from the group %s: if it shall return, empty its data directory and run 'metrix coordinators add'", m.cfg.ID, m.cfg.Group))
				return
			}
		}
	}
}

// discoverLeader asks all nodes of the group who they are. It returns the answers by id as soon as the leader's is among
// them, or after discoveryTimeout.
func (m *membership) discoverLeader() (map[string]api.Hello, error) {
	ctx, cancel := context.WithTimeout(m.life.ctx, discoveryTimeout)
	defer cancel()
	answers := map[string]api.Hello{}
	err := api.Greet(ctx, m.cfg.NATS, m.cfg.Group, func(hello api.Hello) bool {
		answers[hello.ID] = hello
		return !hello.Leading // Greet stops at false.
	})
	return answers, err
}

// hello returns this node's answer to discovery.
func (m *membership) hello() api.Hello {
	c := m.consensus
	hello := api.Hello{
		ID:       m.cfg.ID,
		Leading:  c.leading(),
		Empty:    c.raft.LastIndex() == 0 && !m.admitted.Load(),
		Version:  api.Version,
		Instance: m.instance,
		Index:    c.raft.AppliedIndex(),
		Last:     c.raft.LastIndex(),
		Fault:    m.faultOf(m.cfg.ID),
	}
	if hello.Leading {
		hello.Nodes, _ = c.memberIDs() // fails only when the node ends
	}
	return hello
}
