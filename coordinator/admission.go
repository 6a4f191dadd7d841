package coordinator

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// admission is the leader's admission control: it decides which commands enter the log, and which workers are excluded from
// a run or have to wait before they join. These decisions depend on clocks and beats, which followers do not have. So
// they are not part of State.Apply, their state is not replicated, and they result in commands that coordinators of every
// version apply alike.
//
// A backoff is the time for which the workers of a host may not join a run again. Each command that admission proposes gets a
// random ID, as those of clients do. A failed proposal is only logged.
type admission struct {
	log      hclog.Logger
	fsm      *fsm                        // the replicated state, which has a record for each run
	proposer *proposer                   // commits commands to the raft log
	discover func() ([]api.Hello, error) // asks all coordinators for their versions

	leases *leases // the time and the progress of each member's last beat
	// breakdowns counts the generations of each run that broke before their first step, and which workers waited for which.
	breakdowns breakdowns
	backoffs   backoffs // until when each host is kept out of each run, and why
}

// recordBeat renews the lease of a member and records its progress. A completed step ends the run's series of broken generations.
func (a *admission) recordBeat(lease api.Lease, b api.Beat, now time.Time) {
	hasStepped := a.leases.beat(lease, b.Progress, now)
	if hasStepped {
		a.breakdowns.recordStep(b.Run)
	}
}

// review examines a command before it is proposed. If the command must not be committed now, answered is true, and reply is the
// client's answer. Otherwise review proposes whatever has to precede the command, and reply is empty.
func (a *admission) review(cmd Command) (reply api.Reply, answered bool) {
	if cmd.Validate() != nil {
		return reply, false // State.Apply rejects the command
	}
	switch cmd.Op {
	case api.OpJoin:
		return a.reviewJoin(cmd)
	case api.OpRegroup:
		a.reviewRegroup(cmd)
	case api.OpCreate:
		a.evictIdleRun(cmd.Run)
	case api.OpRemove:
		if err := a.checkCommandVersion(cmd); err != nil {
			return refuse(err), true
		}
	}
	return reply, false
}

// evictIdleRun makes room for the run id if the group is at its limit of runs and none is over: it fails the run that has been
// idle longest, which the state then drops. Workers that return to the evicted run create it again.
func (a *admission) evictIdleRun(id run.ID) {
	idle := a.fsm.runToEvict(id)
	if idle == "" { // No room is needed, or no run can be evicted.
		return
	}
	reason := fmt.Sprintf("nobody trained it any more, and run %s needed its place: the coordinators keep %d runs", id, maxRuns)
	if _, err := a.proposer.propose(Command{ID: rand.Text(), Op: api.OpFail, Run: idle, Reason: reason}); err != nil {
		a.log.Debug("no room made", "error", err)
	}
}

// checkCommandVersion rejects a command that is too new for one of the coordinators, which would stop on reading it.
// Op.Version is the version of the commands that has introduced an operation.
func (a *admission) checkCommandVersion(cmd Command) error {
	answers, err := a.discover()
	if err != nil {
		return err
	}
	for _, hello := range answers {
		// A coordinator that sends no version in its answer knows version 1.
		if max(1, hello.Version) < cmd.Op.Version() {
			return fmt.Errorf("coordinator %s is of an earlier version, which cannot %s runs: replace it first", hello.ID, cmd.Op)
		}
	}
	return nil
}

// reviewJoin rejects a worker that is incompatible with the run, and delays one whose host is in backoff. There is no delay
// if the run is not running. look passes the run's record under a read lock. If the run does not exist, it calls nothing, and
// State.Apply answers the command.
func (a *admission) reviewJoin(cmd Command) (reply api.Reply, answered bool) {
	a.fsm.withRecord(cmd.Run, func(r *record) { reply = a.refusalOfJoin(r, cmd.Member) })
	return reply, reply.Error != nil
}

// refusalOfJoin returns the reply that keeps a worker out of a run, for now or for good. It has no Error if the worker may join.
func (a *admission) refusalOfJoin(r *record, joiner *api.Member) api.Reply {
	// The basis is what determines a worker's results besides the recipe. Old releases send none, so they cannot be compared with the run's.
	if joiner.Basis == nil && r.Basis != nil {
		return refuse(api.Errorf(api.CodeUnfit,
			"worker %s cannot take part: it is of an earlier version, which does not say what it computes with; run one version of the program everywhere", joiner.Worker))
	}
	// Frames are the messages that the members of a ring exchange. All members must use the same version of them.
	// checkFrameVersion also clears that version in joiner.Basis, so that it is not stored with the run.
	if err := a.checkFrameVersion(r, joiner); err != nil {
		return refuse(err)
	}
	remainingBackoff := a.backoffs.remainingWait(runHostOf(r.Spec.Run, *joiner), time.Now())
	isMember := r.index(joiner.Worker) >= 0 // A member only repeats its join, and is not delayed.
	if remainingBackoff == 0 || r.Phase != api.Running || isMember {
		return api.Reply{}
	}
	// CodeNotLeader makes the client retry. With Wait, it asks this same node again, at a slower pace.
	reply := refuse(api.Errorf(api.CodeNotLeader, "worker %s may join run %s in %v; 'metrix status' says why",
		joiner.Worker, r.Spec.Run, remainingBackoff.Round(time.Second)))
	reply.Wait = true
	return reply
}

