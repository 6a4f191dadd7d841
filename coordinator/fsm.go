package coordinator

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// fsm is the state machine that raft drives (raft.FSM). It guards a State with a lock, so that the other parts of the node can read it
// meanwhile. Raft calls Apply, Snapshot and Restore one at a time. A record is one run in the State.
type fsm struct {
	onChange func() // called after every applied command and every restore, without the lock; may be nil
	// onTooNew is called once, when the log has a command that is too new for this program. It makes the node fail.
	onTooNew func(error)

	stopped atomic.Bool // the log has had such a command, so the state no longer follows the log

	mu    sync.RWMutex
	state State
}

// Apply carries out a committed log entry; the Result becomes the proposal's response.
func (f *fsm) Apply(entry *raft.Log) any {
	cmd, err := api.Decode[Command](entry.Data)
	if err != nil {
		return Result{Err: api.Errorf(api.CodeInvalid, "log entry %d: %v", entry.Index, err)}
	}
	// A command that is too new stops the state for good. Skipping the entry would make this node differ from the others.
	if cmd.Version > api.Version && !f.stopped.Load() {
		f.stopped.Store(true)
		f.onTooNew(fmt.Errorf("coordinator: log entry %d is a command of version %d, and this program knows versions up to %d: start a newer one", entry.Index, cmd.Version, api.Version))
	}
	if f.stopped.Load() {
		return Result{Err: api.Errorf(api.CodeInvalid, "this coordinator is too old for its log")}
	}
	defer f.notify() // It is deferred first, so it runs after the unlock.
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Apply(cmd)
}

// notify calls onChange, if it is set.
func (f *fsm) notify() {
	if f.onChange != nil {
		f.onChange()
	}
}

// Snapshot serialises the state at once: the state is small, so copying it is as cheap as sharing it. A stopped state
// gives no snapshot, since raft would then discard log entries that the state lacks.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.stopped.Load() {
		return nil, errors.New("coordinator: the state is not that of its log")
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	b, err := f.state.Snapshot()
	return encodedState(b), err
}

// Restore replaces the state with a snapshot.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("coordinator: read snapshot: %w", err)
	}
	defer f.notify()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Restore(b)
}

// plan returns the current plan of a run, and false if the run is unknown.
func (f *fsm) plan(id run.ID) (api.Plan, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Plan(id)
}

// spec returns what a run was created with, and false if the run is unknown.
func (f *fsm) spec(id run.ID) (api.Spec, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Spec(id)
}

// withRecord calls see with the record of a run, if the run exists. see runs under the read lock: it must not change the record or block.
func (f *fsm) withRecord(id run.ID, see func(*record)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if r := f.state.find(id); r != nil {
		see(r)
	}
}

// runToEvict returns the run that must make room for the run newcomer: the one that has had no members for longest. It returns ""
// if there is room, if a run that is over can be dropped instead, or if all runs have members.
func (f *fsm) runToEvict(newcomer run.ID) (id run.ID) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if len(f.state.runs) < maxRuns || f.state.find(newcomer) != nil {
		return ""
	}
	var longestIdle *record
	for _, r := range f.state.runs {
		switch {
		case r.Phase.Over():
			return ""
		// Began is the number of the command that began the run's phase, so the lowest has been waiting longest.
		case len(r.Members) == 0 && (longestIdle == nil || r.Began < longestIdle.Began):
			longestIdle, id = r, r.Spec.Run
		}
	}
	return id
}

// allLeases returns the lease of every member of every run.
func (f *fsm) allLeases() []api.Lease {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.Leases()
}

// encodedState is a serialised state on its way to the snapshot store.
type encodedState []byte

// Persist writes the snapshot to raft's store.
func (f encodedState) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(f); err != nil {
		return fmt.Errorf("coordinator: write snapshot %s: %w", sink.ID(), errors.Join(err, sink.Cancel()))
	}
	return sink.Close()
}

// Release has nothing to free.
func (f encodedState) Release() {}

// lookUpBeat finds what the answer to a beat needs. It returns the sender's lease, or an error if the run is unknown or the sender is no
// member of it. It also returns the run's plan if that is news: the sender knows another revision, or is no member. planIsHeld
// suppresses the plan, since the leader is delaying its publication (heldplans.go).
func (f *fsm) lookUpBeat(b api.Beat, planIsHeld bool) (lease api.Lease, isMember bool, plan *api.Plan, err *api.Error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	r := f.state.find(b.Run)
	if r == nil {
		return api.Lease{}, false, nil, unknownRun(b.Run)
	}
	i := r.index(b.Worker) // This is the index in r.Members, or -1.
	if (r.Revision != b.Revision || i < 0) && !planIsHeld {
		p := r.plan()
		plan = &p
	}
	if i >= 0 {
		return r.lease(i), true, plan, nil
	}
	return api.Lease{}, false, plan, api.Errorf(api.CodeNotMember, "worker %s is not a member of run %s", b.Worker, b.Run)
}
