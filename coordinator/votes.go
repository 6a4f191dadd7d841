package coordinator

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/internal/clock"
)

// A candidate asks each node once, and then waits for the election timeout, which slow disks make long. So the transport removes the
// usual causes of a lost round.

// pooledConnections is how many idle connections the transport keeps to each node.
const pooledConnections = 3

// RequestPreVote implements raft.WithPreVote. After a refusal, it asks once more: within two heartbeats the other node notices too
// that the leader is gone, and its own log may be too short to win.
func (f *followers) RequestPreVote(id raft.ServerID, target raft.ServerAddress, request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	ask := func() error {
		start := time.Now()
		err := f.NetworkTransport.RequestPreVote(id, target, request, response)
		// A node that answers slowly has probably been writing a vote for itself, and has just asked for this node's vote. Its request
		// must arrive first, or both nodes stand for the same term, and neither wins.
		_ = clock.Sleep(f.life.ctx, time.Since(start)/10) // A node that stops need not wait.
		return err
	}
	err := f.redial(ask)
	if err != nil || response.Granted || response.Term > request.Term {
		return err
	}
	if clock.Sleep(f.life.ctx, 2*f.heartbeat) != nil {
		return nil // This node is ending, so the refusal stands.
	}
	return f.redial(ask)
}

// RequestVote implements raft.Transport.
func (f *followers) RequestVote(id raft.ServerID, target raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	return f.redial(func() error { return f.NetworkTransport.RequestVote(id, target, request, response) })
}

// redial repeats a call that fails at once. After a node's restart, each pooled connection to it fails one call.
func (f *followers) redial(call func() error) (err error) {
	start := time.Now()
	for range pooledConnections + 1 {
		err = call()
		if err == nil || time.Since(start) > f.heartbeat {
			break
		}
	}
	return err
}
