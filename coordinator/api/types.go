package api

import (
	"encoding/json"
	"time"

	"github.com/metrixml/metrix/run"
)

// NoRank is the rank of a member that does not train in this plan: the run still waits, or the
// member is a spare.
const NoRank run.Rank = -1

// Phase is where a run is in its life.
type Phase string

// A run is waiting until MinWorkers have joined, then running, and at last finished or failed. A run that has lost all its members
// waits again, and so does one that is resumed.
const (
	Waiting  Phase = "waiting"
	Running  Phase = "running"
	Finished Phase = "finished"
	Failed   Phase = "failed"
)

// Over reports whether the run has finished or failed.
func (p Phase) Over() bool { return p == Finished || p == Failed }

// Spec describes a run when it is created. It does not change afterwards, except that a resume may set another MinWorkers,
// or a recipe that continues the old one (see Replaces).
type Spec struct {
	Run        run.ID `json:"run"`
	Recipe     []byte `json:"recipe"`           // at most MaxRecipe bytes, opaque to the coordinator
	Hash       string `json:"hash"`             // hash of the settings that determine the run; equal for the same run
	Shards     int    `json:"shards"`           // number of shards of the global batch, 1..MaxShards
	MinWorkers int    `json:"min_workers"`      // workers that must join before training starts; 0 means 1, at most Shards
	Resume     bool   `json:"resume,omitempty"` // a finished or failed run with this hash goes back to waiting
	// Replaces lets a resume change the recipe. If it is the Hash that the run has so far, this Spec's Recipe and Hash take the place of
	// the run's. That works only while the run is over or has no members, and with the same Shards.
	Replaces string `json:"replaces,omitempty"`
	// Out is the output folder of the worker that created the run, as an absolute path or a URL; empty if that is not known.
	Out string `json:"out,omitempty"`
}

// Member is a worker that joined a run. A joining worker fills in Worker, Host, Weight and Basis; Rank and
// Shards are the coordinator's answer in a Plan.
type Member struct {
	Worker string     `json:"worker"`           // unique instance id, 1..128 printable characters
	Host   string     `json:"host,omitempty"`   // host on which the worker runs
	Weight float64    `json:"weight,omitempty"` // relative speed, 0.001..1000; 0 means 1. Faster workers own more shards
	Rank   run.Rank   `json:"rank"`             // NoRank while it does not train
	Shards run.Shards `json:"shards"`           // owned shards; Count is 0 without a rank
	Basis  *Basis     `json:"basis,omitempty"`  // what besides the recipe decides the results; set only in a join; nil matches any run
}

// Plan says who trains. It is immutable; every change makes a new one with a higher Revision.
type Plan struct {
	Run        run.ID         `json:"run"`
	Generation run.Generation `json:"generation"` // rises whenever ranks or shards may have changed
	Revision   uint64         `json:"revision"`   // rises with every change of generation, phase or members
	Phase      Phase          `json:"phase"`
	Members    []Member       `json:"members"`              // ranks 0..World()-1, grouped by host, then the spares in order of joining
	Checkpoint *Checkpoint    `json:"checkpoint,omitempty"` // the last one committed when the plan was made
	Reason     string         `json:"reason"`               // why this plan replaced the one before, for people
}

// World is the number of members that train: the size of the ring.
func (p Plan) World() int {
	n := 0
	for _, m := range p.Members {
		if m.Rank != NoRank {
			n++
		}
	}
	return n
}

// Apart reports whether no two members that train are on the same host. Such ranks exchange long vectors directly, and not around the ring.
func (p Plan) Apart() bool {
	hosts := map[string]bool{}
	for _, m := range p.Members {
		if m.Rank != NoRank {
			hosts[m.Host] = true
		}
	}
	return len(hosts) == p.World()
}

// Member returns the worker's entry and whether it is a member at all.
func (p Plan) Member(worker string) (Member, bool) {
	for _, m := range p.Members {
		if m.Worker == worker {
			return m, true
		}
	}
	return Member{Rank: NoRank}, false
}

// Has reports whether the worker is a member, with or without a rank. A worker that is not must
// join again.
func (p Plan) Has(worker string) bool {
	_, ok := p.Member(worker)
	return ok
}

// Rank returns the worker's rank and whether it has one: false for a spare, for everybody while the
// run waits, and for a worker that is not a member.
func (p Plan) Rank(worker string) (run.Rank, bool) {
	m, _ := p.Member(worker)
	return m.Rank, m.Rank != NoRank
}

// Checkpoint names a completely written checkpoint.
type Checkpoint struct {
	Step run.Step `json:"step"`
	Path string   `json:"path"` // path as the workers see it
	Hash string   `json:"hash"` // hash of the parameters, in hexadecimal
}

// Score is the result of one evaluation. The run keeps the best by RecallAt1 and the last.
type Score struct {
	Step      run.Step        `json:"step"`
	RecallAt1 float64         `json:"recall_at_1"`       // must be finite
	Metrics   json.RawMessage `json:"metrics,omitempty"` // any JSON, at most MaxMetrics bytes
	// Replaces says that the run delivers its latest model whatever it scores, so this result also takes the place of the best.
	Replaces bool `json:"replaces,omitempty"`
}

