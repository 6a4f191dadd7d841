package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/clock"
)

// A node without a log may be a former member that has forgotten its votes and the entries that it acknowledged. So it joins in steps:
//
//  1. With its raft port closed, it has any old membership removed by a majority that does not need it.
//  2. It stores that it is joining, and opens the port. So a node that cannot write never counts for a majority.
//  3. The leader adds it as a new member, and sends it the log.
//
// After step 2 it forgets nothing, and never returns to step 1: however slow its disk is, and even if it is killed, it has lost no data.
//
// The type membership keeps this node in its group. Two of its flags record the progress: admitted is set in step 2, and opens the
// raft port; accepted is set once the leader has committed step 3.
//
// The mark of step 2 is the key joiningAs in raft's stable store (consensus.store.stable), a small store of keys on the disk. Its value is
// this node's id, and empty after step 3. m.life.ctx ends when the node is closed.

const (
	joinPause   = 100 * time.Millisecond // between attempts to join
	joinTimeout = 3 * time.Second        // of one request, unless the election timeout is longer
)

// join retries until this node is a member and has the log, or until it is closed.
func (m *membership) join() {
	leaderIndex, ok := m.joinUntilAccepted()
	if !ok {
		return
	}
	// The membership is committed. From now on, a leader that does not list this node has removed it (see monitor).
	m.accepted.Store(true)
	for !m.caughtUp(leaderIndex) {
		if clock.Sleep(m.life.ctx, joinPause) != nil {
			return
		}
	}
	m.log.Info("this coordinator is in the group", "group", m.cfg.Group)
	if m.wasJoining() {
		_ = m.consensus.store.stable.Set([]byte(joiningAs), []byte{}) // If the mark stays, the next start only repeats step 3.
	}
}

// joinUntilAccepted repeats tryJoin, and logs each new reason why it fails. It returns the index that tryJoin has
// returned. ok is false if the node ends first.
func (m *membership) joinUntilAccepted() (leaderIndex uint64, ok bool) {
	var loggedReason string
	for {
		leaderIndex, err := m.tryJoin()
		if err == nil {
			return leaderIndex, true
		}
		if err.Error() != loggedReason && m.life.ctx.Err() == nil {
			loggedReason = err.Error()
			m.log.Info("this coordinator is not in the group yet", "reason", loggedReason)
		}
		if clock.Sleep(m.life.ctx, joinPause) != nil {
			return 0, false
		}
	}
}

// wasJoining reports whether this node has done step 2, and has not finished step 3.
func (m *membership) wasJoining() bool {
	id, err := m.consensus.store.stable.Get([]byte(joiningAs))
	return err == nil && string(id) == m.cfg.ID
}

// caughtUp reports whether this node's log reaches an index, and has the node as a member.
func (m *membership) caughtUp(index uint64) bool {
	ids, err := m.consensus.memberIDs()
	return err == nil && slices.Contains(ids, m.cfg.ID) && m.consensus.raft.LastIndex() >= index
}

// tryJoin asks the leader for admission, or creates the group. It returns the index of the last entry that the leader had
// applied before the request. This node has caught up once its log reaches that index. It is 0 if this node leads.
func (m *membership) tryJoin() (leaderIndex uint64, err error) {
	// Each node of the group is asked over NATS, and answers with a Hello. Instance identifies a node's process.
	answers, err := m.discoverLeader()
	if err != nil {
		return 0, err
	}
	for id, hello := range answers {
		switch {
		case hello.Leading && hello.Instance == m.instance: // this node was added and elected, and only the reply was lost
			return 0, nil
		case hello.Leading:
			return hello.Index, m.requestJoin(id)
		}
	}
	// No leader has answered, so the group may not exist yet.
	if err := m.mayBootstrap(answers); err != nil {
		return 0, err
	}
	return 0, m.bootstrap()
}

// mayBootstrap says why this node must not create the group, or nil. Only the first peer by id creates it, and only once all peers
// have answered that they have no log, so that no second group arises beside an existing one. answers is keyed by node id.
func (m *membership) mayBootstrap(answers map[string]api.Hello) error {
	var missing, holding []string                // the peers that have not answered, and those that hold a log
	ids := slices.Sorted(maps.Keys(m.cfg.Peers)) // The peers include this node.
	for _, id := range ids {
		hello, answered := answers[id]
		// Last is the index of the peer's last log entry. A peer with version 1 of the protocol does not send it, and says only
		// whether it is empty.
		holdsLog := hello.Last > 0 || hello.Version < 2 && !hello.Empty
		switch {
		case !answered:
			missing = append(missing, id)
		case holdsLog:
			holding = append(holding, id)
		}
	}
	switch {
	case len(holding) > 0:
		return fmt.Errorf("no leader among %s: a majority of the group must run", strings.Join(holding, ", "))
	case len(missing) > 0:
		return fmt.Errorf("no answer from %s: the group is created once all peers have answered", strings.Join(missing, ", "))
	case ids[0] != m.cfg.ID:
		return fmt.Errorf("%s will create the group", ids[0])
	}
	return nil
}

// bootstrap creates a group that consists of this node alone. Raft writes the term and then the first entry, and refuses a store that
// has a term. So bootstrap first removes the term that a kill or a full disk may have left.
func (m *membership) bootstrap() error {
	c := m.consensus
	err := c.store.stable.SetUint64([]byte(currentTerm), 0)
	if err == nil {
		own := raft.Server{ID: raft.ServerID(m.cfg.ID), Address: c.address}
		err = c.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{own}}).Error()
	}
	if err != nil {
		return fmt.Errorf("coordinator %s: creating the group: %w", m.cfg.ID, err)
	}
	m.admitted.Store(true)
	m.accepted.Store(true)
	m.log.Info("created the group", "group", m.cfg.Group)
	return c.campaign() // The only node stands for election at once, instead of waiting for a timeout.
}

// requestJoin takes the steps of joining, listed at the top of this file, that are still to do. leader is a node id.
func (m *membership) requestJoin(leader string) error {
	// admitted opens the raft port. A request without Open is step 1, and a request with Open is step 3.
	if !m.admitted.Load() {
		if err := m.askLeader(leader, api.Admission{Node: m.cfg.ID}); err != nil {
			return err
		}
		if err := m.consensus.store.stable.Set([]byte(joiningAs), []byte(m.cfg.ID)); err != nil {
			return fmt.Errorf("it cannot write its log: %w", err)
		}
		m.admitted.Store(true)
	}
	return m.askLeader(leader, api.Admission{Node: m.cfg.ID, Open: true})
}

// askLeader sends a request for admission to the leader, over NATS. It returns nil once the leader has committed the change, or has found
// it unnecessary.
func (m *membership) askLeader(leader string, request api.Admission) error {
	payload, err := api.Encode(request)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(m.life.ctx, max(joinTimeout, m.cfg.electionTimeout()))
	defer cancel()
	response, err := m.cfg.NATS.RequestWithContext(ctx, api.Subject(m.cfg.Group, leader, "admit"), payload)
	if err != nil {
		return fmt.Errorf("asking the leader %s for admission: %w", leader, err)
	}
	reply, err := api.Decode[api.Reply](response.Data)
	if err == nil && reply.Error != nil {
		err = reply.Error
	}
	if err != nil {
		return fmt.Errorf("the leader %s does not admit it: %w", leader, err)
	}
	return nil
}
