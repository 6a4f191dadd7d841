package xla

import (
	flags "flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/internal/gpumemory"
	"github.com/metrixml/metrix/internal/gpurank"
	"github.com/metrixml/metrix/internal/multidevice"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/training/ranking"
	"github.com/metrixml/metrix/internal/training/ranking/rankingtest"
	"github.com/metrixml/metrix/retrieval"
)

// rankingOn returns the device of an engine. Ranking needs no network.
func rankingOn(e engine.Engine) accelerator {
	return accelerator{&replica{gradients: &gradients{client: multidevice.Devices(e)[0].(*device).client}}}
}

func TestADeviceRanksAsTheHost(t *testing.T) {
	testenv.Long(t)
	log := new(strings.Builder)
	r := ranking.Ranker{Devices: []gpurank.Device{rankingOn(available(t, engine.BF16))}, Wanted: gpurank.OnDevice, Log: slog.New(slog.NewTextHandler(log, nil))}
	for i, s := range rankingtest.Searches() {
		full := i%2 == 1
		want, err := retrieval.Evaluate(t.Context(), s.Queries, s.Gallery, s.Lo, s.Hi, retrieval.Options{MAP: full})
		require.NoError(t, err)
		got, err := r.Evaluate(t.Context(), s.Queries, s.Gallery, s.Lo, s.Hi, full)
		require.NoError(t, err)
		require.Equal(t, want, got, s.Name)
	}
	require.Contains(t, log.String(), "the GPU ranks")
	require.NotContains(t, log.String(), "the host ranks")
}

var searchOfSOP = gpurank.Shape{Gallery: 60502, Dim: 512, Matches: 12}

func zeroRows(n, dim int) gpurank.Rows {
	return gpurank.Rows{X: make([]float32, n*dim), Labels: make([]int32, n), IDs: make([]int64, n)}
}

func zeroBlock(s gpurank.Shape) gpurank.Block {
	ends := make([]float32, s.Queries()*s.Matches)
	return gpurank.Block{Rows: zeroRows(s.Queries(), s.Dim), Lower: ends, Upper: ends}
}

func TestAGalleryMustFitTheBudget(t *testing.T) {
	_, e := newIdle(t, 1, 80, engine.BF16, 16)
	a, shape := rankingOn(e), gpurank.Shape{Gallery: 100, Dim: 16, Matches: 2}
	rows := zeroRows(shape.Gallery, shape.Dim)
	a.budget = gpumemory.Budget{Limit: shape.Bytes()}
	_, err := a.Hold(shape, rows)
	require.ErrorIs(t, err, gpurank.ErrNoRoom)
	a.budget.Limit *= 2
	g, err := a.Hold(shape, rows)
	require.NoError(t, err)
	g.Release()
}

// The estimate holds only if XLA fuses the counts into the reductions. The stand-in computes nothing, which the host notices.
func TestNVIDIARanksWithinItsEstimate(t *testing.T) {
	if flags.Arg(0) != "inside" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestNVIDIARanksWithinItsEstimate$", "inside")
		cmd.Env = slices.Concat(os.Environ(), standin.New(t).Env, []string{untraced})
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
		t.Logf("%s", output)
		return
	}
	a := rankingOn(openGPUs(t, engine.BF16, 1))
	g, err := a.Hold(searchOfSOP, zeroRows(searchOfSOP.Gallery, searchOfSOP.Dim))
	require.NoError(t, err)
	block := zeroBlock(searchOfSOP)
	for range 3 {
		require.NoError(t, g.Count(make([]gpurank.Tally, len(block.Lower)), block))
	}
	g.Release()
	peak := a.memoryFigure(peakBytes)
	fmt.Printf("peak %d MiB, estimate %d MiB\n", peak>>20, searchOfSOP.Bytes()>>20)
	require.InDelta(t, 0.75, float64(peak)/float64(searchOfSOP.Bytes()), 0.25)

	log, rows := new(strings.Builder), rankingtest.Rows(4096, standin.Dim, 1, 0)
	r := ranking.Ranker{Devices: []gpurank.Device{a}, Log: slog.New(slog.NewTextHandler(log, nil))}
	got, err := r.Evaluate(t.Context(), rows, rows, 0, 100, false)
	require.NoError(t, err)
	want, err := retrieval.Evaluate(t.Context(), rows, rows, 0, 100, retrieval.Options{})
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Regexp(t, "WARN.*the host ranks all.*the GPU's similarity", log.String())
}