// Progress is what a worker reports with every beat. It stays in the memory of the leading coordinator, and is not replicated.
// Its Phases are the timed parts of a training step, and have nothing to do with the type Phase.
type Progress struct {
	Step            run.Step           `json:"step"`              // updates applied
	Loss            Real               `json:"loss"`              // global loss of the last step; may be NaN
	ImagesPerSecond float64            `json:"images_per_second"` // this worker's own rate
	Phases          map[string]float64 `json:"phases,omitempty"`  // seconds by phase of the step, summed over this generation
	Waiting         float64            `json:"waiting,omitempty"` // seconds without a frame, while it waits for other workers
	Awaits          string             `json:"awaits,omitempty"`  // during a wait in a collective, the worker from which nothing has arrived
	Late            float64            `json:"late,omitempty"`    // fraction of the time spent waiting for the previous rank
	Fault           string             `json:"fault,omitempty"`   // message about a fault that a user has to fix while training goes on
	Frames          int                `json:"frames,omitempty"`  // version of the format of the worker's frames, and no count; see Basis.Frames
	Doing           string             `json:"doing,omitempty"`   // message about long work other than training steps
	Warning         string             `json:"warning,omitempty"` // message about a problem with the model or the network

	// Workers and coordinators up to release 0.3.0 omit the following fields.
	Stage      Stage `json:"stage,omitzero"`
	Unwritable bool  `json:"unwritable,omitempty"` // the Fault is that the output folder cannot be written
}

// Stage is what a worker does, and how far it is: it has done Done of Total units.
type Stage struct {
	Name        string  `json:"name"`           // such as "feature extraction" or "training"
	Unit        string  `json:"unit,omitempty"` // what is counted, such as "steps"
	Done        int     `json:"done"`
	Total       int     `json:"total"`                  // 0 if nothing is counted
	SecondsLeft float64 `json:"seconds_left,omitempty"` // an estimate; 0 if there is none
	Shared      bool    `json:"shared,omitempty"`       // Done and Total count only this worker's share

	// RunSecondsLeft is an estimate for the whole run, including the final training on all images (the refit). It is 0 if there is none.
	RunSecondsLeft float64 `json:"run_seconds_left,omitempty"`
}

// Status is what the leader knows about the group and its runs.
type Status struct {
	Group  string      `json:"group"`
	Leader string      `json:"leader"` // node id
	Term   uint64      `json:"term"`   // raft's term, which rises with each election
	Index  uint64      `json:"index"`  // last entry of the raft log that was applied
	Nodes  []Node      `json:"nodes"`
	Runs   []RunStatus `json:"runs"` // sorted by id

	// FailureTolerance is how many more nodes may fail without the loss of the majority. It is nil if the status comes from a
	// follower, or from a leader up to release b7d18421. No node is marked as unreachable then.
	FailureTolerance *int `json:"failure_tolerance,omitempty"`
}

// Node is a coordinator of the group.
type Node struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Leader  bool   `json:"leader"`

	Unreachable bool   `json:"unreachable"`     // the node did not answer the leader's last heartbeat
	Fault       string `json:"fault,omitempty"` // message about a problem with the node's disk or certificate
}

// RunStatus is one run as the leader sees it. Hash, Shards and MinWorkers come from its Spec, and Generation and Reason from its Plan.
// Checkpoint is the newest one that was committed, and Best and Last are evaluations; each is nil until there is one.
type RunStatus struct {
	Run             run.ID         `json:"run"`
	Hash            string         `json:"hash"`
	Phase           Phase          `json:"phase"`
	Generation      run.Generation `json:"generation"`
	Reason          string         `json:"reason"`
	Shards          int            `json:"shards"`
	MinWorkers      int            `json:"min_workers"`
	Created         time.Time      `json:"created"`
	Since           time.Time      `json:"since"` // when the phase began
	Members         []MemberStatus `json:"members"`
	Step            run.Step       `json:"step"`              // step of the most advanced member, or at which the run ended
	Loss            Real           `json:"loss"`              // loss of the most advanced member
	ImagesPerSecond float64        `json:"images_per_second"` // sum over the members that train
	Checkpoint      *Checkpoint    `json:"checkpoint,omitempty"`
	Best            *Score         `json:"best,omitempty"`
	Last            *Score         `json:"last,omitempty"`
	Absent          []Absence      `json:"absent,omitempty"` // hosts whose workers must wait before they join again, sorted by name
}

// Absence says that the workers of a host have to wait before they may join a run again, because they disrupted its training.
type Absence struct {
	Worker  string  `json:"worker"` // the worker that has caused the wait
	Host    string  `json:"host"`
	Reason  string  `json:"reason"`
	Seconds float64 `json:"seconds"` // remaining wait
}

// MemberStatus is a member with the progress from its last beat.
type MemberStatus struct {
	Member
	Progress Progress `json:"progress"`
	Silence  float64  `json:"silence"` // seconds since the last beat
}
