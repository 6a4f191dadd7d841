package coordinator

import (
	"context"
	"crypto/tls"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

// TestSingleNodeRestarts: the only coordinator stops and restarts on its data directory. The run, its members and its checkpoint
// survive, even if only a snapshot holds them, and the watchers notice nothing.
func TestSingleNodeRestarts(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		client := c.client()
		require.NoError(t, client.Create(c.ctx(), demo()))
		a, b := c.join("a"), c.join("b")
		before := a.until("both train", world(2))
		require.NoError(t, client.Commit(c.ctx(), "demo", api.Checkpoint{Step: 10, Path: "/out/10", Hash: "h"}))
		require.NoError(t, c.nodes["n0"].consensus.raft.Snapshot().Error())
		require.NoError(t, client.Score(c.ctx(), "demo", api.Score{Step: 10, RecallAt1: 0.5, Metrics: []byte(`{"map": 1}`)}))

		require.NoError(t, c.nodes["n0"].Close())
		c.start("n0")

		spec, err := client.Describe(c.ctx(), "demo")
		require.NoError(t, err)
		require.Equal(t, demo(), spec)
		status, err := client.Status(c.ctx())
		require.NoError(t, err)
		r := status.Runs[0]
		require.EqualValues(t, 10, r.Checkpoint.Step)
		require.JSONEq(t, `{"map": 1}`, string(r.Best.Metrics))
		require.Equal(t, before.Generation, r.Generation)
		c.join("c")
		after := b.until("three train", world(3))
		require.Equal(t, before.Generation+1, after.Generation, "nobody lost the lease meanwhile")
		require.EqualValues(t, 10, after.Checkpoint.Step)
	})
}

// TestForgottenRun: a coordinator without a disk comes back empty. The watcher learns that its run
// is unknown; once the run is created again, plans count from 1 and are delivered.
func TestForgottenRun(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		c.dirs["n0"] = ""
		require.NoError(t, c.nodes["n0"].Close())
		c.start("n0")
		spec := demo()
		spec.MinWorkers = 1
		require.NoError(t, c.client().Create(c.ctx(), spec))
		a := c.join("a")
		a.until("a trains", world(1))

		require.NoError(t, c.nodes["n0"].Close())
		c.start("n0")
		p := a.until("a is told", func(p api.Plan) bool { return !p.Has("a") })
		require.Contains(t, p.Reason, "unknown")
		require.ErrorIs(t, a.client.Join(c.ctx(), "demo", api.Member{Worker: "a"}), api.ErrUnknownRun)
		require.NoError(t, a.client.Create(c.ctx(), spec))
		require.NoError(t, a.client.Join(c.ctx(), "demo", api.Member{Worker: "a"}))
		require.EqualValues(t, 1, a.until("a trains again", world(1)).Generation)
	})
}

// TestDataDirectory: one directory, one node.
func TestDataDirectory(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		cfg := c.config("n0")
		cfg.RaftAddr, cfg.Peers = "", nil
		_, err := Start(context.Background(), cfg)
		require.ErrorContains(t, err, "in use by another coordinator")

		require.NoError(t, c.nodes["n0"].Close())
		cfg.ID = "stranger"
		_, err = Start(context.Background(), cfg)
		require.ErrorContains(t, err, "it is not in the group of n0, to which the data directory")

		c.start("n0") // the failed starts left nothing behind
	})
}

// TestReady: readiness needs no quorum.
func TestReady(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		node, err := Start(context.Background(), Config{
			ID: "alone", NATS: c.connect(), Group: "other", Listener: c.network.Listen(new(host), 7), DataDir: t.TempDir(),
			Peers: map[string]string{"alone": "127.0.0.1:7", "gone": "127.0.0.1:8", "never": "127.0.0.1:9"},
		})
		require.NoError(t, err)
		require.EqualError(t, node.Ready(), "not in the group yet")
		require.NoError(t, c.nodes["n0"].Ready())
		node.cfg.NATS.Close()
		require.EqualError(t, node.Ready(), "NATS is not connected")
		require.NoError(t, node.Close())
	})
}

