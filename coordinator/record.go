package coordinator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// record is one run in the state. Its JSON is part of the snapshot. The values that it points to are replaced, never changed,
// so that plans and statuses can share them.
//
// Three numbers count different things. Revision rises with every plan. Generation rises only when the workers must build a new ring.
// The number of a command, seq in this file, counts all commands that the state has applied, for any run. The time comes from the
// command too (cmd.At), never from a clock, so that all nodes compute the same record.
type record struct {
	Spec       api.Spec        `json:"spec"`
	Phase      api.Phase       `json:"phase"`
	Generation run.Generation  `json:"generation"`
	Revision   uint64          `json:"revision"`             // number of the current plan
	Members    []member        `json:"members"`              // members with a rank, grouped by host, then the others in order of joining
	Basis      *api.Basis      `json:"basis,omitempty"`      // the first member's data, engine and arithmetic, which all must share
	Reason     string          `json:"reason"`               // why the current plan was made
	Checkpoint *api.Checkpoint `json:"checkpoint,omitempty"` // the newest checkpoint that the workers have committed
	Best       *api.Score      `json:"best,omitempty"`       // the best evaluation that they have reported
	Last       *api.Score      `json:"last,omitempty"`       // the latest one
	Step       run.Step        `json:"step"`                 // step at which the run finished
	Created    int64           `json:"created"`              // milliseconds since 1970
	Since      int64           `json:"since"`                // when the phase began, in the same unit
	Began      uint64          `json:"began"`                // number of the command that began the phase
}

// member is one membership of a worker. Joined is the number of the join command, and distinguishes memberships of the same worker.
type member struct {
	api.Member
	Joined uint64 `json:"joined"`
}

// newRecord returns the waiting run that a command creates.
func newRecord(cmd Command, seq uint64) *record {
	spec := *cmd.Spec
	spec.MinWorkers = max(1, spec.MinWorkers)
	spec.Resume = false // Resume is an option of the command, and not a property of the run.
	return &record{
		Spec: spec, Phase: api.Waiting, Revision: 1, Created: cmd.At, Since: cmd.At, Began: seq,
		Reason: waitingFor("the run was created", spec.MinWorkers),
	}
}

// index returns the worker's index in Members, or -1.
func (r *record) index(worker string) int {
	return slices.IndexFunc(r.Members, func(m member) bool { return m.Worker == worker })
}

// workers returns the names of all members, also the spares.
func (r *record) workers() (all []string) {
	for _, m := range r.Members {
		all = append(all, m.Worker)
	}
	return all
}

// lease identifies the membership of Members[i].
func (r *record) lease(i int) api.Lease {
	return api.Lease{Run: r.Spec.Run, Worker: r.Members[i].Worker, Joined: r.Members[i].Joined}
}

// plan returns the run's current plan, a copy of what workers need to know.
func (r *record) plan() api.Plan {
	p := api.Plan{
		Run: r.Spec.Run, Generation: r.Generation, Revision: r.Revision, Phase: r.Phase,
		Members: make([]api.Member, len(r.Members)), Reason: r.Reason, Checkpoint: r.Checkpoint,
	}
	for i, m := range r.Members {
		p.Members[i] = m.Member
	}
	return p
}

// enter begins a phase, unless the run is in it already.
func (r *record) enter(phase api.Phase, cmd Command, seq uint64) {
	if r.Phase != phase {
		r.Phase, r.Since, r.Began = phase, cmd.At, seq
	}
}

// newGeneration tells settle whether to begin a new generation even if the ring stays the same.
type newGeneration bool

const (
	ifRingChanges newGeneration = false
	always        newGeneration = true
)

// settle makes the next plan, after the caller has changed the members or the phase. It sets the phase, the ranks and the shards.
// reason is the text for the user. The generation rises unless the ring is the same as before, as when a spare comes or goes. With
// always, or if the run is waiting, the generation rises in any case. seq is the sequence number of cmd, the command that is being
// applied.
//
//	members in order of joining   a  b  c  d  e        with 3 shards
//	rank                          0  1  2  -  -        d and e are spares
//	b leaves                      a     c  d  e
//	rank                          0     1  2  -        d is taken in: generation + 1
func (r *record) settle(reason string, when newGeneration, cmd Command, seq uint64) {
	before := r.ring()
	if r.Phase == api.Waiting && len(r.Members) >= r.Spec.MinWorkers {
		r.enter(api.Running, cmd, seq)
	}
	if r.Phase == api.Running && len(r.Members) == 0 {
		r.enter(api.Waiting, cmd, seq)
		r.Spec.MinWorkers = 1 // the run has begun, so the first worker to return continues it
	}
	if err := r.assignRanks(); err != nil {
		r.enter(api.Failed, cmd, seq)
		reason = err.Error()
	}
	if r.Phase == api.Waiting {
		reason = waitingFor(reason, r.Spec.MinWorkers-len(r.Members))
	}
	r.Revision++
	r.Reason = reason
	if when == always || r.Phase == api.Waiting || !slices.Equal(before, r.ring()) {
		r.Generation++
	}
}

// assignRanks gives ranks and shards to the members that train, and takes them from the others. Only a running run has ranks. They go
// to the first members, at most one for each shard, which assignRanks reorders by host.
func (r *record) assignRanks() error {
	world := 0 // the number of ranks
	if r.Phase == api.Running {
		world = min(len(r.Members), r.Spec.Shards)
	}
	groupByHost(r.Members[:world])
	speeds := make([]float64, world)
	for i := range r.Members {
		m := &r.Members[i]
		m.Rank, m.Shards = api.NoRank, run.Shards{}
		if i < world {
			m.Rank = run.Rank(i)
			speeds[i] = m.Weight
		}
	}
	if world == 0 {
		return nil
	}
	// Each member gets a number of shards in proportion to its weight, which is its relative speed.
	shards, err := sampler.Assign(r.Spec.Shards, speeds)
	if err != nil {
		return fmt.Errorf("run %s: assign %d shards to %d workers: %w", r.Spec.Run, r.Spec.Shards, world, err)
	}
	for i, s := range shards {
		r.Members[i].Shards = s
	}
	return nil
}

// groupByHost puts the members of each host next to each other, so that the ring crosses between machines as seldom as possible.
// The first member stays the first.
func groupByHost(members []member) {
	firstIndex := map[string]int{} // of the first member of each host
	for i, m := range members {
		if _, there := firstIndex[m.Host]; !there {
			firstIndex[m.Host] = i
		}
	}
	slices.SortStableFunc(members, func(a, b member) int { return firstIndex[a.Host] - firstIndex[b.Host] })
}

// seat is what one rank of the ring is: a membership, identified by the command that began it, and its shards.
type seat struct {
	joined uint64
	shards run.Shards
}

// ring lists the membership and the shards of each rank. Two equal rings need no new generation.
func (r *record) ring() []seat {
	var seats []seat
	for _, m := range r.Members {
		if m.Rank != api.NoRank {
			seats = append(seats, seat{joined: m.Joined, shards: m.Shards})
		}
	}
	return seats
}

// waitingFor adds to the reason of a plan how many workers are missing before the run starts.
func waitingFor(reason string, missing int) string {
	if missing == 1 {
		return reason + "; waiting for 1 more worker"
	}
	return fmt.Sprintf("%s; waiting for %d more workers", reason, missing)
}

// workersText formats a list of workers for a message.
func workersText(workers []string) string {
	if len(workers) == 1 {
		return "worker " + workers[0]
	}
	return "workers " + strings.Join(workers, ", ")
}
