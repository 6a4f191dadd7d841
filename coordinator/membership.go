package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

const (
	greeting      = 250 * time.Millisecond // how long the peers may take to say whether they hold a group
	joinPause     = 100 * time.Millisecond
	attendance    = time.Second     // how often a node without a leader asks whether it is still a member
	admitPatience = 3 * time.Second // a leader needs milliseconds to change the group
)

// enter takes up this node's place in its group. There is one way into a group: its leader admits a node
// that asks, if it is one of the leader's peers or an operator has named it. So groups grow, and a node that lost
// its data comes back. A group begins with one node alone: the first of the peers by id, once all of them
// have answered that they hold none. The data directory says who is a member; peers are where to ask.
func (n *Node) enter() error {
	stored, err := n.group()
	if err != nil {
		return err
	}
	switch {
	case len(stored) > 0 && !slices.Contains(stored, n.cfg.ID):
		return fmt.Errorf("coordinator %s: it is not in the group of %s, to which the data directory %s belongs: if it was removed and shall return, empty the directory and run 'metrix coordinators add'",
			n.cfg.ID, strings.Join(stored, ", "), n.cfg.DataDir)
	case len(stored) > 1 && len(n.cfg.Peers) == 0:
		return fmt.Errorf("coordinator %s: the data directory %s belongs to a group of %s: give --peers",
			n.cfg.ID, n.cfg.DataDir, strings.Join(stored, ", "))
	}
	if len(n.cfg.Peers) < 2 && len(stored) < 2 {
		if err := n.unrivalled(); err != nil {
			return err
		}
	}
	switch {
	case len(stored) > 0:
		n.admitted.Store(true)
	case len(n.cfg.Peers) < 2:
		if err := n.found(); err != nil {
			return err
		}
	}
	if len(n.cfg.Peers) > 0 {
		n.running.Go(n.attend)
	}
	return nil
}

// attend makes this node a member if it is none, and ends it when it has been removed.
func (n *Node) attend() {
	if !n.admitted.Load() {
		n.join()
	}
	for hopeless := 0; ; {
		select {
		case <-n.life.Done():
			return
		case <-time.After(attendance):
		}
		if _, leader := n.raft.LeaderWithID(); leader != "" {
			hopeless = 0
			continue
		}
		answers, err := n.greet()
		if err != nil {
			continue // NATS is away
		}
		if hopeless++; !n.mustRescue(answers) {
			hopeless = 0
		}
		if hopeless == rescueAfter {
			n.fail(ErrRescue)
			return
		}
		for _, hello := range answers {
			if hello.Leading && len(hello.Nodes) > 0 && !slices.Contains(hello.Nodes, n.cfg.ID) {
				n.fail(fmt.Errorf("coordinator %s was removed from the group %s: if it shall return, empty its data directory and run 'metrix coordinators add'", n.cfg.ID, n.cfg.Group))
				return
			}
		}
	}
}

// group returns the ids of the group's nodes in order, as far as this one knows.
func (n *Node) group() ([]string, error) {
	future := n.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, fmt.Errorf("coordinator %s: reading the members of the group: %w", n.cfg.ID, err)
	}
	var ids []string
	for _, s := range future.Configuration().Servers {
		ids = append(ids, string(s.ID))
	}
	slices.Sort(ids)
	return ids, nil
}

// found makes a group of this node alone.
func (n *Node) found() error {
	n.admitted.Store(true)
	own := raft.Server{ID: raft.ServerID(n.cfg.ID), Address: n.address}
	if err := n.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{own}}).Error(); err != nil {
		return fmt.Errorf("coordinator %s: creating the group: %w", n.cfg.ID, err)
	}
	n.log.Info("created the group", "group", n.cfg.Group)
	return nil
}

// join tries to become a member until it is one, and says what keeps it from that.
func (n *Node) join() {
	for said := ""; ; {
		err := n.tryJoin()
		if err == nil {
			n.log.Info("this coordinator is in the group", "group", n.cfg.Group)
			return
		}
		if err.Error() != said && n.life.Err() == nil {
			said = err.Error()
			n.log.Info("this coordinator is not in the group yet", "reason", said)
		}
		select {
		case <-n.life.Done():
			return
		case <-time.After(joinPause):
		}
	}
}

func (n *Node) tryJoin() error {
	if ids, err := n.group(); err != nil || slices.Contains(ids, n.cfg.ID) {
		return err // the answer of the leader that admitted it was lost
	}
	answers, err := n.greet()
	if err != nil {
		return err
	}
	for id, hello := range answers {
		if hello.Leading {
			return n.askAdmission(id)
		}
	}
	var missing, holding []string
	ids := slices.Sorted(maps.Keys(n.cfg.Peers))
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
	case ids[0] != n.cfg.ID:
		return fmt.Errorf("%s will create the group", ids[0])
	}
	return n.found()
}

