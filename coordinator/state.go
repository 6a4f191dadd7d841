package coordinator

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// These limits bound the replicated state. At a limit, a command is rejected or the oldest entry is dropped.
const (
	maxRuns          = 256  // runs kept; a new one takes the place of the run that has been over longest
	maxMembers       = 1024 // members of one run
	maxRememberedIDs = 4096 // command ids remembered
)

// Command is one change of the state, as it stands in the log.
type Command = api.Command

// State is everything the coordinators of a group agree on. It changes only by Apply, which depends
// on nothing but the state and the command: replicas that apply the same commands in the same order
// are equal to the byte (see Snapshot). The zero value is an empty group. State is not safe for
// concurrent use.
type State struct {
	// count is the number of commands applied, and so the number of the current one. It serves as a logical clock: a membership is known by
	// the number of its join, and a record's Began is the number of the command that began the run's phase.
	count uint64
	runs  []*record // one for each run, sorted by id
	// answers has the answers to the latest commands by id, so that a repeated command is answered as the first time.
	answers answerLog
}

// Result is the outcome of a command.
type Result struct {
	Err      *api.Error // a refusal; the state is unchanged
	Changed  []run.ID   // runs with a new plan, sorted
	Joined   bool       // the new plan only adds a member and does not start the run, so the proposer may delay publishing it
	Repeated bool       // the id was known: Err is the first answer, nothing was done
}

// Apply carries out one command. Whatever the command holds, the only possible failure is a refusal in Result.Err.
func (s *State) Apply(cmd Command) Result {
	if err := cmd.Validate(); err != nil {
		return Result{Err: err}
	}
	// Op.Version is the version of the protocol that introduced an operation, and a leader that knows the operation stamps it on the
	// command. So a lower stamp comes from an older leader, which did not know the operation: it logged the command, and refused it
	// when it applied it. Newer replicas must refuse it too, or their states would differ. Commands of version 1 may lack a stamp.
	if introducedIn := cmd.Op.Version(); introducedIn > 1 && cmd.Version < introducedIn {
		return Result{Err: api.Errorf(api.CodeInvalid, "%.40q is not a command", cmd.Op)}
	}
	if firstErr, ok := s.answers.answer(cmd.ID); ok {
		return Result{Err: firstErr, Repeated: true} // firstErr is nil if the command succeeded.
	}
	s.count++
	result := s.apply(cmd)
	s.answers.remember(cmd.ID, result.Err)
	return result
}

// apply carries out a valid command that is not a repetition. A run has a new plan if the command has raised its revision.
func (s *State) apply(cmd Command) Result {
	// These two need no existing record: an expiry may concern any run, and a creation may make the record.
	switch cmd.Op {
	case api.OpExpire:
		return s.expire(cmd)
	case api.OpCreate:
		return s.create(cmd)
	}
	r := s.find(cmd.Run)
	if r == nil {
		return Result{Err: unknownRun(cmd.Run)}
	}
	if cmd.Op == api.OpRemove {
		return s.remove(r)
	}
	revisionBefore := r.Revision
	// These methods of the record are in apply.go. Those that may make a plan get the number of the command.
	var err *api.Error
	switch cmd.Op {
	case api.OpJoin:
		err = r.join(cmd, s.count)
	case api.OpLeave:
		r.leave(cmd, s.count)
	case api.OpRegroup: // A member whose ring has broken asks for a new generation.
		err = r.regroup(cmd, s.count)
	case api.OpCommit: // The workers report a checkpoint.
		err = r.commit(cmd)
	case api.OpScore: // The workers report an evaluation.
		r.score(cmd)
	case api.OpFinish:
		err = r.finish(cmd, s.count)
	case api.OpFail:
		err = r.fail(cmd, s.count)
	}
	result := Result{Err: err}
	if r.Revision != revisionBefore {
		result.Changed = []run.ID{r.Spec.Run}
		beganPhase := r.Began == s.count // A join that begins a phase has started the run.
		result.Joined = cmd.Op == api.OpJoin && !beganPhase
	}
	return result
}

// create makes a new run, accepts an existing run that matches, or reopens a run that is over.
func (s *State) create(cmd Command) Result {
	if r := s.find(cmd.Run); r != nil {
		revisionBefore := r.Revision
		// recreate refuses another recipe or number of shards. A resume may replace the recipe, or lower MinWorkers.
		if err := r.recreate(cmd, s.count); err != nil || r.Revision == revisionBefore {
			return Result{Err: err}
		}
		return Result{Changed: []run.ID{cmd.Run}}
	}
	if len(s.runs) >= maxRuns {
		madeRoom := s.forgetOldest()
		if !madeRoom {
			return Result{Err: api.Errorf(api.CodeConflict,
				"the group keeps %d runs and none of them is over: finish or fail one before creating run %s", maxRuns, cmd.Run)}
		}
	}
	i, _ := slices.BinarySearchFunc(s.runs, cmd.Run, byID)
	s.runs = slices.Insert(s.runs, i, newRecord(cmd, s.count))
	return Result{Changed: []run.ID{cmd.Run}}
}

// forgetOldest drops the run that has been over longest and reports whether there was one.
func (s *State) forgetOldest() bool {
	oldest := -1
	for i, r := range s.runs {
		if r.Phase.Over() && (oldest < 0 || r.Began < s.runs[oldest].Began) {
			oldest = i
		}
	}
	if oldest >= 0 {
		s.runs = slices.Delete(s.runs, oldest, oldest+1)
	}
	return oldest >= 0
}

// remove forgets a run that is over and has no members any more.
func (s *State) remove(r *record) Result {
	if len(r.Members) > 0 || !r.Phase.Over() {
		return Result{Err: api.Errorf(api.CodeMembers, "run %s is %s and has %s; it can be removed when it is over and nobody is in it any more",
			r.Spec.Run, r.Phase, workersText(r.workers()))}
	}
	s.runs = slices.DeleteFunc(s.runs, func(other *record) bool { return other == r })
	return Result{}
}

// expire ends memberships whose leases ran out: one new generation per run, however many it lost.
func (s *State) expire(cmd Command) Result {
	var result Result
	for _, r := range s.runs {
		if r.expire(cmd, s.count) { // The run has lost a member that cmd.Leases names.
			result.Changed = append(result.Changed, r.Spec.Run)
		}
	}
	return result
}

// find returns the run's record or nil.
func (s *State) find(id run.ID) *record {
	i, ok := slices.BinarySearchFunc(s.runs, id, byID)
	if !ok {
		return nil
	}
	return s.runs[i]
}

// byID compares the id of a record's run with an id, for binary searches in State.runs.
func byID(r *record, id run.ID) int { return strings.Compare(string(r.Spec.Run), string(id)) }

// Plan returns the run's current plan, and false if the run is unknown.
func (s *State) Plan(id run.ID) (api.Plan, bool) {
	r := s.find(id)
	if r == nil {
		return api.Plan{}, false
	}
	return r.plan(), true
}

// Spec returns what the run was created with, and false if the run is unknown.
func (s *State) Spec(id run.ID) (api.Spec, bool) {
	r := s.find(id)
	if r == nil {
		return api.Spec{}, false
	}
	return r.Spec, true
}

// Leases returns every membership of every run, sorted by run, and within a run in the order of its members.
func (s *State) Leases() []api.Lease {
	var leases []api.Lease
	for _, r := range s.runs {
		for i := range r.Members {
			leases = append(leases, r.lease(i))
		}
	}
	return leases
}

func unknownRun(id run.ID) *api.Error {
	return api.Errorf(api.CodeUnknownRun, "run %s is unknown: create it first", id)
}
