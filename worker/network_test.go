package worker

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/machine/idletime"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// onHosts returns two workers on machines of their own, whose encrypted connections dial opens.
func onHosts(t *testing.T, r *recipe.Recipe, out string, dial func(context.Context, string) (net.Conn, error)) (workers []Config) {
	folder := filepath.Join(t.TempDir(), "certs")
	require.NoError(t, credentials.Issue(folder))
	certs, err := credentials.Load(filepath.Join(folder, string(credentials.Worker)), credentials.Worker)
	require.NoError(t, err)
	c := newCluster(t, 1, patient)
	c.create("run", r, 2)
	for _, name := range []string{"w0", "w1"} {
		cfg, nc := c.config("run", name, r, out), c.connect()
		cfg.Host = name
		cfg.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
			below, err := allreduce.NATS(nc, rc)
			if err != nil {
				return nil, err
			}
			return allreduce.Direct(abroad{below}, rc, &allreduce.Links{NATS: nc, TLS: certs.With(credentials.Worker), Dial: dial}), nil
		}
		workers = append(workers, cfg)
	}
	return workers
}

// brittle is a connection that breaks in the middle of a long write, once it is armed.
type brittle struct {
	net.Conn
	armed, broke *atomic.Bool
}

func (b brittle) Write(p []byte) (int, error) {
	if len(p) < 20<<10 || !b.armed.Load() {
		return b.Conn.Write(p)
	}
	n, _ := b.Conn.Write(p[:len(p)/2])
	b.broke.Store(true)
	_ = b.Close()
	return n, net.ErrClosed
}

// The third of a peer's four connections breaks while it carries its stripe of the gradients.
func TestOneOfSeveralConnectionsBreaksInMidStep(t *testing.T) {
	testenv.LongConcurrent(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8)) // the number of connections follows the cores
	for _, wire := range []string{"exact", "byte"} {
		r, out := parse(t, "model.width=32", "train.steps=7", "train.wire="+wire), t.TempDir()
		var dialled atomic.Int32
		var armed, broke atomic.Bool
		workers := onHosts(t, r, out, func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err == nil && dialled.Add(1) == 3 {
				conn = brittle{conn, &armed, &broke}
			}
			return conn, err
		})
		workers[0].OnStep = func(step run.Step, _ scoring.Loss) { armed.Store(step >= 4) }
		requireUndisturbed(t, r, out, start(t.Context(), workers[0]), start(t.Context(), workers[1]))
		require.True(t, broke.Load(), wire)
		require.GreaterOrEqual(t, dialled.Load(), int32(4), wire)
	}
}

// Workers on machines of their own that keep the ring algorithm train the same parameters.
func TestTheRingBetweenMachines(t *testing.T) {
	t.Parallel()
	r, out := parse(t), t.TempDir()
	c := newCluster(t, 1, patient)
	c.create("run", r, 3)
	var workers []<-chan outcome
	for _, name := range []string{"w0", "w1", "w2"} {
		cfg := c.config("run", name, r, out)
		cfg.Host, cfg.Ring = name, true
		connect := cfg.Connect
		cfg.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
			assert.False(t, rc.Apart)
			return connect(rc)
		}
		workers = append(workers, start(t.Context(), cfg))
	}
	requireUndisturbed(t, r, out, workers...)
}

// timed is the traffic of steps of one second, in each of which a rank has waited so long.
func timed(waits ...time.Duration) (tr traffic, due int) {
	p, ring := &phases{total: map[string]time.Duration{}}, allreduce.Stats{}
	for _, wait := range waits {
		p.total["backward"] += time.Second - wait
		p.total["reduce"] += wait
		ring.Busy += 800 * time.Millisecond
		ring.BytesSent += 30e6
		if tr.observe(p, ring) {
			due++
		}
	}
	return tr, due
}

