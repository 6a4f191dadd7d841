package worker

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

// sharedLog collects what several goroutines log.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// hookedAccelerator is hooked for an engine whose devices steps use directly.
type hookedAccelerator struct{ hooked }

type acceleratedReplica struct{ hookedReplica }

func (h hookedAccelerator) Open(c engine.Config) (engine.Replica, error) {
	r, err := h.Engine.Open(c)
	return acceleratedReplica{hookedReplica{r, h.before}}, err
}

func (r acceleratedReplica) Accelerators() []engine.Accelerator {
	return engine.Accelerators(r.Replica)
}

// connecting is the number of sums with which a device first connects: three checks, and two for the bandwidth.
const connecting = 5

func TestWorkersAgreeOnNCCL(t *testing.T) {
	testenv.Long(t)
	nccl := standin.NewNCCL(t, "..")
	open := func() engine.Engine {
		e, err := (&xla.Plugin{Path: nccl.Plugin}).Open(engine.F32, 0)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
		return e
	}
	engines := []engine.Engine{open(), open()}
	r := parse(t, "mix.level=embed", "train.steps=10")
	want, wantResult := trainOn(t, engines[0], 1, r, 1)
	var c *cluster
	train := func(t *testing.T, edit func(first, second *Config)) string {
		out, log := t.TempDir(), new(sharedLog)
		c = newCluster(t, 1, patient)
		c.create("run", r, 2)
		first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
		for i, cfg := range []*Config{&first, &second} {
			cfg.Engine, cfg.NCCL, cfg.Logger = engines[i], true, slog.New(slog.NewTextHandler(log, nil))
		}
		edit(&first, &second)
		done := start(t.Context(), first)
		require.NoError(t, errors.Join((<-start(t.Context(), second)).err, (<-done).err))
		got, gotResult := written(t, out)
		requireSameRun(t, want, got, wantResult, gotResult)
		return log.text.String()
	}

	t.Run("one does not ask for it", func(t *testing.T) {
		log := train(t, func(_, second *Config) { second.NCCL = false })
		require.Contains(t, log, "and not NCCL: the worker w1 has no --transport nccl")
	})
	t.Run("an error of the network costs a generation", func(t *testing.T) {
		nccl.Fault(t, "transfer", 2*connecting+12)
		log := train(t, func(_, _ *Config) {})
		require.Regexp(t, "failure 1 of at most 3.*remote process exited or there was a network error.* event=incident", log)
		require.Equal(t, 2, strings.Count(log, "sums the gradients from GPU to GPU, and does not encrypt them"), "once for each worker")
		require.NotContains(t, log, "and not NCCL")
	})
	t.Run("errors in every generation leave the ring", func(t *testing.T) {
		log := train(t, func(_, second *Config) {
			connect := second.Connect
			second.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
				nccl.Fault(t, "launch", 2*connecting+2) // within the first step
				return connect(rc)
			}
		})
		require.Contains(t, log, "and not NCCL: NCCL has failed 3 times")
	})
	t.Run("long sums are wrong", func(t *testing.T) {
		for kib, size := range map[int]string{16: "1", 16 << 10: "32"} {
			nccl.Fault(t, "wrong-above", kib)
			require.Contains(t, train(t, func(_, _ *Config) {}), "and not NCCL: a sum of NCCL 2.29.7 over "+size+" MiB is wrong")
		}
	})
	// regrouped has the first worker end a generation after a step, and counts the rings that it connects.
	regrouped := func(first *Config, step run.Step) (rings *atomic.Int32) {
		rings = new(atomic.Int32)
		connect := first.Connect
		var latest run.Generation
		first.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
			rings.Add(1)
			latest = rc.Generation
			return connect(rc)
		}
		first.OnStep = at(step, func() {
			generation := latest
			assert.NoError(t, first.Coordinator.Regroup(t.Context(), "run", "w0", generation, "a test"))
			waitFor(t, c, func(s api.RunStatus) bool { return s.Generation > generation })
		})
		return rings
	}
	t.Run("flapping leaves the ring for good", func(t *testing.T) {
		nccl.Fault(t, "flap", connecting+6)
		var rings *atomic.Int32
		log := train(t, func(first, _ *Config) { rings = regrouped(first, 6) })
		require.GreaterOrEqual(t, rings.Load(), int32(5))
		require.Equal(t, 2*3, strings.Count(log, "event=incident"), "three failures on two workers\n%s", log)
		require.Contains(t, log, "and not NCCL: NCCL has failed 3 times")
	})
	for name, nth := range map[string]int{"a sum of the check hangs": 3, "a sum of a step hangs": 2*connecting + 14} {
		t.Run(name, func(t *testing.T) {
			nccl.Fault(t, "hang", nth)
			log := train(t, func(first, second *Config) {
				first.patience.ncclSum, second.patience.ncclSum = 2*time.Second, 2*time.Second
				regrouped(first, 5)
				second.OnStep = at(4, func() { nccl.Fault(t, "GetUniqueId", 1) })
			})
			require.Regexp(t, "NCCL hangs, and the workers take the default transport from now on.* event=incident", log)
			require.Contains(t, log, "and not NCCL: one of its sums has hung")
			require.NotContains(t, log, "ncclGetUniqueId", "no later generation tries NCCL")
		})
	}
	t.Run("a worker that hangs in a step leaves, although it answers the others", func(t *testing.T) {
		log := train(t, func(first, second *Config) {
			// The hang must outlast ncclSum, which a healthy sum must not reach on a loaded machine.
			first.patience = patience{hangs: 8 * time.Second, ncclSum: 6 * time.Second, lostFrames: time.Minute}
			second.patience = first.patience
			var due atomic.Bool
			hang := func(mode engine.Mode) {
				if mode == engine.Train && due.Swap(false) {
					waitFor(t, c, func(s api.RunStatus) bool { return strings.Contains(s.Reason, "w1 left: it made no progress") })
				}
			}
			second.OnStep = at(3, func() { due.Store(true) })
			second.Engine = hookedAccelerator{hooked{second.Engine, hang}}
		})
		require.Contains(t, log, "sums the gradients from GPU to GPU")
		require.Equal(t, 1, strings.Count(log, "this worker makes no progress"), "the other one waits for it")
		require.NotContains(t, log, "event=incident")
	})
	t.Run("slow sums get a warning", func(t *testing.T) {
		nccl.Fault(t, "slow", 50)
		t.Setenv("NCCL_DEBUG", "INFO")
		t.Setenv("NCCL_DEBUG_FILE", filepath.Join(t.TempDir(), "log"))
		t.Setenv("STANDIN_NCCL_GDR", "0")
		log := train(t, func(first, second *Config) { first.Host, second.Host = "a", "b" })
		require.Regexp(t, `wait for the network during \d+ % of a step: each sends .* NCCL, whose log says that GPUDirect RDMA is off. Try the default transport`, log)
	})
}

func TestSocketsGetAWarningBetweenMachines(t *testing.T) {
	all := []gpulink.Trial{{Library: "NCCL 2.29.7", Network: "IB", Bandwidth: 41.26e9}, {Network: "Socket"}}
	for _, networked := range []bool{false, true} {
		var h ncclHistory
		var log bytes.Buffer
		for range 2 {
			h.sayConnected(slog.New(slog.NewTextHandler(&log, nil)), all, networked)
		}
		require.Equal(t, 1, strings.Count(log.String(), "its network is IB and Socket"))
		require.Equal(t, 1, strings.Count(log.String(), "41.3 GB/s"))
		require.Equal(t, networked, strings.Contains(log.String(), "level=WARN"))
	}
}
