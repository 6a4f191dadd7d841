package simulation

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/worker"
)

// member is the process of a worker.
type member struct {
	process
	host   string
	store  *simstore.Client
	mount  share
	cancel context.CancelFunc
	stop   chan struct{}

	rank, world atomic.Int64 // rank and size of the worker's last ring; the rank is -1 before the first
	step        atomic.Int64 // the last that it has done
	stopping    atomic.Bool
	ended       atomic.Bool
	err         error // once it has ended
}

// hire starts a worker on a host of its own.
func (c *cluster) hire() *member { return c.start(fmt.Sprint("host", len(c.all()))) }

func (c *cluster) start(host string) *member {
	name := fmt.Sprint("w", len(c.all()))
	w := &member{process: process{name: name}, host: host, store: c.store.Client(name), stop: make(chan struct{})}
	ctx, cancel := context.WithCancel(w.store.Context(context.Background()))
	w.cancel = cancel
	w.rank.Store(-1)
	c.mu.Lock()
	c.workers = append(c.workers, w)
	c.mu.Unlock()
	c.trace("%s starts on %s", name, host)
	c.running.Go(func() {
		w.err = c.runWorker(ctx, w)
		c.trace("%s ends: %v", name, w.err)
		w.ended.Store(true)
	})
	return w
}

// runWorker is what package workerprocess does around worker.Run.
func (c *cluster) runWorker(ctx context.Context, w *member) (err error) {
	control, data := c.connect(&w.process, "control"), c.connect(&w.process, "ring")
	defer control.Close()
	defer data.Close()
	if data == nil {
		return context.Canceled
	}
	cfg := worker.Config{
		Run: "run", Name: w.name, Host: w.host, Recipe: c.recipe, Data: c.data, Out: c.sharedFolder(), Logger: c.logger(w.name),
		Engine: toy{ctx, &w.process, &c.work, c.shard, c.image}, Threads: 1, Stop: w.stop, CheckpointEvery: c.checkpointEvery,
		Coordinator: api.Dial(control, "test"), Ring: !c.direct, Connect: c.transports(w, data),
		OnStep: func(step run.Step, _ scoring.Loss) { c.noteStep(w, step) },
	}
	if c.inBucket() {
		cfg.Out = filepath.Join(c.dir, w.name)
		cfg.Kept, err = bucket.Open(ctx, "sim://bucket")
	} else {
		ctx = c.mountShare(ctx, w)
	}
	if err == nil {
		_, err = worker.Run(ctx, cfg)
	}
	return err
}

// transports returns what connects a worker to the ring of each generation.
func (c *cluster) transports(w *member, nc *nats.Conn) func(allreduce.Config) (allreduce.Transport, error) {
	dial := func(_ context.Context, address string) (net.Conn, error) { return c.network.Dial(&w.process, address) }
	links := &allreduce.Links{NATS: nc, Dial: dial, Logger: c.logger(w.name)}
	return func(rc allreduce.Config) (allreduce.Transport, error) {
		w.rank.Store(int64(rc.Rank))
		w.world.Store(int64(rc.World))
		c.mu.Lock()
		c.rings[rc.Generation] = true
		c.mu.Unlock()
		t, err := allreduce.NATS(nc, rc)
		if err != nil || !c.direct {
			return t, err
		}
		return allreduce.Direct(remote{t}, rc, links), nil
	}
}

// remote erases the shared memory from a rank's offers, as if it were on another machine.
type remote struct{ allreduce.Transport }

func (r remote) Send(ctx context.Context, to run.Rank, frame []byte) error {
	if bytes.HasPrefix(frame, []byte("MXLN\x01")) {
		clear(frame[24:40])
	}
	return r.Transport.Send(ctx, to, frame)
}

func (c *cluster) noteStep(w *member, step run.Step) {
	w.step.Store(int64(step))
	if w.rank.Load() == 0 {
		c.trace("%s has done step %d", w.name, step)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.world = int(w.world.Load())
	c.stepped = time.Now()
	if int(step) > len(c.steps) {
		c.steps = append(c.steps, c.stepped)
	}
}

// terminate is SIGTERM.
func (w *member) terminate() {
	if !w.stopping.Swap(true) {
		close(w.stop)
	}
}

// kill is kill -9.
func (w *member) kill() {
	if !w.ended.Load() {
		w.dead.Store(true)
	}
	w.store.Kill()
	w.reset()
	w.cancel()
}

// vanish is the loss of its machine, which closes no connection.
func (w *member) vanish() {
	w.cut.extend(forever)
	w.kill()
}

// freeze is SIGSTOP for a time, except that its timers go on.
func (w *member) freeze(d time.Duration) {
	w.cut.extend(d)
	w.frozen.extend(d)
	w.store.Fail(simstore.Frozen, d)
}

func (w *member) runs() bool { return !w.dead.Load() && !w.ended.Load() }

func (c *cluster) all() []*member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.workers)
}

// alive lists the workers that run and were not asked to stop, the oldest first.
func (c *cluster) alive() []*member {
	return slices.DeleteFunc(c.all(), func(w *member) bool { return !w.runs() || w.stopping.Load() })
}

func (c *cluster) allEnded() bool { return !slices.ContainsFunc(c.all(), (*member).runs) }

// ofRank returns the living, connected worker that had a rank last, or nil.
func (c *cluster) ofRank(rank int64) *member {
	for _, w := range c.alive() {
		if w.rank.Load() == rank && w.cut.left() == 0 {
			return w
		}
	}
	return nil
}

// course is how the run has gone.
type course struct {
	steps        []time.Time
	stepped      time.Time
	world, rings int
}

func (c *cluster) course() course {
	c.mu.Lock()
	defer c.mu.Unlock()
	return course{c.steps, c.stepped, c.world, len(c.rings)}
}

// reached returns the highest step so far.
func (c *cluster) reached() int { return len(c.course().steps) }
