package coordinator

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/machine/diskwatch"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/testenv/simnet"
	"github.com/metrixml/metrix/run"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// patience is how long a test waits for an event before it fails.
const patience = 2 * time.Minute

// host is the machine of a node or of a client.
type host struct {
	simnet.Sockets
	deaf atomic.Bool // its connections stand, and carry nothing
	disk diskwatch.Simulated
}

func (h *host) CutOff() time.Duration {
	if h.deaf.Load() {
		return 100 * time.Millisecond
	}
	return 0
}

// cluster is a group of nodes around a NATS server, on a simulated network. Every node has its own
// connection, port and data directory, so it can crash and come back.
type cluster struct {
	t         *testing.T
	network   simnet.Network
	broker    *simnet.Broker
	peers     map[string]string
	dirs      map[string]string
	nodes     map[string]*Node
	conns     map[string]*nats.Conn
	hosts     map[string]*host // inject faults into disks and NATS connections, not into raft's connections
	rescue    bool             // nodes that start save the group
	heartbeat time.Duration    // raft heartbeat of the nodes that start from now on
	changed   chan struct{}    // gets a token when a node has applied something

	logMu sync.Mutex
	log   strings.Builder // log output of all nodes
}

// simulate runs a test in virtual time, on a group of the nodes n0, n1, ... with the production timeouts. The test must not be parallel.
func simulate(t *testing.T, size int, test func(*testing.T, *cluster)) {
	defer simnet.IsolateTimers()()
	synctest.Test(t, func(t *testing.T) {
		broker, err := simnet.StartBroker(new(host))
		require.NoError(t, err)
		t.Cleanup(func() {
			broker.Shutdown()
			elapse(time.Minute) // for goroutines that only sleep
		})
		c := &cluster{t: t, broker: broker, peers: map[string]string{}, dirs: map[string]string{},
			nodes: map[string]*Node{}, conns: map[string]*nats.Conn{}, hosts: map[string]*host{}, changed: make(chan struct{}, 1)}
		defer c.close()
		for i := range size {
			c.name(fmt.Sprint("n", i))
		}
		c.startAll()
		c.grown(size)
		test(t, c)
	})
}

func (c *cluster) close() {
	for id, n := range c.nodes {
		c.hosts[id].disk.Stall(0)
		assert.NoError(c.t, n.Close())
	}
	if c.t.Failed() {
		c.t.Log(c.logged())
	}
}

// elapse lets virtual time pass.
func elapse(d time.Duration) { time.Sleep(d) }

// await waits until something is true.
func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	for end := time.Now().Add(patience); !done(); elapse(20 * time.Millisecond) {
		require.True(c.t, time.Now().Before(end), "waited in vain for %s", what)
	}
}

// failure waits for the error with which a node ends.
func (c *cluster) failure(n *Node) error {
	c.await("the end of "+n.ID(), func() bool { return len(n.Failed()) > 0 })
	return <-n.Failed()
}

func (c *cluster) logged() string {
	c.logMu.Lock()
	defer c.logMu.Unlock()
	return c.log.String()
}

// name adds nodes to the peers.
func (c *cluster) name(ids ...string) {
	for _, id := range ids {
		c.dirs[id] = c.t.TempDir()
		c.hosts[id] = new(host)
		c.peers[id] = fmt.Sprint("127.0.0.1:", len(c.hosts))
	}
}

// grown waits until the group has a leader and so many nodes, and all of them know it: before, they could not elect each other.
func (c *cluster) grown(size int) {
	c.t.Helper()
	c.await(fmt.Sprint("a group of ", size), func() bool {
		led := size == 0
		for _, node := range c.nodes {
			ids, err := node.consensus.memberIDs()
			require.NoError(c.t, err)
			if len(ids) < size || node.membership.wasJoining() {
				return false
			}
			led = led || node.Leading()
		}
		return led
	})
	elapse(10 * time.Millisecond) // for their subscriptions to reach the NATS server
}

// connect opens a connection that ends with the test.
func (c *cluster) connect() *nats.Conn { return c.connectFrom(new(host)) }

func (c *cluster) connectFrom(h *host) *nats.Conn {
	nc, err := nats.Connect("nats://127.0.0.1", nats.SetCustomDialer(c.broker.Dialer(h)), nats.MaxReconnects(-1))
	require.NoError(c.t, err)
	c.t.Cleanup(nc.Close)
	return nc
}