// greet asks all nodes of the group who they are, and returns the answers by id, up to the leader's.
func (n *Node) greet() (map[string]api.Hello, error) {
	ctx, cancel := context.WithTimeout(n.life, greeting)
	defer cancel()
	answers := map[string]api.Hello{}
	err := api.Greet(ctx, n.cfg.NATS, n.cfg.Group, func(hello api.Hello) bool {
		answers[hello.ID] = hello
		return !hello.Leading
	})
	return answers, err
}

// askAdmission becomes a member in two steps. A node that was one has forgotten whom it voted for and what it
// confirmed, so with its port still closed it has its old membership ended, by a majority that can do
// without it; then it opens the port and is a new member.
func (n *Node) askAdmission(leader string) error {
	ctx, cancel := context.WithTimeout(n.life, admitPatience)
	defer cancel()
	for _, open := range []bool{false, true} {
		n.admitted.Store(open)
		payload, err := api.Encode(api.Admission{Node: n.cfg.ID, Open: open})
		if err != nil {
			return err
		}
		m, err := n.cfg.NATS.RequestWithContext(ctx, api.Subject(n.cfg.Group, leader, "admit"), payload)
		if err != nil {
			return fmt.Errorf("asking the leader %s for admission: %w", leader, err)
		}
		reply, err := api.Decode[api.Reply](m.Data)
		if err == nil && reply.Error != nil {
			err = reply.Error
		}
		if err != nil {
			return fmt.Errorf("the leader %s does not admit it: %w", leader, err)
		}
	}
	return nil
}

// admit changes the group as a node or an operator asks. Only lead calls it, one request after the other, so that
// none is overtaken by its repetition.
func (n *Node) admit(data []byte) api.Reply {
	a, err := api.Decode[api.Admission](data)
	if err == nil && n.stream == nil {
		err = errors.New("the leader was started without --peers and --raft-addr, so its group cannot change")
	}
	if err != nil {
		return refuse(err)
	}
	ids, err := n.group()
	id, member := raft.ServerID(a.Node), slices.Contains(ids, a.Node)
	address := n.invited[a.Node]
	if known, unknown := n.stream.ServerAddr(id); address == "" && unknown == nil {
		address = string(known)
	}
	switch {
	case err != nil:
	case a.Address != "":
		if err = validatePeer(a.Node, a.Address); err == nil {
			n.invited[a.Node] = a.Address
		}
	case a.Remove && a.Node == n.cfg.ID && len(ids) > 1:
		n.handOver() // the next leader removes it
		return n.notLeader()
	case a.Remove:
		err = n.remove(a.Node, ids)
	case a.Node == n.cfg.ID:
		err = errors.New("it has the same id as the leader: give every coordinator an id of its own")
	case address == "":
		err = fmt.Errorf("%.80q is not among the leader's peers: run 'metrix coordinators add'", a.Node)
	case member && !a.Open:
		n.log.Warn("a coordinator has lost its data and joins the group again", "id", id)
		n.invited[a.Node] = address
		err = n.raft.RemoveServer(id, 0, enqueuePatience).Error()
	case !member && a.Open:
		n.log.Info("a coordinator joins the group", "id", id, "address", address)
		err = n.raft.AddVoter(id, raft.ServerAddress(address), 0, enqueuePatience).Error()
	}
	switch {
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return n.notLeader() // whoever asked asks again
	case err != nil:
		return refuse(err)
	}
	return api.Reply{}
}

// remove ends the membership of a node if a majority of the others runs. Removing it again is removing it once.
func (n *Node) remove(node string, ids []string) error {
	delete(n.invited, node)
	i := slices.Index(ids, node)
	if i < 0 {
		return nil
	}
	rest := slices.Delete(slices.Clone(ids), i, i+1)
	if len(rest) == 0 {
		return errors.New("it is the only coordinator of the group")
	}
	ctx, cancel := context.WithTimeout(n.life, greeting)
	defer cancel()
	answers := map[string]bool{}
	err := api.Greet(ctx, n.cfg.NATS, n.cfg.Group, func(hello api.Hello) bool {
		if slices.Contains(rest, hello.ID) {
			answers[hello.ID] = true
		}
		return len(answers) <= len(rest)/2
	})
	if err != nil || len(answers) <= len(rest)/2 {
		return errors.Join(err, fmt.Errorf("only %d of the other %d coordinators answer, and they need a majority: start them first", len(answers), len(rest)))
	}
	n.log.Info("a coordinator is removed from the group, as an operator asked", "id", node)
	return n.raft.RemoveServer(raft.ServerID(node), 0, enqueuePatience).Error()
}
