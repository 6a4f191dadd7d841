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

// Config configures a node. ID and NATS are required. With zero values in the other fields, the node is a group of its own
// and keeps its state in memory.
type Config struct {
	ID    string // permanent name of the node in its group, such as the pod's name
	Group string // name of the group, which is part of every NATS subject, so that groups can share a server; empty means "default"
	// NATS is the connection to the broker, which the caller closes. It should serve only the coordinator, and reconnect for ever.
	NATS *nats.Conn

	// RaftAddr is host:port where raft listens if there are peers. If the host is a name other than localhost, the node listens
	// on all interfaces, because at boot the name may not resolve yet.
	RaftAddr string
	// Peers maps the id of each node of a new group, including this one, to its host:port. It must be the same on every node.
	// Names are resolved again at every dial, so addresses may change. A leader admits the nodes in its Peers and the nodes
	// that Client.AddNode names. If Peers is empty, the node stays alone.
	Peers map[string]string
	// DataDir is the directory of the log and the snapshots. If it is empty, they are kept in memory. Only a single node may do
	// that: in a larger group a node must not forget whom it voted for.
	DataDir string
	// TLS configures both ends of the connections between nodes, and must make each end verify the other. nil means no encryption.
	// That requires Insecure if other machines can reach RaftAddr, because any of them could destroy the group.
	TLS *tls.Config
	// Insecure allows a raft port without TLS that other machines can reach.
	Insecure bool
	// Warning, if not nil, returns what an operator must attend to, such as a certificate that expires soon, or "". The node reports it
	// in the status, unless its disk has a fault. It must be safe for concurrent use.
	Warning func() string

	// Rescue makes the node a group of its own with the state that it has. Set it to restart a node that has ended with ErrRescue,
	// which says that most nodes of its group have lost their data.
	Rescue bool

	// Lease is how long a worker may send no beat before it is removed from its run. It should be at least 3 times api.Interval, the
	// time between two beats. 0 means 1.2 s.
	Lease time.Duration
	// Heartbeat is raft's heartbeat timeout. A follower that hears no leader for 1-3 heartbeats starts an election, which times
	// out after 5 heartbeats. 0 means 500 ms.
	Heartbeat time.Duration

	Logger   hclog.Logger // nil discards the log
	Listener net.Listener // used instead of listening on RaftAddr, and closed by the node

	applied func() // called after every change of the replicated state; for tests
}

// withDefaults returns c with defaults in place of zero values.
func (c Config) withDefaults() Config {
	c.Group = cmp.Or(c.Group, "default")
	c.Lease = cmp.Or(c.Lease, 1200*time.Millisecond)
	c.Heartbeat = cmp.Or(c.Heartbeat, api.ElectionTimeout/api.HeartbeatsPerElection) // 2.5 s / 5
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	return c
}

// electionTimeout is the least time that a candidate waits for votes.
func (c Config) electionTimeout() time.Duration { return api.HeartbeatsPerElection * c.Heartbeat }

// Validate returns the first error in the configuration. It does not check the NATS connection.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case !api.ValidToken(c.ID):
		return fmt.Errorf("coordinator: %.80q cannot be a node's id: use 1 to 64 letters, digits, '-' or '_'", c.ID)
	case !api.ValidToken(c.Group):
		return fmt.Errorf("coordinator: %.80q cannot name a group: use 1 to 64 letters, digits, '-' or '_'", c.Group)
	case c.Lease < 0 || c.Heartbeat < 0:
		return fmt.Errorf("coordinator %s: its lease is %v and its heartbeat %v: neither can be negative, and 0 takes the default", c.ID, c.Lease, c.Heartbeat)
	}
	if err := c.validateMembership(); err != nil {
		return err
	}
	return c.validateNetwork()
}

// validateMembership checks what a node needs only if it has Peers.
func (c Config) validateMembership() error {
	if len(c.Peers) == 0 {
		return nil
	}
	switch {
	case c.RaftAddr == "" && c.Listener == nil:
		return fmt.Errorf("coordinator %s: with peers it needs a raft address, host:port", c.ID)
	case c.Peers[c.ID] == "":
		return fmt.Errorf("coordinator %s: it is not among its peers: list all nodes of the group, including this one", c.ID)
	case len(c.Peers) > 1 && c.DataDir == "":
		return fmt.Errorf("coordinator %s: with peers it needs a data directory, where raft keeps its votes", c.ID)
	}
	return nil
}

// isExposed reports whether other machines can connect to this node's raft port without TLS, although Insecure is not set. A node
// without peers opens no port, and a Listener is the caller's concern.
func (c Config) isExposed() bool {
	if len(c.Peers) == 0 || c.Listener != nil || c.TLS != nil || c.Insecure {
		return false
	}
	// bindAddress is where the node really listens. Its host is empty for all interfaces, which counts as exposed.
	host, _, _ := net.SplitHostPort(bindAddress(c.RaftAddr)) // validateNetwork has checked the address.
	return host != "localhost" && !net.ParseIP(host).IsLoopback()
}

// validateNetwork checks the form of all addresses, and refuses a raft port that is exposed.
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
	if c.isExposed() {
		return fmt.Errorf("coordinator %s: other machines can connect to %s, and any of them could destroy the group: "+
			"give certificates (--tls, made by metrix certs), or --insecure if you trust all of them", c.ID, c.RaftAddr)
	}
	return nil
}

// validatePeer checks one entry of Config.Peers.
func validatePeer(id, address string) error {
	if !api.ValidToken(id) {
		return fmt.Errorf("peer %.80q: an id is 1 to 64 letters, digits, '-' or '_'", id)
	}
	if host, _, err := net.SplitHostPort(address); err != nil || host == "" {
		return fmt.Errorf("peer %s has address %q: give host:port, as the others reach it", id, address)
	}
	return nil
}
