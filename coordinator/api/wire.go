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
	MaxShards  = 1 << 16
)

// Version is the newest version of the commands. A coordinator stops when it reads a command of a newer version than it knows,
// since it would apply that command differently. So every command keeps the version that introduced it (Op.Version), and the
// leader commits no command that another coordinator does not know.
const Version = 2

// Op names what a Command does.
type Op string

// The commands. Expire comes from the leader alone and is refused from the wire.
const (
	OpCreate  Op = "create"
	OpJoin    Op = "join"
	OpLeave   Op = "leave"
	OpRegroup Op = "regroup"
	OpCommit  Op = "commit"
	OpScore   Op = "score"
	OpFinish  Op = "finish"
	OpFail    Op = "fail"
	OpExpire  Op = "expire"
	OpRemove  Op = "remove" // since version 2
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
	Version    int            `json:"version,omitempty"` // stamped by the leader; before Version 1 there was none
	Op         Op             `json:"op"`
	At         int64          `json:"at,omitempty"` // the leader's clock, milliseconds since 1970, stamped by the leader
	Run        run.ID         `json:"run,omitempty"`
	Spec       *Spec          `json:"spec,omitempty"`       // create
	Member     *Member        `json:"member,omitempty"`     // join
	Worker     string         `json:"worker,omitempty"`     // leave, regroup
	Generation run.Generation `json:"generation,omitempty"` // regroup
	Step       run.Step       `json:"step,omitempty"`       // finish
	Checkpoint *Checkpoint    `json:"checkpoint,omitempty"` // commit
	Score      *Score         `json:"score,omitempty"`      // score
	Reason     string         `json:"reason,omitempty"`     // leave, regroup, fail
	Leases     []Lease        `json:"leases,omitempty"`     // expire
}

// Lease identifies one membership, which begins with a join. A worker that joins again holds another lease.
type Lease struct {
	Run    run.ID `json:"run"`
	Worker string `json:"worker"`
	Joined uint64 `json:"joined"` // number of the command that made the member
}

// Beat says that a worker is alive and which plan it knows.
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
	AskSpec   = "spec"
	AskStatus = "status"
)

// Reply answers a Command, a Beat or a Query.
type Reply struct {
	Error  *Error `json:"error,omitempty"`
	Leader string `json:"leader,omitempty"` // with CodeNotLeader: the node that may lead, if known
	Wait   bool   `json:"wait,omitempty"`   // with CodeNotLeader: the node does lead, but the worker has to wait before it may join
	Spec   Spec   `json:"spec,omitzero"`
	Plan   *Plan  `json:"plan,omitempty"` // in a reply to a beat, if the worker knows another revision
	Status Status `json:"status,omitzero"`
}

// Hello answers a client that looks for the leader.
type Hello struct {
	ID      string   `json:"id"`
	Leading bool     `json:"leading"`         // the node leads and has applied all earlier entries
	Empty   bool     `json:"empty"`           // the node holds no group's state, and no leader is adding it
	Nodes   []string `json:"nodes,omitempty"` // ids of the group's nodes; sent only by a leader

	Version  int    `json:"version,omitempty"`  // newest command version that the node knows; 0 means 1
	Instance string `json:"instance,omitempty"` // random id of the process; distinguishes two nodes with the same ID
	Index    uint64 `json:"index,omitempty"`    // last log entry applied
	Last     uint64 `json:"last,omitempty"`     // last log entry
	Fault    string `json:"fault,omitempty"`    // message about a problem with the node's disk or certificate
}

// Admission asks the leader to change the group. A node asks for itself, with Open; an operator gives Address or Remove.
type Admission struct {
	Node    string `json:"node"`
	Open    bool   `json:"open,omitempty"`    // the node's raft port is open
	Address string `json:"address,omitempty"` // allows the node to join; the others reach it at this host:port
	Remove  bool   `json:"remove,omitempty"`  // removes the node from the group
}

// Decode reads a message from the wire or the log. It checks its form, not its meaning: that is
// Command.Validate.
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

// Encode writes a message.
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
