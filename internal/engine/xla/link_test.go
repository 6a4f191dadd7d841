package xla

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/fabric"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// linked is a worker of one device of the stand-in, with a link that is not connected yet.
type linked struct {
	*enginetest.Trainer
	*link
}

func newLinked(t *testing.T, m *model.Network, rows int) linked {
	clients, err := openClients(&Plugin{Path: standin.NewNCCL(t, "../../..").Plugin}, []int{0})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, clients[0].Close()) })
	tr := enginetest.NewTrainer(t, &device{clients[0], engine.F32}, m, rows, 1, metrix.Mix{})
	devices := engine.Accelerators(tr.Replica)
	l, err := devices[0].(gpulink.Accelerator).NewLink(devices)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return linked{tr, l.(*link)}
}

// The last layers' sum is in NCCL's stream before the program of the first layers is launched.
func TestALinkSumsDuringTheBackwardPass(t *testing.T) {
	testenv.Long(t)
	const rows = 2
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 48}) // 0.55 million parameters, cut once
	require.NoError(t, err)
	w := newLinked(t, m, rows)
	id, err := w.NewID()
	require.NoError(t, err)
	require.NoError(t, w.comm.Connect(id, 0, 1))
	launched := countPrograms(w.link.plugin)
	require.NoError(t, w.Trainer.Begin(1))
	w.link.Begin()
	tape, err := w.Forward(engine.Input{Floats: ramp(rows * m.Input.Size())}, rows, engine.Forward{})
	require.NoError(t, err)
	var sums, programs []int
	_, err = w.Backward(tape, ramp(rows*m.Dim), engine.Backward{Whole: true, Ready: func(lo, _ int) {
		require.NoError(t, w.Start(lo))
		sums, programs = append(sums, len(w.activeLeases)), append(programs, int(launched.Load()))
	}})
	require.NoError(t, err)
	require.Equal(t, []int{2, 3}, sums, "the head's and a leg's, and then the other leg's")
	require.Greater(t, programs[1], programs[0])
	require.NoError(t, w.Wait(func() {}))
}

// A program is neither compiled nor run for the first time while a sum waits for another worker, even on a single device.
func TestAFirstRunWaitsForTheSumsOfALink(t *testing.T) {
	testenv.LongConcurrent(t)
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	require.NoError(t, err)
	early, late := newLinked(t, m, 2), newLinked(t, m, 2)
	id, err := early.NewID()
	require.NoError(t, err)
	const n = 3
	connected := make(chan error)
	for rank, w := range []linked{early, late} {
		go func() {
			_, err := w.Connect(gpulink.Member{ID: id, First: rank, Devices: 2, Summands: [][]int64{make([]int64, n)}})
			connected <- err
		}()
	}
	require.NoError(t, <-connected)
	require.NoError(t, <-connected)
	add := func(w linked) (handle, error) {
		own, err := uploadThroughProgram(w.link.client, make([]int64, n))
		sums := []handle{own}
		if err == nil {
			err = allReduceOver[int64](w.link, sums, n, blocking)
		}
		return sums[0], err
	}

	pending, err := add(early)
	require.NoError(t, err)
	defer early.free(pending)
	q, err := early.ask(bufferReady, pending)
	require.NoError(t, err)
	defer early.destroy(eventDestroy, q.first)
	require.False(t, early.hasHappened(q.first), "the launch does not wait for the other worker")
	summedBefore := make(chan bool)
	go func() {
		none, _ := early.run(zeroSummandProgram(n + 1))
		early.free(none...)
		summedBefore <- early.hasHappened(q.first)
	}()
	none, err := late.run(zeroSummandProgram(n + 2)) // which takes as long as the other's would without the guard
	require.NoError(t, err)
	late.free(none...)
	other, err := add(late)
	require.NoError(t, err)
	defer late.free(other)
	require.True(t, <-summedBefore)
}

// trusting is an accelerator whose link passes the check of a single worker, although its devices compute nothing.
type trusting struct{ accelerator }

type trustingLink struct{ gpulink.Link }

func (a trusting) NewLink(devices []engine.Accelerator) (gpulink.Link, error) {
	l, err := a.accelerator.NewLink(append([]engine.Accelerator{a.accelerator}, devices[1:]...))
	return trustingLink{l}, err
}

func (l trustingLink) Connect(m gpulink.Member) (gpulink.Trial, error) {
	trial, err := l.Link.Connect(m)
	trial.Sums = nil
	return trial, err
}

// overLink makes the steps of a lone worker use a link, as they would among others.
func (x *idleRun) overLink(t testing.TB) {
	f := fabric.New(x.place.Ring.(*allreduce.Ring), fabric.Config{
		World: 1, Connected: func([]gpulink.Trial) {}, Declined: func(reason string) { t.Fatal(reason) },
		Checks: &fabric.Checks{HangLimit: time.Hour}, Failed: func(string) {}, Hangs: func(error) {},
	})
	t.Cleanup(func() { require.NoError(t, f.Release()) })
	devices := slices.Clone(engine.Accelerators(x.trainer.Replica()))
	devices[0] = trusting{devices[0].(accelerator)}
	_, err := f.Begin(t.Context(), 0, devices, func() string { return "" })
	require.NoError(t, err)
	require.NoError(t, f.End(nil))
	x.place.Ring = f
}