// reviewRegroup examines a member's request for a new generation, which it makes after a collective has failed. The request itself is
// never refused. reviewRegroup first excludes a member if consecutive generations fail before their first step. It picks the
// member that the others wait for, or that receives nothing itself, as on a host that drops large packets. A member whose host was
// excluded recently is excluded at the first failure.
func (a *admission) reviewRegroup(cmd Command) {
	now := time.Now()
	ring, waitsFor := a.brokenRing(cmd, now)
	if len(ring) < 2 { // A ring of one has no other worker to train on.
		return
	}
	// brokenInRow counts the consecutive generations that broke before a step. It is 0 if another member has already reported
	// this generation.
	brokenInRow, timeToExclude := a.breakdowns.recordBreak(cmd.Run, cmd.Generation, waitsFor, now)
	// A host is on trial from its exclusion until its backoff is forgiven.
	var workers, workersOnTrial []string
	for _, m := range ring {
		workers = append(workers, m.Worker)
		if a.backoffs.onTrial(runHostOf(cmd.Run, m), now) {
			workersOnTrial = append(workersOnTrial, m.Worker)
		}
	}
	isFirstReport := brokenInRow > 0
	someAreOnTrial := len(workersOnTrial) > 0 && len(workersOnTrial) < len(ring) // If all are on trial, that singles out none.
	switch {
	// One failure is enough to exclude a worker on trial.
	case isFirstReport && someAreOnTrial:
		a.exclude(cmd.Run, a.breakdowns.mostBlamed(cmd.Run, workersOnTrial), ring, "the ring broke again with it", now)
	// Generations have failed often and long enough, so the most blamed of all workers is excluded.
	case timeToExclude:
		why := fmt.Sprintf("%d generations in a row broke before a step, and others waited for it most, or it for them", brokenInRow)
		a.exclude(cmd.Run, a.breakdowns.mostBlamed(cmd.Run, workers), ring, why, now)
	}
}

// brokenRing returns the members of the ring that a regroup command reports as broken. waitsFor maps each waiting worker to the
// worker that it waits for. Both are empty if the command is stale, or not from a member.
func (a *admission) brokenRing(cmd Command, now time.Time) (ring []api.Member, waitsFor map[string]string) {
	waitsFor = map[string]string{}
	a.fsm.withRecord(cmd.Run, func(r *record) {
		if r.index(cmd.Worker) < 0 || r.Phase != api.Running || r.Generation != cmd.Generation {
			return
		}
		for i, m := range r.Members {
			if m.Rank == api.NoRank { // A spare is not in the ring.
				continue
			}
			ring = append(ring, m.Member)
			progress, _ := a.leases.pulse(r.lease(i), now) // This is what the member said in its last beat.
			switch {
			// The worker that asks is the one that receives nothing, so it counts as waiting for itself and shares the blame. Rank 0 does
			// not, since it also asks on behalf of all (worker/watchdog.go).
			case m.Worker == cmd.Worker && m.Rank != 0:
				waitsFor[m.Worker] = m.Worker
			case progress.Awaits != "":
				waitsFor[m.Worker] = progress.Awaits
			}
		}
	})
	return ring, waitsFor
}

// exclude removes a worker from a run and starts the backoff of its host. ring serves to find that host, and why is shown to the user.
func (a *admission) exclude(id run.ID, worker string, ring []api.Member, why string, now time.Time) {
	for _, m := range ring {
		if m.Worker != worker {
			continue
		}
		why += fmt.Sprintf("; test the network of its host %s, also with large packets", cmp.Or(m.Host, "(unnamed)"))
		backoffLength := a.backoffs.leaveOut(runHostOf(id, m), worker, why, now)
		a.log.Warn("a worker is left out", "run", id, "worker", worker, "host", m.Host, "for", backoffLength, "reason", why)
		reason := fmt.Sprintf("it is left out for %v: %s", backoffLength, why)
		if _, err := a.proposer.propose(Command{ID: rand.Text(), Op: api.OpLeave, Run: id, Worker: worker, Reason: reason}); err != nil {
			a.log.Debug("not left out", "error", err)
		}
	}
}

// prepareBackoff keeps a host whose workers crash soon after joining from disturbing a run again and again. Of the members that are
// about to leave, it finds those that joined less than the constant grace ago, and returns a function that starts the backoff of their
// hosts. Call prepareBackoff while they are still members, and that function once their removal is committed. The only worker of a run
// gets no backoff.
func (a *admission) prepareBackoff(leaving []api.Lease, now time.Time) (startBackoff func()) {
	type exit struct {
		runHost
		worker string
	}
	var earlyExits []exit
	for _, l := range leaving {
		a.fsm.withRecord(l.Run, func(r *record) {
			i := r.index(l.Worker)
			if i >= 0 && r.Phase == api.Running && len(r.Members) > 1 && a.leases.age(r.lease(i), now) < grace {
				earlyExits = append(earlyExits, exit{runHostOf(l.Run, r.Members[i].Member), l.Worker})
			}
		})
	}
	return func() {
		for _, e := range earlyExits {
			a.backoffs.recordEarlyDeath(e.runHost, e.worker, now)
		}
	}
}

// expireLeases proposes the removal of all members whose leases have expired, in one command.
func (a *admission) expireLeases(now time.Time) {
	lapsed := a.leases.lapsed(a.fsm.allLeases(), now)
	if len(lapsed) == 0 {
		return
	}
	startBackoff := a.prepareBackoff(lapsed, now)
	if _, err := a.proposer.propose(Command{ID: rand.Text(), Op: api.OpExpire, Leases: lapsed}); err != nil {
		a.log.Debug("expiry not committed", "error", err)
		return
	}
	startBackoff()
}
