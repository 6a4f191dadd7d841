package xla

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/gpudriver"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// The gradients of the last layers are at home before the programs for the first layers are started, with one device and
// with several.
func TestGradientsLeaveDuringTheWayBack(t *testing.T) {
	testenv.LongConcurrent(t)
	available(t, engine.F32) // skips the test where there is no plugin, and sets its place
	found, err := Look()
	require.NoError(t, err)
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 48}) // 0.55 million parameters, cut once
	require.NoError(t, err)
	most := 2
	if gpus := gpudriver.Count(); found.Accelerates() && gpus > 0 {
		most = min(most, gpus)
	}
	for devices := 1; devices <= most; devices++ {
		clients, err := openClients(found, []int{0, 1}[:devices])
		require.NoError(t, err)
		defer func() { require.NoError(t, clients[0].Close()) }()
		started := countPrograms(clients[0].plugin)
		var engines []engine.Engine
		for _, c := range clients {
			engines = append(engines, &device{c, engine.F32})
		}
		t.Run(fmt.Sprint(devices), func(t *testing.T) {
			const rows = 2
			tr := enginetest.NewTrainer(t, multidevice.Of(engines...), m, rows, 1, metrix.Mix{})
			require.NoError(t, tr.Begin(devices))
			var home []engine.Part
			var before []int64 // programs
			ready := func(lo, hi int) {
				part, sums := engine.Part{Lo: lo, Hi: hi}, make([]int64, hi-lo)
				require.NoError(t, tr.Reduce(part, func(own engine.Summands) error { return own.Load(sums, 0) }))
				require.True(t, slices.ContainsFunc(sums, func(v int64) bool { return v != 0 }))
				home, before = append(home, part), append(before, started.Load())
			}
			for i := range devices {
				tape, err := tr.Forward(engine.Input{Floats: ramp(rows * m.Input.Size())}, rows, engine.Forward{Shard: i})
				require.NoError(t, err)
				opt := engine.Backward{Whole: true}
				if i == devices-1 {
					opt.Ready = ready
				}
				_, err = tr.Backward(tape, ramp(rows*m.Dim), opt)
				require.NoError(t, err)
			}
			require.Len(t, home, 2)
			require.Equal(t, tr.Backbone, engine.Part{Lo: home[1].Lo, Hi: home[0].Hi})
			require.Greater(t, before[1], before[0])
		})
	}
}

// Gradients that no other worker needs stay on the device.
func TestGradientsOfALoneWorkerStay(t *testing.T) {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	require.NoError(t, err)
	tr := enginetest.NewTrainer(t, available(t, engine.F32), m, 8, 1, metrix.Mix{})
	tr.Alone = true
	before := tr.Params(t)
	tr.Step(t, ramp(8*m.Input.Size()), 1e-3)
	require.NotEqual(t, before, tr.Params(t))
	require.Equal(t, make([]float32, m.NumParams()), tr.Blocks.Params().Of(tr.Sums))
}

// countPrograms counts the programs that are started from now on.
func countPrograms(p *plugin) *atomic.Int64 {
	var n atomic.Int64
	p.functions = slices.Clone(p.functions)
	execute := p.functions[programExecute]
	p.functions[programExecute] = purego.NewCallback(func(args unsafe.Pointer) uintptr {
		n.Add(1)
		failure, _, _ := purego.SyscallN(execute, uintptr(args))
		return failure
	})
	return &n
}
