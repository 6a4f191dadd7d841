package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

// This file has the leader's side of adding and removing coordinators. A member is here a node in raft's configuration, and never a
// worker. The peers are the nodes that --peers lists.

// change adds or removes a node at the request of that node or of an operator. Only the leadership loop calls it, one
// request at a time, so that a retry cannot overtake the original.
//
// An operator's request has Address, which invites a node, or Remove. A node without a log asks for itself twice: first without
// Open, while its raft port is closed, to have any old membership removed, and then with Open, to be added as a voter.
func (m *membership) change(data []byte) api.Reply {
	a, err := api.Decode[api.Admission](data)
	if err == nil && m.consensus.stream == nil { // A single node has no network transport for raft.
		err = errors.New("the leader was started without --peers and --raft-addr, so its group cannot change")
	}
	if err != nil {
		return refuse(err)
	}
	err = m.applyChange(a)
	switch {
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return m.consensus.notLeader() // the client retries
	case err != nil:
		return refuse(err)
	}
	return api.Reply{}
}

// applyChange carries out a request of an operator or of a node.
func (m *membership) applyChange(a api.Admission) error {
	ids, err := m.consensus.memberIDs()
	if err != nil {
		return err
	}
	switch {
	case a.Address != "":
		return m.invite(a.Node, a.Address)
	case a.Remove && a.Node == m.cfg.ID && len(ids) > 1: // The leader does not remove itself.
		m.consensus.transferLeadership() // the next leader removes this node
		return raft.ErrNotLeader
	case a.Remove:
		return m.remove(a.Node, ids)
	}
	return m.admit(a, slices.Contains(ids, a.Node))
}

// invite lets a node join that is not among the peers.
func (m *membership) invite(node, address string) error {
	if err := validatePeer(node, address); err != nil {
		return err
	}
	m.invited[node] = address
	return nil
}

// admit answers the request of a node that wants to join. isMember says whether raft's configuration lists it.
func (m *membership) admit(a api.Admission, isMember bool) error {
	id := raft.ServerID(a.Node)
	address := m.addressOf(a.Node)
	switch {
	case a.Node == m.cfg.ID:
		return errors.New("it has the same id as the leader: give every coordinator an id of its own")
	case address == "":
		return fmt.Errorf("%.80q is not among the leader's peers: run 'metrix coordinators add'", a.Node)
	case isMember && !a.Open:
		m.log.Warn("a coordinator has lost its data and joins the group again", "id", id)
		// The removal drops the node's address from raft's configuration, so it is kept for the second request.
		m.invited[a.Node] = address
		return m.consensus.raft.RemoveServer(id, 0, enqueuePatience).Error()
	case !isMember && a.Open:
		m.log.Info("a coordinator joins the group", "id", id, "address", address)
		return m.consensus.raft.AddVoter(id, raft.ServerAddress(address), 0, enqueuePatience).Error()
	}
	return nil // The group is already as the request wants it.
}

// addressOf returns the address with which a node was invited, or else the one in the peers or in raft's configuration, or "".
func (m *membership) addressOf(node string) string {
	if address := m.invited[node]; address != "" {
		return address
	}
	address, _ := m.consensus.stream.ServerAddr(raft.ServerID(node)) // It is empty for an unknown node.
	return string(address)
}

// remove removes a node from the group if a majority of the others is running. ids lists the members. It is idempotent.
func (m *membership) remove(node string, ids []string) error {
	delete(m.invited, node)
	i := slices.Index(ids, node)
	if i < 0 {
		return nil
	}
	rest := slices.Delete(slices.Clone(ids), i, i+1)
	if len(rest) == 0 {
		return errors.New("it is the only coordinator of the group")
	}
	ctx, cancel := context.WithTimeout(m.life.ctx, discoveryTimeout)
	defer cancel()
	answers := map[string]bool{}
	majority := len(rest)/2 + 1
	err := api.Greet(ctx, m.cfg.NATS, m.cfg.Group, func(hello api.Hello) bool {
		if slices.Contains(rest, hello.ID) {
			answers[hello.ID] = true
		}
		return len(answers) < majority // Greet listens for as long as this is true.
	})
	if err != nil || len(answers) < majority {
		return errors.Join(err, fmt.Errorf("only %d of the other %d coordinators answer, and they need a majority: start them first", len(answers), len(rest)))
	}
	m.log.Info("a coordinator is removed from the group, as an operator asked", "id", node)
	return m.consensus.raft.RemoveServer(raft.ServerID(node), 0, enqueuePatience).Error()
}