func (c *cluster) config(id string) Config {
	return Config{
		ID: id, Group: "test", NATS: c.conns[id], Peers: c.peers, DataDir: c.dirs[id], Rescue: c.rescue, Heartbeat: c.heartbeat,
		Logger: hclog.New(&hclog.LoggerOptions{Output: &c.log, Mutex: &c.logMu}),
		applied: func() {
			select {
			case c.changed <- struct{}{}:
			default:
			}
		},
	}
}

// launch starts a node that the caller has to close.
func (c *cluster) launch(id string) (*Node, error) {
	elapse(time.Millisecond) // Snapshots are named by the time.
	c.conns[id] = c.connectFrom(c.hosts[id])
	cfg := c.config(id)
	cfg.Listener = c.network.Listen(new(host), int(netip.MustParseAddrPort(c.peers[id]).Port()))
	return Start(c.hosts[id].disk.In(c.t.Context()), cfg)
}

func (c *cluster) start(id string) {
	node, err := c.launch(id)
	require.NoError(c.t, err)
	c.nodes[id] = node
}

func (c *cluster) startAll() {
	for id := range c.peers {
		c.start(id)
	}
}

// crash ends a node as if its process were killed: nothing is handed over, and its connections
// break in the middle of whatever they carried.
func (c *cluster) crash(id string) {
	n := c.nodes[id]
	delete(c.nodes, id)
	c.conns[id].Close()
	n.closeOnce.Do(func() {
		n.closeErr = n.halt()
	})
	require.NoError(c.t, n.closeErr)
}

func (c *cluster) client() *api.Client { return api.Dial(c.connect(), "test") }

// leader asks who leads.
func (c *cluster) leader() string {
	s, err := c.client().Status(c.ctx())
	require.NoError(c.t, err)
	return s.Leader
}

func (c *cluster) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	c.t.Cleanup(cancel)
	return ctx
}

// agree waits until all nodes that run have equal states in which the check holds.
func (c *cluster) agree(check func(*State) bool) {
	deadline := time.After(patience)
	for {
		if c.agreed(check) {
			return
		}
		select {
		case <-c.changed:
		case <-deadline:
			require.Fail(c.t, "the nodes did not come to the same state")
		}
	}
}

func (c *cluster) agreed(check func(*State) bool) bool {
	var first string
	for _, n := range c.nodes {
		n.consensus.fsm.mu.RLock()
		b, err := n.consensus.fsm.state.Snapshot()
		ok := check(&n.consensus.fsm.state)
		n.consensus.fsm.mu.RUnlock()
		require.NoError(c.t, err)
		if first == "" {
			first = string(b)
		}
		if !ok || first != string(b) {
			return false
		}
	}
	return true
}

// worker is a member that watches its plans.
type worker struct {
	t      testing.TB
	name   string
	client *api.Client
	plans  <-chan api.Plan
	cancel context.CancelFunc
}

// join makes a worker a member of run demo and starts its beats.
func (c *cluster) join(name string) *worker {
	w := &worker{t: c.t, name: name, client: c.client()}
	require.NoError(c.t, w.client.Join(c.ctx(), "demo", api.Member{Worker: name, Host: "here"}))
	w.watch()
	return w
}

func (w *worker) watch() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.t.Cleanup(w.freeze)
	var err error
	w.plans, err = w.client.Watch(ctx, "demo", w.name, func() api.Progress {
		return api.Progress{Step: 5, Loss: 0.5, ImagesPerSecond: 100, Phases: map[string]float64{"load": 0.1}}
	})
	require.NoError(w.t, err)
}

// freeze ends the beats without leaving.
func (w *worker) freeze() {
	w.cancel()
	for range w.plans { // until the watch has ended
	}
}

// until waits for a plan of which ok is true.
func (w *worker) until(what string, ok func(api.Plan) bool) api.Plan {
	deadline := time.After(patience)
	var last api.Plan
	for {
		select {
		case p, open := <-w.plans:
			require.True(w.t, open, "the watch of %s ended", w.name)
			last = p
			if ok(p) {
				return p
			}
		case <-deadline:
			require.Fail(w.t, "no plan in which "+what, "worker %s, last plan %+v", w.name, last)
		}
	}
}

func world(n int) func(api.Plan) bool { return func(p api.Plan) bool { return p.World() == n } }

func demo() api.Spec {
	return api.Spec{Run: "demo", Recipe: []byte("name: demo"), Hash: "abc", Shards: 4, MinWorkers: 2}
}

func members(id run.ID, n int) func(*State) bool {
	return func(s *State) bool {
		p, _ := s.Plan(id)
		return len(p.Members) == n
	}
}
