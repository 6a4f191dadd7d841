package coordinator

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// followers is raft's transport, and remembers which nodes did not answer their last AppendEntries call. A leader makes that call to
// every node as its term begins, and then as a heartbeat, so it replaces at once whatever an earlier term has left here.
// A killed node refuses the next call. A frozen or disconnected one shows after the transport's timeout.
type followers struct {
	*raft.NetworkTransport
	life        *lifecycle
	heartbeat   time.Duration
	log         hclog.Logger
	silentNodes sync.Map                  // a set of raft.ServerID
	consensus   atomic.Pointer[consensus] // nil until raft has started
}

var errStalled = errors.New("the disk of this coordinator has stalled")

// AppendEntries implements raft.Transport, and logs when a node stops or resumes answering. A leader with a stalled disk
// sends nothing, so that the others elect a new one.
func (f *followers) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	c := f.consensus.Load()
	if c != nil && c.stalled() {
		return errStalled
	}
	err := f.NetworkTransport.AppendEntries(id, target, request, response)
	if err == nil {
		_, wasSilent := f.silentNodes.LoadAndDelete(id)
		if wasSilent {
			f.log.Info("the coordinator answers again", "id", id)
		}
		return nil
	}
	_, wasSilent := f.silentNodes.LoadOrStore(id, true)
	if !wasSilent && !f.IsShutdown() {
		f.log.Warn("another coordinator does not answer", "id", id)
	}
	return err
}

// unreachable reports whether a node did not answer its last call.
func (f *followers) unreachable(id raft.ServerID) bool {
	_, silent := f.silentNodes.Load(id)
	return silent
}
