package simulation

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/internal/testenv/simnet"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

const baseRecipe = `
name: tiny
data: {size: 16, resize: 16}
model: {arch: conv4, width: 8, dim: 8, norm: group}
loss: {form: multi_similarity}
mix: {level: embed}
batch: {classes: 4, images: 2, shards: 4}
optimizer: {name: adamw, lr: 0.05}
train: {steps: 24, eval_every_epochs: 0}
eval: {recall: [1], select_on_test: "yes"}
`

// setup describes a cluster.
type setup struct {
	seed            uint64
	set             []string // overrides of the recipe
	replicated      bool     // three coordinators; otherwise one that keeps its state in memory, as in a job of several tasks
	minWorkers      int
	direct          bool             // workers connect to each other
	service         simstore.Service // zero if the output is on a disk
	shard, image    time.Duration    // time to train on a shard, and to evaluate an image
	transfer        time.Duration    // time to move a model to or from the store; a checkpoint takes three times as long
	checkpointEvery time.Duration
	shareLatency    time.Duration // latency of each group of accesses to an output folder
	earlierLog      int           // bytes with which the step log in a bucket begins
}

// cluster is all processes of a run.
type cluster struct {
	setup
	tracer
	t       *testing.T
	dir     string
	data    *dataset.Set
	recipe  *recipe.Recipe
	network simnet.Network
	store   *simstore.Store
	share   share
	nats    *simnet.Broker
	broker  process // the process of the NATS server
	nodes   []*node
	running sync.WaitGroup

	work      work
	downloads atomic.Int64 // number of checkpoint downloads

	mu      sync.Mutex
	conns   []*nats.Conn
	workers []*member
	rings   map[run.Generation]bool
	steps   []time.Time // when each step was first done
	stepped time.Time   // when any was last done
	world   int         // number of workers in the last step
}

// node is a coordinator.
type node struct {
	*process
	*coordinator.Node
	nc *nats.Conn
}

func images(t *testing.T, classes, testClasses int) *dataset.Set {
	dir := filepath.Join(t.TempDir(), "set")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: classes, TestClasses: testClasses, Images: 4, Side: 16, Seed: 1}))
	set, err := dataset.Open(dir, "sop")
	require.NoError(t, err)
	return set
}

// simulate runs a scenario on a cluster that has a run, and no workers yet.
func simulate(t *testing.T, data *dataset.Set, s setup, scenario func(*cluster)) {
	c := &cluster{setup: s, dir: t.TempDir(), data: data, rings: map[run.Generation]bool{}}
	defer func() {
		if t.Failed() {
			t.Logf("the cluster: %+v", s)
			c.print(t, t.ArtifactDir())
		}
	}()
	defer simnet.IsolateTimers()()
	synctest.Test(t, func(t *testing.T) {
		c.t = t
		c.began = time.Now()
		c.openStore()
		c.startNATS()
		defer c.close()
		c.createRun()
		scenario(c)
	})
}

// createRun starts the coordinators, and gives them the run.
func (c *cluster) createRun() {
	c.nodes = make([]*node, 1)
	if c.replicated {
		c.nodes = make([]*node, 3)
	}
	for i := range c.nodes {
		c.startNode(i)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	client := api.Dial(c.connect(&process{name: "user"}, "user"), "test")
	c.await("the coordinators", func() bool {
		status, _ := client.Status(ctx)
		return len(status.Nodes) == len(c.nodes)
	})
	r, err := recipe.Parse("tiny.yaml", []byte(baseRecipe), c.set)
	require.NoError(c.t, err)
	c.recipe = r
	require.NoError(c.t, client.Create(ctx, api.Spec{Run: "run", Recipe: r.Canonical(), Hash: r.Hash(), Shards: r.Batch.Shards, MinWorkers: c.minWorkers}))
}

func (c *cluster) close() {
	for _, w := range c.all() {
		w.kill()
	}
	for i := range c.nodes {
		c.killNode(i)
	}
	for _, nc := range c.connections() {
		nc.Close()
	}
	c.nats.Shutdown()
	c.running.Wait()
	time.Sleep(time.Minute) // for goroutines that only sleep
}

func (c *cluster) startNode(i int) {
	p := &process{name: fmt.Sprint("c", i)}
	log := hclog.New(&hclog.LoggerOptions{Output: &c.tracer, DisableTime: true})
	cfg := coordinator.Config{ID: p.name, Group: "test", NATS: c.connect(p, "coordinator"), Logger: log}
	if c.replicated {
		cfg.Peers = map[string]string{}
		for k := range c.nodes {
			cfg.Peers[fmt.Sprint("c", k)] = fmt.Sprint("127.0.0.1:", k+1)
		}
		cfg.DataDir = filepath.Join(c.dir, p.name)
		cfg.Listener = c.network.Listen(p, i+1)
	}
	n, err := coordinator.Start(p.raftDisk.In(context.Background()), cfg)
	require.NoError(c.t, err)
	c.nodes[i] = &node{p, n, cfg.NATS}
}

// killNode ends a coordinator, which tells nobody.
func (c *cluster) killNode(i int) {
	if n := c.nodes[i]; n != nil && !n.dead.Swap(true) {
		n.reset()
		n.nc.Close()
		n.raftDisk.Stall(0)
		_ = n.Close()
	}
}

func (c *cluster) sharedFolder() string { return filepath.Join(c.dir, "out") }

// await fails unless something becomes true within twelve minutes, which outlasts every timeout.
func (c *cluster) await(what string, done func() bool) {
	require.True(c.t, within(12*time.Minute, done), "waited in vain for %s", what)
}

// within reports whether something becomes true within a time.
func within(limit time.Duration, done func() bool) bool {
	for end := time.Now().Add(limit); !done(); time.Sleep(min(50*time.Millisecond, time.Until(end))) {
		if time.Until(end) <= 0 {
			return false
		}
	}
	return true
}

// elapse lets virtual time pass.
func elapse(d time.Duration) { time.Sleep(d) }
