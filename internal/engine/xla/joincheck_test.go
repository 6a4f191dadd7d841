package xla

import (
	"context"
	"log"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/ebitengine/purego"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// defaultLog returns what the default logger gets during the test.
func defaultLog(t *testing.T) *strings.Builder {
	said, usual := new(strings.Builder), log.Writer()
	log.SetOutput(said)
	t.Cleanup(func() { log.SetOutput(usual) })
	return said
}

// refusing returns a function of the plugin that fails, because its arguments seem too short.
func refusing(function uintptr) uintptr {
	return purego.NewCallback(func(w *words) uintptr {
		w.size = 1
		failure, _, _ := purego.SyscallN(function, uintptr(unsafe.Pointer(w)))
		return failure
	})
}

// rewriting returns the plugin's function that compiles, for another text than it is given.
func rewriting(compile uintptr, rewrite func(text string) string) uintptr {
	return purego.NewCallback(func(w *words) uintptr {
		given := (*source)(w.at[1])
		w.at[1] = handle(newSource(rewrite(unsafe.String(given.text, given.length))))
		failure, _, _ := purego.SyscallN(compile, uintptr(unsafe.Pointer(w)))
		return failure
	})
}

// spoil makes the collectives of a kind take the maximum of their summands in place of the sum, if their program also has a text.
func spoil(p *plugin, collective, text string) {
	p.functions = slices.Clone(p.functions)
	p.functions[programLoad] = refusing(p.functions[programLoad]) // so the cache has no part in it
	p.functions[programExecutable] = refusing(p.functions[programExecutable])
	p.functions[clientCompile] = rewriting(p.functions[clientCompile], func(program string) string {
		before, after, found := strings.Cut(program, `"stablehlo.`+collective+`"`)
		if !found || !strings.Contains(program, text) {
			return program
		}
		return before + `"stablehlo.` + collective + `"` + strings.Replace(after, "stablehlo.add", "stablehlo.maximum", 1)
	})
}

func TestWrongSumsAmongDevicesGoThroughTheHost(t *testing.T) {
	testenv.LongConcurrent(t)
	available(t, engine.F32) // skips the test where there is no plugin, and sets its place
	found, err := Look()
	require.NoError(t, err)
	if found.Accelerates() {
		t.Skip("needs the plugin for the CPU")
	}
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	require.NoError(t, err)
	train := func(collective, text string) (params []float32, joined bool, log string) {
		said := defaultLog(t)
		clients, err := openClients(found, []int{0, 1, 2})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, clients[0].Close()) })
		if collective != "" {
			spoil(clients[0].plugin, collective, text)
		}
		var devices []engine.Engine
		for _, c := range clients {
			devices = append(devices, &device{c, engine.F32})
		}
		tr := enginetest.NewTrainer(t, multidevice.Of(devices...), m, 12, 3, metrix.Mix{})
		tr.Step(t, ramp(12*m.Input.Size()), 1e-3)
		return tr.Params(t), engine.Accelerators(tr.Replica)[0].(accelerator).joined, said.String()
	}
	want, joined, log := train("", "")
	require.True(t, joined, log)
	for _, c := range []struct{ collective, text, size string }{{"reduce_scatter", "", "4 KiB"}, {"all_reduce", "4194309xi64", "32768 KiB"}} {
		got, joined, log := train(c.collective, c.text)
		require.False(t, joined)
		require.Equal(t, want, got)
		require.Regexp(t, "the host adds up gradients.* "+c.size+" among the GPUs is wrong.*ACS.*event=wrong_sum", log)
	}
}

func TestTheCheckMovesAtMost256MiBForEachDevice(t *testing.T) {
	const sums = 4 * (4<<10 + 1<<20 + 32<<20 + 64) // a ring sends and receives each element twice
	for devices := 2; devices <= 72; devices++ {
		copies := 0
		for _, floats := range trialCopies(devices) {
			copies += 4 * floats * (1 + 3*(devices-1)) // one upload, and for each peer a copy in both directions and a download
		}
		require.LessOrEqual(t, sums+copies, 256<<20)
	}
}

// hangIn watches a check that waits for some time in NCCL's start, and then for ever for something. It returns how long that has taken.
func hangIn(t *testing.T, p patience, start time.Duration, last checkPhase) (took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		ctx, release := context.WithCancel(t.Context())
		defer release()
		began := time.Now()
		err = p.watch(func(enter func(checkPhase)) error {
			enter(startOfNCCL)
			time.Sleep(start)
			enter(last)
			<-ctx.Done()
			enter(compilation)
			return nil
		})
		took = time.Since(began)
	})
	require.ErrorIs(t, err, multidevice.ErrHung)
	return took, err
}

func TestAFirstSumThatHangsEndsTheCheck(t *testing.T) {
	log := defaultLog(t)
	const slowStart = 9 * time.Minute
	for _, timeout := range []time.Duration{0, usualTimeout} {
		for _, last := range []checkPhase{firstSum, peerCopies} {
			took, err := hangIn(t, patience{timeout: timeout}, slowStart, last)
			require.Greater(t, took, slowStart+time.Minute)
			require.Less(t, took, slowStart+2*time.Minute)
			require.Equal(t, event.SumHung, event.OfError(err).Code)
			require.Regexp(t, string(last)+" has hung.*ACS.*set NCCL_P2P_DISABLE=1", err.Error())
		}
	}
	require.Contains(t, log.String(), "working done=", "a supervisor waits for a worker that reports")

	t.Setenv("NCCL_P2P_DISABLE", "1")
	_, err := hangIn(t, patience{}, 0, firstSum)
	require.Regexp(t, "ACS.*has not helped.*--workers", err.Error())
}

func TestTheTimeoutHoldsUntilNCCLHasStarted(t *testing.T) {
	defaultLog(t)
	for _, last := range []checkPhase{compilation, startOfNCCL} {
		took, err := hangIn(t, patience{timeout: 5 * time.Minute}, 0, last)
		require.Equal(t, 5*time.Minute, took)
		require.Equal(t, event.TimedOut, event.OfError(err).Code)
		require.Regexp(t, `within 5m0s \(--timeout\).*NCCL's start`, err.Error())
	}
}

func TestAWorkerThatIsStoppedLeavesACheckThatHangs(t *testing.T) {
	stop := make(chan struct{})
	close(stop)
	took, _ := hangIn(t, patience{stop: stop}, 0, startOfNCCL)
	require.Equal(t, stopGrace, took)
}
