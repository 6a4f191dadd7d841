package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/machine/diskwatch"
)

// consensus is this node's raft instance, with its storage, its transport and the state machine that it replicates.
type consensus struct {
	cfg       Config
	log       hclog.Logger
	life      *lifecycle       // ends the node's goroutines
	fsm       *fsm             // the replicated State, to which raft applies the log
	diskWatch *diskwatch.Watch // times the store's writes, which shows a slow or stalled disk

	// start sets the following fields. After its failure, some of them are nil.
	raft      *raft.Raft
	store     *store             // raft's log, votes and snapshots, on a disk or in memory
	transport *followers         // raft's transport, which also notes the nodes that do not answer; nil without Config.Peers
	stream    *stream            // the listener and dialler beneath the transport; nil without Config.Peers
	address   raft.ServerAddress // where the others reach this node

	serving atomic.Bool // this node leads and has applied all entries of earlier terms; set by leadership
}

// start opens the store and the transport, and starts raft. The transport rejects connections while admitted is false,
// which is until membership has found that this node belongs to the group or is joining it.
// After an error the caller still has to call shutdown and close.
func (c *consensus) start(admitted *atomic.Bool) error {
	var err error
	// Peers includes this node. If the store is damaged, a node with other nodes starts empty and catches up from them.
	hasOtherNodes := len(c.cfg.Peers) > 1
	c.store, err = openStore(c.cfg.DataDir, hasOtherNodes, c.diskWatch, c.log)
	if err != nil {
		return err
	}
	transport, err := c.openTransport(admitted)
	if err != nil {
		return err
	}
	config := c.raftConfig()
	// In a rescue (most nodes have lost their data), or when only snapshots are left of a damaged log, the stored state becomes that
	// of a group of this node alone.
	if c.cfg.Rescue || c.store.lostLog {
		if err := c.recoverCluster(config, transport); err != nil {
			return err
		}
	}
	c.raft, err = raft.NewRaft(config, c.fsm, c.store.logs, c.store.stable, c.store.snapshots, transport)
	if err != nil {
		return fmt.Errorf("coordinator %s: start raft: %w", c.cfg.ID, err)
	}
	// Raft needed the transport in order to start, so the transport learns of raft only now.
	if c.stream != nil {
		c.stream.raft.Store(c.raft)
		c.transport.consensus.Store(c)
	}
	return nil
}

// openTransport returns raft's network, and sets c.address. A node without peers gets a transport in memory, and opens no port.
func (c *consensus) openTransport(admitted *atomic.Bool) (raft.Transport, error) {
	if len(c.cfg.Peers) == 0 {
		addr, memory := raft.NewInmemTransport(raft.ServerAddress(c.cfg.ID))
		c.address = addr
		return memory, nil
	}
	peerStream, err := listen(c.cfg, admitted)
	if err != nil {
		return nil, err
	}
	// The stream also gives raft the address of a node for its id.
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider: peerStream, Stream: peerStream, MaxPool: pooledConnections, Logger: raftLogger(c.log),
		Timeout: max(time.Second, c.cfg.electionTimeout()), MsgpackUseNewTimeFormat: true,
		MaxRPCsInFlight: 1, // with more, Shutdown of raft 1.8 can wait for ever after an election
	})
	c.transport = &followers{NetworkTransport: network, life: c.life, heartbeat: c.cfg.Heartbeat, log: c.log}
	c.stream = peerStream
	c.address = raft.ServerAddress(peerStream.advertised)
	return c.transport, nil
}

// raftConfig derives raft's timeouts from the heartbeat. A leader that reaches no majority for one heartbeat steps down, and
// a follower that hears no leader for 1-3 heartbeats starts an election.
func (c *consensus) raftConfig() *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(c.cfg.ID)
	config.HeartbeatTimeout = c.cfg.Heartbeat
	config.ElectionTimeout = c.cfg.electionTimeout()
	config.LeaderLeaseTimeout = c.cfg.Heartbeat
	// Followers learn of a commit within CommitTimeout, even if no further entry follows.
	config.CommitTimeout = 20 * time.Millisecond
	// Raft checks at each interval whether the log has grown by the threshold of entries, and then takes a snapshot. It keeps the
	// trailing entries, so that a follower that is a little behind needs no snapshot.
	config.SnapshotThreshold = 2048
	config.SnapshotInterval = 30 * time.Second
	config.TrailingLogs = 1024
	config.NoLegacyTelemetry = true
	config.Logger = raftLogger(c.log)
	return config
}

// campaign makes the only node of a group stand for election now, instead of waiting for a leader that cannot exist. Raft has no
// call for that, but it looks for its leader at once when its heartbeat timeout gets shorter.
func (c *consensus) campaign() error {
	usual := c.raft.ReloadableConfig()
	longer := usual
	longer.HeartbeatTimeout++ // One nanosecond more makes the return to the usual timeout a shortening.
	return errors.Join(c.raft.ReloadConfig(longer), c.raft.ReloadConfig(usual))
}

// leading reports whether this node is the leader and serves requests. A leader whose disk has stalled does not serve.
func (c *consensus) leading() bool {
	return c.serving.Load() && c.raft.State() == raft.Leader && !c.stalled()
}

// notLeader returns a reply that redirects a client to the leader, if this node knows one.
func (c *consensus) notLeader() api.Reply {
	_, leader := c.raft.LeaderWithID()
	reply := refuse(api.Errorf(api.CodeNotLeader, "coordinator %s does not lead group %s", c.cfg.ID, c.cfg.Group))
	// Raft may name this node although it does not serve, and a client must not be redirected to where it has just asked.
	if string(leader) != c.cfg.ID {
		reply.Leader = string(leader)
	}
	return reply
}

// memberIDs returns the sorted ids of the nodes in the latest raft configuration that this node has.
func (c *consensus) memberIDs() ([]string, error) {
	future := c.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, fmt.Errorf("coordinator %s: reading the members of the group: %w", c.cfg.ID, err)
	}
	var ids []string
	for _, s := range future.Configuration().Servers {
		ids = append(ids, string(s.ID))
	}
	slices.Sort(ids)
	return ids, nil
}

// transferLeadership makes another node the leader, if this one leads, without waiting for an election timeout.
func (c *consensus) transferLeadership() {
	if c.raft == nil || c.raft.State() != raft.Leader {
		return
	}
	if ids, err := c.memberIDs(); err != nil || len(ids) < 2 {
		return
	}
	if err := c.raft.LeadershipTransfer().Error(); err != nil {
		c.log.Warn("leadership was not transferred; the others will elect a leader", "error", err)
	}
}

// shutdown stops raft, which fails all pending calls to it.
func (c *consensus) shutdown() error {
	// The store retries a failed write of raft's term until it succeeds, and raft would wait for it. Setting ending stops these
	// retries. disk is nil for a store in memory.
	if c.store != nil && c.store.disk != nil {
		c.store.disk.ending.Store(true)
	}
	if c.raft == nil {
		return nil
	}
	stopped := c.raft.Shutdown()
	if c.transport == nil {
		return stopped.Error() // Error waits until raft has stopped.
	}
	// Raft waits for its calls to other nodes, whose disks may hang. Closing the transport fails those calls.
	closeErr := c.transport.Close()
	return errors.Join(closeErr, stopped.Error())
}

// close releases the store, and the transport if raft never started. It follows shutdown, once no goroutine uses them.
func (c *consensus) close() error {
	var errs []error
	if c.transport != nil {
		errs = append(errs, c.transport.Close())
	}
	if c.store != nil {
		errs = append(errs, c.store.Close())
	}
	return errors.Join(errs...)
}