// TestStatus: progress of the members is added up.
func TestStatus(t *testing.T) {
	simulate(t, 1, func(t *testing.T, c *cluster) {
		require.NoError(t, c.client().Create(c.ctx(), demo()))
		a := c.join("a")
		c.join("b")
		a.until("both train", world(2))
		node := c.nodes["n0"]
		node.service.beat(encode(t, api.Beat{Run: "demo", Worker: "a", Progress: api.Progress{Step: 5, Loss: 0.5, ImagesPerSecond: 100}}))
		node.service.beat(encode(t, api.Beat{Run: "demo", Worker: "b", Progress: api.Progress{Step: 5, Loss: 0.5, ImagesPerSecond: 100}}))
		status, err := c.client().Status(c.ctx())
		require.NoError(t, err)
		require.Equal(t, "test", status.Group)
		require.Equal(t, "n0", status.Leader)
		require.Equal(t, []api.Node{{ID: "n0", Address: c.peers["n0"], Leader: true}}, status.Nodes)
		r := status.Runs[0]
		require.EqualValues(t, 5, r.Step)
		require.EqualValues(t, 0.5, r.Loss)
		require.EqualValues(t, 200, r.ImagesPerSecond)
		require.EqualValues(t, "here", r.Members[1].Host)
		require.Less(t, r.Members[1].Silence, 5.0)
	})
}

// TestConfig: what cannot work is said before anything starts.
func TestConfig(t *testing.T) {
	t.Parallel()
	ok := Config{ID: "a"}
	require.NoError(t, ok.Validate())
	_, err := Start(t.Context(), ok)
	require.ErrorContains(t, err, "needs a NATS connection")
	for want, change := range map[string]func(*Config){
		"cannot be a node's id":             func(c *Config) { c.ID = "a.b" },
		"cannot name a group":               func(c *Config) { c.Group = "*" },
		"needs a raft address":              func(c *Config) { c.Peers = map[string]string{"a": "h:1"} },
		"is not among its peers":            func(c *Config) { c.RaftAddr = ":1"; c.Peers = map[string]string{"b": "h:1"} },
		"needs a data directory":            func(c *Config) { c.RaftAddr = ":1"; c.Peers = map[string]string{"a": "h:1", "b": "h:1"} },
		"give host:port":                    func(c *Config) { c.RaftAddr = "host" },
		"as the others reach it":            func(c *Config) { c.RaftAddr = ":1"; c.Peers = map[string]string{"a": ":1"} },
		"other machines can connect to h:1": func(c *Config) { c.RaftAddr = "h:1"; c.Peers = map[string]string{"a": "h:1"} },
		"an id is 1 to 64 letters": func(c *Config) {
			c.RaftAddr = ":1"
			c.Peers = map[string]string{"a": "h:1", "b.c": "h:1"}
			c.DataDir = "d"
		},
	} {
		cfg := ok
		change(&cfg)
		require.ErrorContains(t, cfg.Validate(), want)
	}
	for _, allow := range []func(*Config){
		func(c *Config) { c.Insecure = true }, func(c *Config) { c.TLS = &tls.Config{} }, func(c *Config) { c.RaftAddr = "127.0.0.2:1" },
	} {
		cfg := Config{ID: "a", RaftAddr: "h:1", Peers: map[string]string{"a": "h:1"}}
		allow(&cfg)
		require.NoError(t, cfg.Validate())
	}
	require.Equal(t, ":7000", bindAddress("coordinator-0.coordinator:7000"))
	require.Equal(t, "10.0.0.1:7000", bindAddress("10.0.0.1:7000"))
	require.Equal(t, "localhost:7000", bindAddress("localhost:7000"))
}
