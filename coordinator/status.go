package coordinator

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
)

// roomForMetrics is how many bytes of metrics a status may carry, so that it fits a message.
const roomForMetrics = api.MaxMessage / 4

// Status returns what this node knows. Progress, unreachable nodes and the others' faults are known to the leader only.
func (n *Node) Status() api.Status { return n.service.status() }

// status combines the replicated state with what this node keeps in memory: the members' last beats, and the hosts that have to
// wait before they join again (Absent).
func (s *service) status() api.Status {
	_, leader := s.consensus.raft.LeaderWithID()
	status := api.Status{
		Group: s.cfg.Group, Leader: string(leader), Term: s.consensus.raft.CurrentTerm(), Index: s.consensus.raft.AppliedIndex(),
		Nodes: s.consensus.nodes(leader), Runs: []api.RunStatus{},
	}
	for i, n := range status.Nodes {
		status.Nodes[i].Fault = s.membership.faultOf(n.ID)
	}
	if status.Leader == s.cfg.ID {
		status.FailureTolerance = new(api.FailureTolerance(status.Nodes))
	}
	now := time.Now()
	room := roomForMetrics
	s.consensus.fsm.mu.RLock()
	defer s.consensus.fsm.mu.RUnlock()
	for _, r := range s.consensus.fsm.state.runs {
		rs := r.status()
		for i := range rs.Members {
			m := &rs.Members[i]
			progress, silence := s.admission.leases.pulse(r.lease(i), now)
			m.Progress, m.Silence = progress, silence.Seconds()
		}
		summarize(&rs)
		rs.Absent = s.admission.backoffs.absencesOf(r.Spec.Run, now)
		rs.Best, room = fit(rs.Best, room)
		rs.Last, room = fit(rs.Last, room)
		status.Runs = append(status.Runs, rs)
	}
	return status
}

// nodes lists the group. Only the leader marks unreachable nodes, since followers call nobody.
func (c *consensus) nodes(leader raft.ServerID) []api.Node {
	future := c.raft.GetConfiguration()
	if future.Error() != nil { // shutting down
		return nil
	}
	leads := string(leader) == c.cfg.ID && c.transport != nil
	var nodes []api.Node
	for _, server := range future.Configuration().Servers {
		addr := string(server.Address)
		if current := c.cfg.Peers[string(server.ID)]; current != "" {
			addr = current
		}
		unreachable := leads && c.transport.unreachable(server.ID)
		nodes = append(nodes, api.Node{ID: string(server.ID), Address: addr, Leader: server.ID == leader, Unreachable: unreachable})
	}
	return nodes
}

// status copies what the state knows of the run.
func (r *record) status() api.RunStatus {
	rs := api.RunStatus{
		Run: r.Spec.Run, Hash: r.Spec.Hash, Phase: r.Phase, Generation: r.Generation, Reason: r.Reason,
		Shards: r.Spec.Shards, MinWorkers: r.Spec.MinWorkers,
		Created: time.UnixMilli(r.Created).UTC(), Since: time.UnixMilli(r.Since).UTC(),
		Members: make([]api.MemberStatus, len(r.Members)), Step: r.Step, Checkpoint: r.Checkpoint, Best: r.Best, Last: r.Last,
	}
	for i, m := range r.Members {
		rs.Members[i].Member = m.Member
	}
	return rs
}

// summarize takes step and loss from the most advanced member and adds up the rates.
func summarize(rs *api.RunStatus) {
	for i, m := range rs.Members {
		if i == 0 || m.Progress.Step > rs.Step {
			rs.Loss = m.Progress.Loss
		}
		rs.Step = max(rs.Step, m.Progress.Step)
		if m.Rank != api.NoRank {
			rs.ImagesPerSecond += m.Progress.ImagesPerSecond
		}
	}
}

// fit drops a score's metrics when there is no room left for them.
func fit(score *api.Score, room int) (*api.Score, int) {
	if score == nil {
		return nil, room
	}
	fitting := *score // a copy, since the state's score must not change
	if len(score.Metrics) > room {
		fitting.Metrics = nil
	}
	return &fitting, room - len(fitting.Metrics)
}
