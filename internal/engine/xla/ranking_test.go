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

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/eval/ranking"
	"github.com/metrixml/metrix/internal/eval/ranking/rankingtest"
	"github.com/metrixml/metrix/internal/standin"
	"github.com/metrixml/metrix/internal/testenv"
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
	return gpurank.Rows{X: make([]float32, n*dim), Labels: make([]int32, n), IDs: make([]int64, n), Groups: make([]int64, n)}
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

// BenchmarkEvaluation is the host's share of an evaluation: a block of 32 images as floats and as page-locked bytes, and the calls of a search of
// SOP. bench/ranking has the host's own part of that search.
func BenchmarkEvaluation(b *testing.B) {
	e := onStandIn(b, 1)
	x := openRun(b, e, recipeForGPUs(b, true, "sop/multi_similarity_metrix_feature batch.shards=1"))
	embed := func(images engine.Input) func() {
		return func() {
			tape, err := x.trainer.Replica().Forward(images, evalRowMultiple, engine.Forward{Mode: engine.Eval})
			require.NoError(b, err)
			tape.Release()
		}
	}
	pixels := slices.Repeat([]byte{1}, evalRowMultiple*x.pixels)
	unlock := rankingOn(e).LockPixels(pixels)
	defer unlock()
	ms := medianMilliseconds(b, 40,
		embed(engine.Input{Floats: slices.Repeat([]float32{1}, evalRowMultiple*x.pixels)}),
		embed(engine.Input{Pixels: pixels, Mirrored: make([]bool, evalRowMultiple), Deviation: [3]float32{1, 1, 1}}))

	rows, block := zeroRows(searchOfSOP.Gallery, searchOfSOP.Dim), zeroBlock(searchOfSOP)
	tallies, similarities := make([]gpurank.Tally, len(block.Lower)), make([]float32, gpurank.Shown*searchOfSOP.Gallery)
	hold := func() gpurank.Gallery {
		g, err := rankingOn(e).Hold(searchOfSOP, rows)
		require.NoError(b, err)
		return g
	}
	g := hold()
	defer g.Release()
	calls := medianMilliseconds(b, 20,
		func() { hold().Release() },
		func() { require.NoError(b, g.Count(tallies, block)) },
		func() { require.NoError(b, g.Similarities(similarities, block)) })

	for b.Loop() { // so that the function is not called again
	}
	b.ReportMetric(ms[0], "floats-cpu-ms")
	b.ReportMetric(ms[1], "bytes-cpu-ms")
	b.ReportMetric(ms[1]/ms[0], "bytes/floats")
	b.ReportMetric(calls[0], "hold-cpu-ms")
	b.ReportMetric(calls[1], "count-cpu-ms")
	b.ReportMetric(calls[2], "similarities-cpu-ms")
}

// medianMilliseconds runs some kinds of work in turns, and returns the median CPU time of each.
func medianMilliseconds(b *testing.B, rounds int, kinds ...func()) []float64 {
	const timed = 2 // calls in a round
	times := make([][]float64, len(kinds))
	for range rounds {
		for i, work := range kinds {
			work() // which takes the caches back
			before, _ := usage(b)
			for range timed {
				work()
			}
			after, _ := usage(b)
			times[i] = append(times[i], 1e3*(after-before)/timed)
		}
	}
	medians := make([]float64, len(kinds))
	for i, all := range times {
		slices.Sort(all)
		medians[i] = all[rounds/2]
	}
	return medians
}
