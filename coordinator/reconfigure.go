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

// answerChange adds or removes a node at the request of that node or of an operator. Only the leadership loop calls it, one
// request at a time, so that a retry cannot overtake the original. data is an encoded api.Admission, whose Node is the node's id.
//
// An operator's request has Address, which invites a node, or Remove. A node without a log asks for itself twice: first without
// Open, while its raft port is closed, to have any old membership removed, and then with Open, to be added as a voter.
func (m *membership) answerChange(data []byte) api.Reply {
	request, err := api.Decode[api.Admission](data)
	if err == nil && m.consensus.stream == nil { // A single node has no network transport for raft.
		err = errors.New("the leader was started without --peers and --raft-addr, so its group cannot change")
	}
	if err != nil {
		return refuse(err)
	}
	err = m.applyChange(request)
	switch {
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return m.consensus.notLeader() // This reply makes the client retry with the new leader.
	case err != nil:
		return refuse(err)
	}
	return api.Reply{}
}

// applyChange carries out a request of an operator or of a node.
func (m *membership) applyChange(request api.Admission) error {
	ids, err := m.consensus.memberIDs()
	if err != nil {
		return err
	}
	switch {
	case request.Address != "":
		return m.invite(request.Node, request.Address)
	case request.Remove && request.Node == m.cfg.ID && len(ids) > 1: // The leader does not remove itself.
		// It hands over the leadership, and the client's retry reaches the next leader, which removes this node.
		m.consensus.transferLeadership()
		return raft.ErrNotLeader
	case request.Remove:
		return m.remove(request.Node, ids)
	}
	return m.admit(request, slices.Contains(ids, request.Node))
}

// invite lets a node join that is not among the peers. The node must still ask. The invitation is only in this node's memory, so
// another leader does not know of it.
func (m *membership) invite(node, address string) error {
	if err := validatePeer(node, address); err != nil {
		return err
	}
	m.invited[node] = address
	return nil
}

// admit answers the request of a node that wants to join. isMember says whether raft's configuration lists it.
//
// RemoveServer and AddVoter, here and in remove, change that configuration. Their argument 0 makes the change unconditional, and
// enqueuePatience is how long a busy raft may take to accept it. Error waits for the outcome.
func (m *membership) admit(request api.Admission, isMember bool) error {
	id := raft.ServerID(request.Node)
	address := m.addressOf(request.Node)
	switch {
	case request.Node == m.cfg.ID:
		return errors.New("it has the same id as the leader: give every coordinator an id of its own")
	case address == "":
		return fmt.Errorf("%.80q is not among the leader's peers: run 'metrix coordinators add'", request.Node)
	case isMember && !request.Open: // This is the first request, of a node that is still listed.
		m.log.Warn("a coordinator has lost its data and joins the group again", "id", id)
		// The removal drops the node's address from raft's configuration, so it is kept for the second request.
		m.invited[request.Node] = address
		return m.consensus.raft.RemoveServer(id, 0, enqueuePatience).Error()
	case !isMember && request.Open: // This is the second request.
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
	remaining := slices.Delete(slices.Clone(ids), i, i+1)
	if len(remaining) == 0 {
		return errors.New("it is the only coordinator of the group")
	}
	// Greet asks all nodes of the group who they are, over NATS. Those that answer in time are running.
	ctx, cancel := context.WithTimeout(m.life.ctx, discoveryTimeout)
	defer cancel()
	answered := map[string]bool{}
	majority := len(remaining)/2 + 1
	err := api.Greet(ctx, m.cfg.NATS, m.cfg.Group, func(hello api.Hello) bool {
		if slices.Contains(remaining, hello.ID) {
			answered[hello.ID] = true
		}
		return len(answered) < majority // Greet listens for as long as this is true.
	})
	if err != nil || len(answered) < majority {
		return errors.Join(err, fmt.Errorf("only %d of the other %d coordinators answer, and they need a majority: start them first", len(answered), len(remaining)))
	}
	m.log.Info("a coordinator is removed from the group, as an operator asked", "id", node)
	return m.consensus.raft.RemoveServer(raft.ServerID(node), 0, enqueuePatience).Error()
}
