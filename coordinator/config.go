package coordinator

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/coordinator/api"
)

// Config says how a node runs. ID and NATS must be given; zero values of the rest are those of a single
// node in this process.
type Config struct {
	ID    string     // names the node in its group for good: the pod's name, say
	Group string     // token in every subject; one NATS can carry several groups; empty: "default"
	NATS  *nats.Conn // stays the caller's; should be the coordinator's own, reconnecting for ever

	// RaftAddr is host:port where raft listens if there are peers. A host that is a name, not an IP address,
	// means all interfaces, because at boot it may not resolve yet.
	RaftAddr string
	// Peers are the nodes of a new group, id to host:port, the same on every node and this one among
	// them; names are resolved again at every dial, so addresses may change. A leader also admits those that it
	// has here, and whom Client.AddNode names. Empty: a single node that stays alone.
	Peers map[string]string
	// DataDir keeps the log and the snapshots. Empty: in memory, for a single node only: in a larger
	// group a node must not forget whom it voted for.
	DataDir string
	// TLS is for both ends of the connections between nodes, and must have each verify the other. nil: no
	// encryption, which needs Insecure if other machines can reach RaftAddr: any of them can destroy the group.
	TLS      *tls.Config
	Insecure bool
	// Warning, if not nil, returns what an operator must attend to, such as a certificate that expires soon, or "". The node reports it
	// in the status, unless its disk has a fault. It must be safe for concurrent use.
	Warning func() string

	// Rescue makes the node a group of its own with the state that it has, after it has ended with ErrRescue.
	Rescue bool

	Lease     time.Duration // a member that sends no beat for so long is out; at least 3 beats of api.Interval; 0: 1.2 s
	Heartbeat time.Duration // raft's: a follower that hears no leader for 1-3 heartbeats stands for election, whose timeout is 5; 0: 500 ms

	Logger   hclog.Logger // nil: silence
	Listener net.Listener // used instead of listening on RaftAddr, and closed by the node

	applied func() // called after every change of the replicated state; for tests
}

// withDefaults fills in what is zero.
func (c Config) withDefaults() Config {
	c.Group = cmp.Or(c.Group, "default")
	c.Lease = cmp.Or(c.Lease, 1200*time.Millisecond)
	c.Heartbeat = cmp.Or(c.Heartbeat, api.ElectionTimeout/api.HeartbeatsPerElection)
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// electionTimeout is the least time that a candidate waits for votes.
func (c Config) electionTimeout() time.Duration { return api.HeartbeatsPerElection * c.Heartbeat }

// Validate reports the first thing that cannot work, whatever the connection.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case !api.ValidToken(c.ID):
		return fmt.Errorf("coordinator: %.80q cannot be a node's id: use 1 to 64 letters, digits, '-' or '_'", c.ID)
	case !api.ValidToken(c.Group):
		return fmt.Errorf("coordinator: %.80q cannot name a group: use 1 to 64 letters, digits, '-' or '_'", c.Group)
	case c.Lease < 0 || c.Heartbeat < 0:
		return fmt.Errorf("coordinator %s: its lease is %v and its heartbeat %v: neither can be negative, and 0 takes the default", c.ID, c.Lease, c.Heartbeat)
	case len(c.Peers) == 0:
	case c.RaftAddr == "" && c.Listener == nil:
		return fmt.Errorf("coordinator %s: with peers it needs a raft address, host:port", c.ID)
	case c.Peers[c.ID] == "":
		return fmt.Errorf("coordinator %s: it is not among its peers: list all nodes of the group, including this one", c.ID)
	case len(c.Peers) > 1 && c.DataDir == "":
		return fmt.Errorf("coordinator %s: with peers it needs a data directory, where raft keeps its votes", c.ID)
	}
	return c.validateNetwork()
}

// exposed reports whether other machines can speak to this node.
func (c Config) exposed() bool {
	if len(c.Peers) == 0 || c.Listener != nil || c.TLS != nil || c.Insecure {
		return false
	}
	host, _, _ := net.SplitHostPort(bindAddress(c.RaftAddr)) // validated
	return host != "localhost" && !net.ParseIP(host).IsLoopback()
}

func (c Config) validateNetwork() error {
	if c.RaftAddr != "" {
		if _, _, err := net.SplitHostPort(c.RaftAddr); err != nil {
			return fmt.Errorf("coordinator %s: raft address %q: %w: give host:port", c.ID, c.RaftAddr, err)
		}
	}
	for id, addr := range c.Peers {
		if err := validatePeer(id, addr); err != nil {
			return fmt.Errorf("coordinator %s: %w", c.ID, err)
		}
	}
	if c.exposed() {
		return fmt.Errorf("coordinator %s: other machines can connect to %s, and any of them could destroy the group: "+
			"give certificates (--tls, made by metrix certs), or --insecure if you trust all of them", c.ID, c.RaftAddr)
	}
	return nil
}

func validatePeer(id, address string) error {
	if !api.ValidToken(id) {
		return fmt.Errorf("peer %.80q: an id is 1 to 64 letters, digits, '-' or '_'", id)
	}
	if host, _, err := net.SplitHostPort(address); err != nil || host == "" {
		return fmt.Errorf("peer %s has address %q: give host:port, as the others reach it", id, address)
	}
	return nil
}
