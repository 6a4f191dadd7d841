package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/clock"
)

// A leader asks once a second who is there. It learns what raft does not tell: which disks are faulty, whether the others, and so
// perhaps the workers, are cut off from it by a broken route between NATS servers, and whether another group uses the same name.
// Each coordinator answers with an api.Hello. The receiver m is the part of a node that manages the members of its group.
// m.life.ctx ends with the node, and m.life.fail reports an error with which the node cannot continue. m.consensus is its raft instance.

// probeGroup runs until the node ends. While the node leads, it asks who is there, and keeps the answers in m.heard for faultOf.
// A leader that reaches only a minority through NATS transfers leadership. It waits twice as long before each further transfer,
// because the others may be no better connected.
func (m *membership) probeGroup() {
	var inMinoritySince time.Time // zero unless this leader is in a minority
	patience := m.cfg.Lease       // how long it may stay so before it hands over; at first as long as a worker may be silent
	for {
		if clock.Sleep(m.life.ctx, probeInterval) != nil { // The node has ended.
			return
		}
		if !m.consensus.leading() {
			inMinoritySince = time.Time{}
			m.heard.Store(nil)
			continue
		}
		answers, err := m.discoverAll()
		memberIDs, membersErr := m.consensus.memberIDs() // the group's nodes according to raft
		if err != nil || membersErr != nil {
			continue
		}
		m.heard.Store(&answers)
		if err := m.checkNameConflict(answers); err != nil {
			m.life.fail(err)
		}
		switch now := time.Now(); {
		case !m.inMinority(answers, memberIDs):
			patience = m.cfg.Lease
			inMinoritySince = time.Time{}
		case inMinoritySince.IsZero():
			inMinoritySince = now
		case now.Sub(inMinoritySince) >= patience:
			m.log.Warn("most coordinators of the group do not answer through NATS, though this one reaches them; handing leadership over")
			patience = min(2*patience, longestWait)
			inMinoritySince = time.Time{}
			m.consensus.transferLeadership()
		}
	}
}

// faultOf returns what is wrong with a node, as far as this node knows, or "". A fault is a message about the node's disk, or else
// about what Config.Warning reports, such as a certificate. Only a leader knows the faults of other nodes.
func (m *membership) faultOf(id string) string {
	if id == m.cfg.ID {
		_, fault := m.consensus.diskFault()
		if fault == "" && m.cfg.Warning != nil {
			return m.cfg.Warning()
		}
		return fault
	}
	if heard := m.heard.Load(); heard != nil {
		for _, hello := range *heard {
			if hello.ID == id {
				return hello.Fault
			}
		}
	}
	return ""
}

// discoverAll returns the answers of all coordinators that use this group's name and answer within discoveryTimeout.
func (m *membership) discoverAll() (answers []api.Hello, err error) {
	ctx, cancel := context.WithTimeout(m.life.ctx, discoveryTimeout)
	defer cancel()
	err = api.Greet(ctx, m.cfg.NATS, m.cfg.Group, func(hello api.Hello) bool {
		answers = append(answers, hello)
		return true // Greet goes on listening until ctx ends.
	})
	return answers, err
}

// inMinority reports whether less than half of the group answers. This node counts as answering, and nodes outside memberIDs do not.
func (m *membership) inMinority(answers []api.Hello, memberIDs []string) bool {
	answering := map[string]bool{m.cfg.ID: true}
	for _, hello := range answers {
		if slices.Contains(memberIDs, hello.ID) {
			answering[hello.ID] = true
		}
	}
	return 2*len(answering) < len(memberIDs)
}

// checkNameConflict returns an error if this node must stop because another group has the same name: workers would join
// either. The group with the longer log stays, as it has more to lose.
func (m *membership) checkNameConflict(answers []api.Hello) error {
	for _, hello := range answers {
		// A leader's hello lists the nodes of its group (Nodes). Instance tells two processes with the same ID apart, and so a rival
		// from this node's own answer. Index is the last log entry that the node has applied.
		ofOtherGroup := hello.ID != m.cfg.ID && !slices.Contains(hello.Nodes, m.cfg.ID)
		hasSameID := hello.ID == m.cfg.ID && hello.Instance != m.instance
		isRivalLeader := hello.Leading && (ofOtherGroup || hasSameID)
		if !isRivalLeader {
			continue
		}
		// The random instance id breaks a tie, so that exactly one of the two leaders stops.
		ownIndex := m.consensus.raft.AppliedIndex()
		rivalWins := hello.Index > ownIndex || hello.Index == ownIndex && hello.Instance > m.instance
		if rivalWins {
			return nameConflict(m.cfg, hello)
		}
		m.log.Warn("another coordinator leads a group of the same name on this NATS server, and workers may go to it: stop it, or give it another --group", "id", hello.ID, "group", m.cfg.Group)
	}
	return nil
}

// nameConflict returns the error of a node that must give way to the leader other.
func nameConflict(cfg Config, other api.Hello) error {
	return fmt.Errorf("coordinator %s cannot begin or go on: %s already leads a group %q on this NATS server: give this one another --group, or let it join that group with --peers and 'metrix coordinators add'",
		cfg.ID, other.ID, cfg.Group)
}

// checkNameFree returns an error if a group of this name already has a leader. A node calls it before it runs as a group of
// its own. A leader that is shutting down gets a moment to finish.
func (m *membership) checkNameFree() error {
	ctx, cancel := context.WithTimeout(m.life.ctx, discoveryTimeout)
	defer cancel()
	// This request is a shortcut: it fails at once if no node of that name is subscribed, whereas discoverAll always waits.
	if _, err := m.cfg.NATS.RequestWithContext(ctx, api.SubjectFind(m.cfg.Group), nil); err != nil {
		return nil
	}
	// Each try lasts discoveryTimeout. Only a leader that still answers the last try counts.
	const lastTry = 10
	for tries := 0; ; tries++ {
		answers, err := m.discoverAll()
		leaderAt := slices.IndexFunc(answers, func(hello api.Hello) bool { return hello.Leading })
		switch {
		case err != nil || leaderAt < 0:
			return nil
		case tries == lastTry:
			return nameConflict(m.cfg, answers[leaderAt])
		}
	}
}
