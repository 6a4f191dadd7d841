package coordinator

import (
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// followers is raft's transport, and remembers which nodes did not answer their last AppendEntries call. A leader makes that call to
// every node as its term begins, and then as a heartbeat, so it replaces at once whatever an earlier term has left here.
// A killed node refuses the next call. A frozen or disconnected one shows after the transport's timeout.
type followers struct {
	*raft.NetworkTransport
	log    hclog.Logger
	silent sync.Map // a set of raft.ServerID
}

// AppendEntries implements raft.Transport, and logs when a node stops or resumes answering.
func (f *followers) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	err := f.NetworkTransport.AppendEntries(id, target, request, response)
	if err == nil {
		_, wasSilent := f.silent.LoadAndDelete(id)
		if wasSilent {
			f.log.Info("the coordinator answers again", "id", id)
		}
		return nil
	}
	_, wasSilent := f.silent.LoadOrStore(id, true)
	if !wasSilent && !f.IsShutdown() {
		f.log.Warn("another coordinator does not answer", "id", id)
	}
	return err
}

// unreachable reports whether a node did not answer its last call.
func (f *followers) unreachable(id raft.ServerID) bool {
	_, silent := f.silent.Load(id)
	return silent
}
