package coordinator

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
)

// The methods in this file apply the commands that concern one run. Each leaves the record unchanged if it rejects the command,
// and raises the revision if it makes a new plan. The methods commit and score make no plan, since workers need not hear of them.
//
// A record is one run in the state, and seq is the command's sequence number among all commands (State.count). A run is over if its
// phase is Finished or Failed. Three methods of record.go do the common work:
//
//   - settle makes the next plan: it sets the phase, the ranks and the shards from the members, and stores its reason for the user.
//     With always it starts a new generation, and with ifRingChanges only if the ring has changed or the run is waiting.
//   - enter begins a phase and records when, but makes no plan.
//   - index returns a worker's index in Members, or -1.

// recreate applies a create command to a run that exists. With Spec.Resume it may replace the recipe, lower MinWorkers, or
// reopen a run that is over.
func (r *record) recreate(cmd Command, seq uint64) *api.Error {
	spec := cmd.Spec
	// The recipe is replaced only if the command names the present one (Replaces), and no worker is training it.
	if spec.Resume && spec.Replaces == r.Spec.Hash && spec.Shards == r.Spec.Shards && (len(r.Members) == 0 || r.Phase.Over()) {
		r.Spec.Recipe, r.Spec.Hash = spec.Recipe, spec.Hash
	}
	switch {
	case spec.Hash != r.Spec.Hash:
		return api.Errorf(api.CodeConflict, "run %s exists with recipe hash %.12s, not %.12s: give another run id or the same recipe",
			r.Spec.Run, r.Spec.Hash, spec.Hash)
	case spec.Shards != r.Spec.Shards:
		return api.Errorf(api.CodeConflict, "run %s exists with %d shards, not %d: give another run id or the same recipe",
			r.Spec.Run, r.Spec.Shards, spec.Shards)
	}
	minWorkers := max(1, spec.MinWorkers)
	// A run that is not over is accepted as it is. While it waits, a resume may lower its MinWorkers.
	if !r.Phase.Over() {
		if r.Phase == api.Waiting && spec.Resume && minWorkers < r.Spec.MinWorkers {
			r.Spec.MinWorkers = minWorkers
			r.settle("the run was resumed with fewer workers", ifRingChanges, cmd, seq)
		}
		return nil
	}
	// A run that is over is reopened, but only by a resume.
	if !spec.Resume {
		return r.errOver("give another run id, or resume it")
	}
	r.Spec.MinWorkers = minWorkers
	r.Members = nil
	r.Step = 0 // This is the step at which the run had finished. Its checkpoint and its scores stay.
	r.enter(api.Waiting, cmd, seq)
	r.settle("the run was resumed", always, cmd, seq)
	return nil
}

// join adds a worker as the last member. If the worker is a member already, join only updates its host and weight.
// The weight is the worker's relative speed, by which it gets more or fewer shards.
func (r *record) join(cmd Command, seq uint64) *api.Error {
	if r.Phase.Over() {
		return r.errOver("create it again with resume before joining")
	}
	// The basis is all that determines a worker's results besides the recipe. It is stored once for the run, not with each member.
	// Admit refuses a basis that differs from the run's. A nil basis on either side matches any other.
	if err := cmd.Member.Basis.Admit(cmd.Member.Worker, r.Basis); err != nil {
		return err
	}
	m := member{Member: *cmd.Member, Joined: seq} // Joined tells this membership from earlier and later ones of the same worker.
	m.Basis = nil
	if m.Weight == 0 {
		m.Weight = 1
	}
	m.Rank = api.NoRank // settle assigns the ranks.
	reason := fmt.Sprintf("worker %s joined", m.Worker)
	if i := r.index(m.Worker); i >= 0 {
		old := &r.Members[i]
		if old.Host == m.Host && old.Weight == m.Weight {
			return nil
		}
		old.Host, old.Weight = m.Host, m.Weight
		r.settle(reason+" again with another host or weight", ifRingChanges, cmd, seq)
		return nil
	}
	if len(r.Members) >= maxMembers {
		return api.Errorf(api.CodeConflict, "run %s has %d members, the most that a run can have: worker %s can join when one leaves",
			r.Spec.Run, maxMembers, m.Worker)
	}
	if r.Basis == nil {
		r.Basis = cmd.Member.Basis
	}
	r.Members = append(r.Members, m)
	if len(r.Members) > r.Spec.Shards { // The ring has at most one member for each shard.
		reason += " as a spare"
	}
	r.settle(reason, ifRingChanges, cmd, seq)
	return nil
}

