package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

const (
	discoveryTimeout = 250 * time.Millisecond // for the answers of the other nodes
	joinPause        = 100 * time.Millisecond // between attempts to join
	joinTimeout      = 3 * time.Second        // of one attempt; a leader needs milliseconds to change the group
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

	instance string            // distinguishes this process from another one with the same id
	admitted atomic.Bool       // it takes part in raft: it is a member, or the leader is adding it
	invited  map[string]string // nodes that may join besides the peers, id to host:port; used only by change
}

// start checks the stored group against the configuration. It bootstraps a single node at once, and lets a node with peers
// join in the background.
func (m *membership) start() error {
	stored, err := m.consensus.memberIDs()
	if err != nil {
		return err
	}
	switch {
	case len(stored) > 0 && !slices.Contains(stored, m.cfg.ID):
		return fmt.Errorf("coordinator %s: it is not in the group of %s, to which the data directory %s belongs: if it was removed and shall return, empty the directory and run 'metrix coordinators add'",
			m.cfg.ID, strings.Join(stored, ", "), m.cfg.DataDir)
	case len(stored) > 1 && len(m.cfg.Peers) == 0:
		return fmt.Errorf("coordinator %s: the data directory %s belongs to a group of %s: give --peers",
			m.cfg.ID, m.cfg.DataDir, strings.Join(stored, ", "))
	}
	if len(m.cfg.Peers) < 2 && len(stored) < 2 {
		if err := m.checkNameFree(); err != nil {
			return err
		}
	}
	switch {
	case len(stored) > 0:
		m.admitted.Store(true)
	case len(m.cfg.Peers) < 2:
		if err := m.bootstrap(); err != nil {
			return err
		}
	}
	if len(m.cfg.Peers) > 0 {
		m.life.running.Go(m.monitor)
	}
	return nil
}

// monitor joins the group if necessary. Then, whenever there is no leader, it checks whether this node has been removed or
// has to recover the group, and fails the node if so.
func (m *membership) monitor() {
	if !m.admitted.Load() {
		m.join()
	}
	for quorumLost := 0; ; {
		select {
		case <-m.life.ctx.Done():
			return
		case <-time.After(probeInterval):
		}
		if _, leader := m.consensus.raft.LeaderWithID(); leader != "" {
			quorumLost = 0
			continue
		}
		answers, err := m.discoverLeader()
		if err != nil {
			continue // NATS is away
		}
		if quorumLost++; !m.mustRescue(answers) {
			quorumLost = 0
		}
		if quorumLost == rescueAfter {
			m.life.fail(ErrRescue)
			return
		}
		for _, hello := range answers {
			if hello.Leading && len(hello.Nodes) > 0 && !slices.Contains(hello.Nodes, m.cfg.ID) {
				m.life.fail(fmt.Errorf("coordinator %s was removed from the group %s: if it shall return, empty its data directory and run 'metrix coordinators add'", m.cfg.ID, m.cfg.Group))
				return
			}
		}
	}
}

// bootstrap creates a group that consists of this node alone.
func (m *membership) bootstrap() error {
	m.admitted.Store(true)
	own := raft.Server{ID: raft.ServerID(m.cfg.ID), Address: m.consensus.address}
	if err := m.consensus.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{own}}).Error(); err != nil {
		return fmt.Errorf("coordinator %s: creating the group: %w", m.cfg.ID, err)
	}
	m.log.Info("created the group", "group", m.cfg.Group)
	return nil
}

// join retries until this node is a member, and logs each new reason why it is not.
func (m *membership) join() {
	for logged := ""; ; {
		err := m.tryJoin()
		if err == nil {
			m.log.Info("this coordinator is in the group", "group", m.cfg.Group)
			return
		}
		if err.Error() != logged && m.life.ctx.Err() == nil {
			logged = err.Error()
			m.log.Info("this coordinator is not in the group yet", "reason", logged)
		}
		select {
		case <-m.life.ctx.Done():
			return
		case <-time.After(joinPause):
		}
	}
}

func (m *membership) tryJoin() error {
	if ids, err := m.consensus.memberIDs(); err != nil || slices.Contains(ids, m.cfg.ID) {
		return err // the answer of the leader that admitted it was lost
	}
	answers, err := m.discoverLeader()
	if err != nil {
		return err
	}
	for id, hello := range answers {
		if hello.Leading {
			return m.requestJoin(id)
		}
	}
	var missing, holding []string
	ids := slices.Sorted(maps.Keys(m.cfg.Peers))
	for _, id := range ids {
		switch hello, ok := answers[id]; {
		case !ok:
			missing = append(missing, id)
		case !hello.Empty:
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
	return m.bootstrap()
}

// discoverLeader asks all nodes of the group who they are. It returns the answers by id as soon as the leader's is among
// them, or after discoveryTimeout.
func (m *membership) discoverLeader() (map[string]api.Hello, error) {
	ctx, cancel := context.WithTimeout(m.life.ctx, discoveryTimeout)
	defer cancel()
	answers := map[string]api.Hello{}
	err := api.Greet(ctx, m.cfg.NATS, m.cfg.Group, func(hello api.Hello) bool {
		answers[hello.ID] = hello
		return !hello.Leading
	})
	return answers, err
}

// requestJoin asks the leader to add this node, in two steps. A former member has forgotten its votes and the entries that it
// acknowledged. So, with its raft port still closed, it first has its old membership removed by a majority that does not need
// it. Then it opens the port and is added as a new member.
func (m *membership) requestJoin(leader string) error {
	ctx, cancel := context.WithTimeout(m.life.ctx, joinTimeout)
	defer cancel()
	for _, open := range []bool{false, true} {
		m.admitted.Store(open)
		payload, err := api.Encode(api.Admission{Node: m.cfg.ID, Open: open})
		if err != nil {
			return err
		}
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
	}
	return nil
}

// hello returns this node's answer to discovery.
func (m *membership) hello() api.Hello {
	c := m.consensus
	hello := api.Hello{ID: m.cfg.ID, Leading: c.leading(), Empty: c.raft.LastIndex() == 0,
		Version: api.Version, Instance: m.instance, Index: c.raft.AppliedIndex(), Last: c.raft.LastIndex(), Fault: c.store.fault()}
	if hello.Leading {
		hello.Nodes, _ = c.memberIDs() // fails only when the node ends
	}
	return hello
}
