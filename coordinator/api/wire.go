package api

import (
	"encoding/json"
	"fmt"

	"github.com/metrixml/metrix/run"
)

// Limits of what is accepted from the wire.
const (
	MaxMessage = 1 << 20   // bytes of one message
	MaxRecipe  = 256 << 10 // bytes of Spec.Recipe
	MaxMetrics = 64 << 10  // bytes of Score.Metrics
	MaxReason  = 2 << 10   // bytes of a reason; longer ones are cut by the client
	MaxName    = 128       // bytes of a worker's or host's name
	MaxPath    = 4 << 10   // bytes of a checkpoint's path
	MaxShards  = 1 << 16   // shards of a run's batch
)

// Version is the newest version of the commands. A coordinator stops when it reads a command of a newer version than it knows,
// since it would apply that command differently. So every command keeps the version that introduced it (Op.Version), and the
// leader commits no command that another coordinator does not know.
const Version = 2

// Op names what a Command does.
type Op string

// These are the operations. OpExpire comes from the leader alone, and is refused from the wire.
const (
	OpCreate  Op = "create"  // registers a run
	OpJoin    Op = "join"    // makes a worker a member of a run
	OpLeave   Op = "leave"   // ends a worker's membership
	OpRegroup Op = "regroup" // asks for a new generation, since a member's ring has broken
	OpCommit  Op = "commit"  // records a checkpoint that is completely written
	OpScore   Op = "score"   // records an evaluation
	OpFinish  Op = "finish"  // ends a run successfully
	OpFail    Op = "fail"    // ends a run with an error
	OpExpire  Op = "expire"  // ends the leases of members whose beats have stopped
	OpRemove  Op = "remove"  // forgets a run that is over, which frees its name; since version 2
)

// Version returns the version of the commands that introduced this operation.
func (o Op) Version() int {
	if o == OpRemove {
		return 2
	}
	return 1
}

// Command is one change of the replicated state. Which fields count depends on Op; a field's comment names the operations that use it.
type Command struct {
	ID         string         `json:"id"`                // unique; a repeated id changes nothing
	Version    int            `json:"version,omitempty"` // set by the leader; 0 in commands from before versions existed
	Op         Op             `json:"op"`
	At         int64          `json:"at,omitempty"`         // the leader's clock, milliseconds since 1970, stamped by the leader
	Run        run.ID         `json:"run,omitempty"`        // the run that the command changes
	Spec       *Spec          `json:"spec,omitempty"`       // create
	Member     *Member        `json:"member,omitempty"`     // join
	Worker     string         `json:"worker,omitempty"`     // leave, regroup
	Generation run.Generation `json:"generation,omitempty"` // regroup: the generation that has failed
	Step       run.Step       `json:"step,omitempty"`       // finish: the run's last step
	Checkpoint *Checkpoint    `json:"checkpoint,omitempty"` // commit
	Score      *Score         `json:"score,omitempty"`      // score
	Reason     string         `json:"reason,omitempty"`     // leave, regroup, fail
	Leases     []Lease        `json:"leases,omitempty"`     // expire
}

// Lease identifies one membership, which begins with a join. A worker that joins again holds another lease.
type Lease struct {
	Run    run.ID `json:"run"`
	Worker string `json:"worker"`
	Joined uint64 `json:"joined"` // position of the join among all commands that were applied
}

// Beat is a heartbeat. It renews a worker's lease, and says which plan the worker knows and how far it has come. A plan's revision
// grows with every change of the plan.
type Beat struct {
	Run      run.ID   `json:"run"`
	Worker   string   `json:"worker"`
	Revision uint64   `json:"revision"` // revision of the newest plan that the worker knows; 0 for none
	Progress Progress `json:"progress"`
}

// Query asks for something without changing it. What is one of the Ask constants.
type Query struct {
	What string `json:"what"`
	Run  run.ID `json:"run,omitempty"`
}

// These are the values of Query.What.
const (
	AskSpec   = "spec"   // the Spec with which Query.Run was created
	AskStatus = "status" // the leader's view of all nodes and runs
)

// Reply answers a Command, a Beat or a Query.
type Reply struct {
	Error  *Error `json:"error,omitempty"`  // nil on success
	Leader string `json:"leader,omitempty"` // with CodeNotLeader: the node that may lead, if known
	Wait   bool   `json:"wait,omitempty"`   // with CodeNotLeader: the node does lead, but the worker has to wait before it may join
	Spec   Spec   `json:"spec,omitzero"`    // in a reply to AskSpec
	Plan   *Plan  `json:"plan,omitempty"`   // in a reply to a beat, if the worker knows another revision
	Status Status `json:"status,omitzero"`  // in a reply to AskStatus
}

// Hello is a node's description of itself, with which it answers a client that looks for the leader. The log is that of Raft.
type Hello struct {
	ID      string   `json:"id"`              // the node's id
	Leading bool     `json:"leading"`         // the node leads and has applied all earlier entries
	Empty   bool     `json:"empty"`           // the node has no stored state of a group, and no leader is adding it to one
	Nodes   []string `json:"nodes,omitempty"` // ids of the group's nodes; sent only by a leader

	Version  int    `json:"version,omitempty"`  // newest command version that the node knows; 0 means 1
	Instance string `json:"instance,omitempty"` // random id of the process; distinguishes two nodes with the same ID
	Index    uint64 `json:"index,omitempty"`    // index of the last log entry that the node has applied
	Last     uint64 `json:"last,omitempty"`     // index of the last entry in the node's log
	Fault    string `json:"fault,omitempty"`    // message about a problem with the node's disk or certificate
}

// Admission asks the leader to add a node to the group, or to remove one. An operator sends it with Address or with Remove. A node that
// wants to be added sends it twice about itself: without Open to have any old membership removed, and then with Open to be added.
type Admission struct {
	Node    string `json:"node"`
	Open    bool   `json:"open,omitempty"`    // the node's raft port is open
	Address string `json:"address,omitempty"` // allows the node to join; the others reach it at this host:port
	Remove  bool   `json:"remove,omitempty"`  // removes the node from the group
}

// Decode reads a message from the wire or the log. It checks only its size and its JSON. Command.Validate checks the
// meaning of a command.
func Decode[T any](b []byte) (T, error) {
	var v, zero T
	if len(b) > MaxMessage {
		return zero, Errorf(CodeInvalid, "a %T of %d bytes is longer than the %d allowed", v, len(b), MaxMessage)
	}
	if err := json.Unmarshal(b, &v); err != nil {
		return zero, Errorf(CodeInvalid, "a %T cannot be read: %v", v, err)
	}
	return v, nil
}

// Encode returns a message as JSON. It refuses one of more than MaxMessage bytes, which Decode would not accept.
func Encode(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("coordinator: encode %T: %w", v, err)
	}
	if len(b) > MaxMessage {
		return nil, Errorf(CodeInvalid, "a %T of %d bytes is longer than the %d allowed", v, len(b), MaxMessage)
	}
	return b, nil
}