// leave removes a worker, if it is a member.
func (r *record) leave(cmd Command, seq uint64) {
	why := "left"
	if cmd.Reason != "" {
		why += ": " + cmd.Reason
	}
	r.drop(cmd, seq, why, func(m member) bool { return m.Worker == cmd.Worker })
}

// expire removes the members whose leases the command names, and reports whether there were any. A lease names the join as
// well as the worker, so a worker that has joined again since stays.
func (r *record) expire(cmd Command, seq uint64) bool {
	return r.drop(cmd, seq, "sent no beat within the lease", func(m member) bool {
		return slices.Contains(cmd.Leases, api.Lease{Run: r.Spec.Run, Worker: m.Worker, Joined: m.Joined})
	})
}

// drop removes the members for which gone is true, and reports whether there were any. why follows their names in the plan's
// reason. A run that is over keeps the rest of its plan, because that reason says why the run ended.
func (r *record) drop(cmd Command, seq uint64, why string, gone func(member) bool) bool {
	var workers []string
	for _, m := range r.Members {
		if gone(m) {
			workers = append(workers, m.Worker)
		}
	}
	if len(workers) == 0 {
		return false
	}
	r.Members = slices.DeleteFunc(r.Members, gone)
	if r.Phase.Over() {
		r.Revision++
		return true
	}
	r.settle(workersText(workers)+" "+why, ifRingChanges, cmd, seq)
	return true
}

// regroup starts a new generation at a worker's request. It ignores a request about another generation than the present one, because
// every member of a broken ring sends a request. It also ignores that of a spare, which has no rank.
func (r *record) regroup(cmd Command, seq uint64) *api.Error {
	i := r.index(cmd.Worker)
	switch {
	case r.Phase.Over():
		return r.errOver("there is nothing to regroup")
	case i < 0:
		return api.Errorf(api.CodeNotMember, "worker %s is not a member of run %s: its lease has expired or it has left, so join again",
			cmd.Worker, r.Spec.Run)
	case r.Members[i].Rank == api.NoRank || cmd.Generation != r.Generation:
		return nil
	}
	r.settle(fmt.Sprintf("worker %s asked for a new generation: %s", cmd.Worker, cmd.Reason), always, cmd, seq)
	return nil
}

// commit records a checkpoint; the committed step never falls. The last writer of a step wins.
func (r *record) commit(cmd Command) *api.Error {
	if last := r.Checkpoint; last != nil && cmd.Checkpoint.Step < last.Step {
		return api.Errorf(api.CodeConflict, "run %s has committed the checkpoint of step %d; that of step %d is older",
			r.Spec.Run, last.Step, cmd.Checkpoint.Step)
	}
	r.Checkpoint = cmd.Checkpoint
	return nil
}

// score keeps the last evaluation and the best one. Of two with equal scores, the earlier stays the best. A score with Replaces
// always becomes the best, because its run delivers the latest model whatever that scores.
func (r *record) score(cmd Command) {
	r.Last = cmd.Score
	if r.Best == nil || r.Last.Replaces || r.Last.RecallAt1 > r.Best.RecallAt1 {
		r.Best = r.Last
	}
}

// finish ends the run successfully. A repeated command changes nothing.
func (r *record) finish(cmd Command, seq uint64) *api.Error {
	switch r.Phase {
	case api.Finished:
		return nil
	case api.Failed:
		return r.errOver("resume it before finishing it")
	}
	r.end(api.Finished, fmt.Sprintf("finished at step %d", cmd.Step), cmd, seq)
	r.Step = cmd.Step
	return nil
}

// fail ends the run with a failure. A repeated command changes nothing.
func (r *record) fail(cmd Command, seq uint64) *api.Error {
	switch r.Phase {
	case api.Failed:
		return nil
	case api.Finished:
		return r.errOver("it cannot fail any more")
	}
	reason := cmd.Reason
	if reason == "" {
		reason = "failed without a reason given"
	}
	r.end(api.Failed, reason, cmd, seq)
	return nil
}

// end closes the run. Members and ranks stay in the plan until they leave, so it raises the revision itself, without settle.
func (r *record) end(phase api.Phase, reason string, cmd Command, seq uint64) {
	r.enter(phase, cmd, seq)
	r.Revision++
	r.Reason = reason
}

// errOver returns the error for a command that is rejected because the run is over.
func (r *record) errOver(remedy string) *api.Error {
	return api.Errorf(api.CodeRunOver, "run %s is %s (%s): %s", r.Spec.Run, r.Phase, r.Reason, remedy)
}