// Only what all ranks wait for counts as the network, and only if that is so in most steps.
func TestWhatCountsAsWaitingForTheNetwork(t *testing.T) {
	const short, long = 100 * time.Millisecond, 600 * time.Millisecond
	slow, due := timed(slices.Repeat([]time.Duration{long}, firstComparison+comparisonEvery)...)
	require.Equal(t, 2, due)
	straggler, _ := timed(long, long, long, short, short, short, short, short)
	stalled, _ := timed(short, long, short, long, short)
	typical := func(a, b traffic) stepTraffic { return typicalTraffic([][]stepTraffic{a.recent, b.recent}) }
	require.Equal(t, stepTraffic{seconds: 1, waited: 0.6, busy: 0.8, bytes: 30e6}, typical(slow, slow))
	require.InDelta(t, 0.1, typical(slow, straggler).waited, 1e-6)
	require.InDelta(t, 0.1, typical(stalled, stalled).waited, 1e-6)
}

// All-reduces that overlap with computation do not count as waiting. The all-reduces of the embeddings do, in whichever phase the host
// waits for them.
func TestWhatCountsAsWaitingForNCCL(t *testing.T) {
	const ms = time.Millisecond
	tr, _ := timed(100 * ms)
	tr.addNCCLTally(gpulink.Tally{Queued: 4, Bytes: 50e6, Busy: 900 * ms, Blocked: 300 * ms}, 100*ms)
	require.Equal(t, stepTraffic{seconds: 1, waited: 0.4, busy: 0.9, bytes: 50e6, nccl: true}, tr.recent[0])

	tr.steps = firstComparison
	tr.discountWork(func() idletime.Clock { return idletime.Clock{} })
	require.InDelta(t, 0.4, tr.recent[0].waited, 1e-6, "although the worker was never idle")

	overRing, _ := timed(600 * ms)
	overRing.addNCCLTally(gpulink.Tally{}, 600*ms)
	require.Equal(t, stepTraffic{seconds: 1, waited: 0.6, busy: 0.8, bytes: 30e6}, overRing.recent[0])

	var log bytes.Buffer
	var watch networkWatch
	for range 2 {
		watch.judge(slog.New(slog.NewTextHandler(&log, nil)), tr.recent[0], ncclRemedy(true))
		watch.judge(slog.New(slog.NewTextHandler(&log, nil)), overRing.recent[0], "")
	}
	require.Regexp(t, "^.*40 % of a step: each sends 50 MB at 444 Mbit/s.*GPUDirect RDMA is off.*\n.*60 % .*\n$", log.String())
	require.NotContains(t, ncclRemedy(false), "RDMA")
}

func TestASlowNetworkIsReportedOnce(t *testing.T) {
	s := stepTraffic{seconds: 1, waited: 0.6, busy: 0.8, bytes: 30e6}
	for want, set := range map[string][]string{
		"--set train.wire=byte":    {},
		"--set train.wire=short":   {"optimizer.name=sgd"},
		"--set mix.partners=shard": {"mix.level=feature", "batch.shards=2"},
		"a larger batch.classes":   {"train.wire=byte"},
	} {
		var log bytes.Buffer
		r := parse(t, set...)
		var watch networkWatch
		for _, waited := range []float32{0.3, 0.6, 0.7} {
			s.waited = waited
			watch.judge(slog.New(slog.NewTextHandler(&log, nil)), s, networkRemedy(&Config{Recipe: r}, 0, true, s))
		}
		require.Equal(t, 1, strings.Count(log.String(), "\n"))
		require.Contains(t, log.String(), "during 60 % of a step: each sends 30 MB at 300 Mbit/s")
		require.Regexp(t, "--address .*"+want, log.String())
	}
}

func TestAWorkerWithoutIdleTimeDoesNotWaitForTheNetwork(t *testing.T) {
	readings := 0
	never := func() idletime.Clock { // no idle time passes between two such readings
		readings++
		return idletime.Clock{}
	}
	var tr traffic
	for due := false; !due; {
		var one traffic
		one, _ = timed(600 * time.Millisecond)
		tr.recent = append(tr.recent[max(0, len(tr.recent)+1-timedSteps):], one.recent[0])
		tr.steps++
		due = tr.steps == firstComparison
		tr.discountWork(never)
	}
	require.Equal(t, timedSteps+1, readings)
	for _, s := range tr.recent {
		require.Zero(t, s.waited)
	}
}
