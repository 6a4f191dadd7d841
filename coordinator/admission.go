package coordinator

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// What the leader decides before a command enters the log. It depends on clocks and beats, which the others do not have, so
// it is no part of State.Apply, and what it leads to are commands that coordinators of every version carry out alike.

// review answers a command that must not be committed now. Before one that may, it proposes what must come first.
func (n *Node) review(cmd Command) (reply api.Reply, final bool) {
	if cmd.Validate() != nil {
		return reply, false // the state refuses it
	}
	switch cmd.Op {
	case api.OpJoin:
		return n.reviewJoin(cmd)
	case api.OpRegroup:
		n.reviewRegroup(cmd)
	case api.OpCreate:
		n.makeRoom(cmd.Run)
	case api.OpRemove:
		if err := n.understood(cmd); err != nil {
			return refuse(err), true
		}
	}
	return reply, false
}

// makeRoom ends the run that nobody has trained for longest if the group can keep no other one and none is over: the state
// then forgets it for the new one. Workers that come back to it create it again.
func (n *Node) makeRoom(id run.ID) {
	idle := n.fsm.idle(id)
	if idle == "" {
		return
	}
	reason := fmt.Sprintf("nobody trained it any more, and run %s needed its place: the coordinators keep %d runs", id, maxRuns)
	if _, err := n.propose(Command{ID: rand.Text(), Op: api.OpFail, Run: idle, Reason: reason}); err != nil {
		n.log.Debug("no room made", "error", err)
	}
}

// understood refuses a command that a coordinator of an earlier version would not understand, and stop.
func (n *Node) understood(cmd Command) error {
	answers, err := n.hear()
	for _, hello := range answers {
		if err == nil && max(1, hello.Version) < cmd.Op.Version() {
			err = fmt.Errorf("coordinator %s is of an earlier version, which cannot %s runs: replace it first", hello.ID, cmd.Op)
		}
	}
	return err
}

// reviewJoin refuses a worker that does not say what it computes with, where others have, and lets one wait that has kept
// the others from their work. To a run that nobody else trains everybody is welcome.
func (n *Node) reviewJoin(cmd Command) (reply api.Reply, final bool) {
	n.fsm.look(cmd.Run, func(r *record) {
		if cmd.Member.Basis == nil && r.Basis != nil {
			reply, final = refuse(api.Errorf(api.CodeUnfit,
				"worker %s cannot take part: it is of an earlier version, which does not say what it computes with; run one version of the program everywhere", cmd.Member.Worker)), true
			return
		}
		if err := n.otherFrames(r, cmd.Member); err != nil {
			reply, final = refuse(err), true
			return
		}
		wait := n.absent.wait(placeOf(cmd.Run, *cmd.Member), time.Now())
		if wait > 0 && r.Phase == api.Running && r.index(cmd.Member.Worker) < 0 {
			reply = refuse(api.Errorf(api.CodeNotLeader, "worker %s may join run %s in %v; 'metrix status' says why", cmd.Member.Worker, cmd.Run, wait.Round(time.Second)))
			reply.Wait, final = true, true
		}
	})
	return reply, final
}

// reviewRegroup leaves a member out if generations break in a row before their first step: the one that others wait for,
// or that itself hears nothing, such as a host that loses large packets. One that was left out before goes at once.
func (n *Node) reviewRegroup(cmd Command) {
	now := time.Now()
	var ring []api.Member
	waits := map[string]string{}
	n.fsm.look(cmd.Run, func(r *record) {
		if i := r.index(cmd.Worker); i < 0 || r.Phase != api.Running || r.Generation != cmd.Generation {
			return
		}
		for i, m := range r.Members {
			if m.Rank == api.NoRank {
				continue
			}
			ring = append(ring, m.Member)
			if m.Worker == cmd.Worker && m.Rank != 0 { // rank 0 also asks on behalf of all (worker/watchdog.go)
				waits[m.Worker] = m.Worker
			}
			if progress, _ := n.leases.pulse(r.lease(i), now); progress.Awaits != "" && waits[m.Worker] == "" {
				waits[m.Worker] = progress.Awaits
			}
		}
	})
	if len(ring) < 2 {
		return
	}
	failed, enough := n.paces.breaks(cmd.Run, cmd.Generation, waits, now)
	var all, trials []string
	for _, m := range ring {
		all = append(all, m.Worker)
		if n.absent.onTrial(placeOf(cmd.Run, m), now) {
			trials = append(trials, m.Worker)
		}
	}
	switch {
	case failed > 0 && len(trials) > 0 && len(trials) < len(ring):
		n.leaveOut(cmd.Run, n.paces.worst(cmd.Run, trials), ring, "the ring broke again with it", now)
	case enough:
		n.leaveOut(cmd.Run, n.paces.worst(cmd.Run, all), ring, fmt.Sprintf("%d generations in a row broke before a step, and others waited for it most, or it for them", failed), now)
	}
}

// leaveOut ends a membership for a while.
func (n *Node) leaveOut(id run.ID, worker string, ring []api.Member, why string, now time.Time) {
	for _, m := range ring {
		if m.Worker != worker {
			continue
		}
		why += fmt.Sprintf("; test the network of its host %s, also with large packets", cmp.Or(m.Host, "(unnamed)"))
		wait := n.absent.leaveOut(placeOf(id, m), worker, why, now)
		n.log.Warn("a worker is left out", "run", id, "worker", worker, "host", m.Host, "for", wait, "reason", why)
		reason := fmt.Sprintf("it is left out for %v: %s", wait, why)
		if _, err := n.propose(Command{ID: rand.Text(), Op: api.OpLeave, Run: id, Worker: worker, Reason: reason}); err != nil {
			n.log.Debug("not left out", "error", err)
		}
	}
}

// partings returns a function that lets the hosts of members wait that have not been members for long, to be called when
// they are none any more. Nobody waits if no other worker trains.
func (n *Node) partings(leases []api.Lease, now time.Time) (gone func()) {
	type parting struct {
		place
		worker string
	}
	var soon []parting
	for _, l := range leases {
		n.fsm.look(l.Run, func(r *record) {
			i := r.index(l.Worker)
			if i >= 0 && r.Phase == api.Running && len(r.Members) > 1 && n.leases.age(r.lease(i), now) < grace {
				soon = append(soon, parting{placeOf(l.Run, r.Members[i].Member), l.Worker})
			}
		})
	}
	return func() {
		for _, p := range soon {
			n.absent.died(p.place, p.worker, now)
		}
	}
}
