package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

// change adds or removes a node at the request of that node or of an operator. Only the leadership loop calls it, one
// request at a time, so that a retry cannot overtake the original.
//
// An operator's request has Address, which invites a node, or Remove. A node without a log asks for itself twice: first without
// Open, while its raft port is closed, to have any old membership removed, and then with Open, to be added as a voter.
func (m *membership) change(data []byte) api.Reply {
	a, err := api.Decode[api.Admission](data)
	if err == nil && m.consensus.stream == nil {
		err = errors.New("the leader was started without --peers and --raft-addr, so its group cannot change")
	}
	if err != nil {
		return refuse(err)
	}
	ids, err := m.consensus.memberIDs()
	id, member := raft.ServerID(a.Node), slices.Contains(ids, a.Node)
	// The node's address is the one with which it was invited, or else the one in the peers or in raft's configuration.
	address := m.invited[a.Node]
	if known, unknown := m.consensus.stream.ServerAddr(id); address == "" && unknown == nil {
		address = string(known)
	}
	// The requests of operators come first. From the case of the leader's own id on, the request is a node's own. A node's request
	// that matches no case needs no change, and succeeds.
	switch {
	case err != nil:
	case a.Address != "":
		if err = validatePeer(a.Node, a.Address); err == nil {
			m.invited[a.Node] = a.Address
		}
	case a.Remove && a.Node == m.cfg.ID && len(ids) > 1:
		m.consensus.transferLeadership() // the next leader removes this node
		return m.consensus.notLeader()
	case a.Remove:
		err = m.remove(a.Node, ids)
	case a.Node == m.cfg.ID:
		err = errors.New("it has the same id as the leader: give every coordinator an id of its own")
	case address == "":
		err = fmt.Errorf("%.80q is not among the leader's peers: run 'metrix coordinators add'", a.Node)
	case member && !a.Open:
		m.log.Warn("a coordinator has lost its data and joins the group again", "id", id)
		// The removal drops the node's address from raft's configuration, so it is kept for the second request.
		m.invited[a.Node] = address
		err = m.consensus.raft.RemoveServer(id, 0, enqueuePatience).Error()
	case !member && a.Open:
		m.log.Info("a coordinator joins the group", "id", id, "address", address)
		err = m.consensus.raft.AddVoter(id, raft.ServerAddress(address), 0, enqueuePatience).Error()
	}
	switch {
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return m.consensus.notLeader() // the client retries
	case err != nil:
		return refuse(err)
	}
	return api.Reply{}
}

// remove removes a node from the group if a majority of the others is running. It is idempotent.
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
	err := api.Greet(ctx, m.cfg.NATS, m.cfg.Group, func(hello api.Hello) bool {
		if slices.Contains(rest, hello.ID) {
			answers[hello.ID] = true
		}
		return len(answers) <= len(rest)/2
	})
	if err != nil || len(answers) <= len(rest)/2 {
		return errors.Join(err, fmt.Errorf("only %d of the other %d coordinators answer, and they need a majority: start them first", len(answers), len(rest)))
	}
	m.log.Info("a coordinator is removed from the group, as an operator asked", "id", node)
	return m.consensus.raft.RemoveServer(raft.ServerID(node), 0, enqueuePatience).Error()
}
