package ranking

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/eval/ranking/rankingtest"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/retrieval"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

func newRanker(devices ...gpurank.Device) (*Ranker, *strings.Builder) {
	log := new(strings.Builder)
	return &Ranker{Devices: devices, Wanted: gpurank.OnDevice, Threads: 2, Log: slog.New(slog.NewTextHandler(log, nil))}, log
}

// requireResultsOfHost also requires that all queries are reported.
func requireResultsOfHost(t *testing.T, r *Ranker, s rankingtest.Search, full bool) {
	t.Helper()
	want, err := retrieval.Evaluate(t.Context(), s.Queries, s.Gallery, s.Lo, s.Hi, retrieval.Options{MAP: full})
	require.NoError(t, err)
	var last progress.Status
	got, err := r.Evaluate(progress.With(t.Context(), func(s progress.Status) { last = s }), s.Queries, s.Gallery, s.Lo, s.Hi, full)
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Equal(t, s.Hi-s.Lo, last.Done)
}

// erring is a device that errs up and down, by one share of the margin for the sample, and by another for the rest.
func erring(s rankingtest.Search, inSample, elsewhere float32) rankingtest.Device {
	margin, _ := marginOf(s.Queries, s.Gallery, 1)
	sampled := map[int64]bool{}
	for _, row := range newSearch(s.Queries, s.Gallery, s.Lo, s.Hi).sample() {
		sampled[s.Queries.IDs[row]] = true
	}
	return rankingtest.Device{Error: func(query int64, row int) float32 {
		sign := float32(1 - 2*((int(query)+row)&1))
		if sampled[query] {
			return sign * inSample * margin
		}
		return sign * elsewhere * margin
	}}
}

func TestResultsAreTheHostsForAnyRoundingWithinTheMargin(t *testing.T) {
	for i, s := range rankingtest.Searches() {
		t.Run(s.Name, func(t *testing.T) {
			r, log := newRanker(slices.Repeat([]gpurank.Device{erring(s, 0.2, 0.95)}, 1+i%3)...)
			requireResultsOfHost(t, r, s, false)
			requireResultsOfHost(t, r, s, true)
			require.Contains(t, log.String(), "the GPU ranks")
			require.NotContains(t, log.String(), "the host ranks")
		})
	}
}

// A sum errs most if it is large from its first term on, and all others lie just below half of its last place.
func TestTheMarginHoldsForTheWorstSum(t *testing.T) {
	const dim = 512
	row := slices.Repeat([]float32{0.999 / 4096}, dim)
	row[0] = 1
	var forwards, backwards float32
	for k := range row {
		forwards += float32(row[k] * row[k])
		backwards += float32(row[dim-1-k] * row[dim-1-k])
	}
	rows := retrieval.Rows{X: row, Dim: dim}
	margin, bounded := marginOf(rows, rows, 1)
	require.True(t, bounded)
	require.InDelta(t, 0.47, (backwards-forwards)/margin, 0.03, "one of the two sums takes its half")

	longer := retrieval.Rows{X: slices.Repeat([]float32{0.125}, dim), Dim: dim}
	wider, _ := marginOf(longer, rows, 1)
	require.InEpsilon(t, 8*margin, wider, 1e-3)
}

// faulty is a device with a fault.
type faulty struct {
	rankingtest.Device
	gpurank.Gallery
	refusal error
	count   func([]gpurank.Tally) error
	held    *atomic.Int64
}

func (f faulty) Hold(s gpurank.Shape, rows gpurank.Rows) (_ gpurank.Gallery, err error) {
	if f.refusal != nil {
		return nil, f.refusal
	}
	f.held.Add(1)
	f.Gallery, err = f.Device.Hold(s, rows)
	return f, err
}

func (f faulty) Release() { f.held.Add(-1) }

func (f faulty) Count(dst []gpurank.Tally, b gpurank.Block) error {
	if err := f.Gallery.Count(dst, b); err != nil || f.count == nil {
		return err
	}
	return f.count(dst)
}

func inEach(change func(*gpurank.Tally)) func([]gpurank.Tally) error {
	return func(all []gpurank.Tally) error {
		for i := range all {
			change(&all[i])
		}
		return nil
	}
}

func TestTheHostRanksAllAfterAFault(t *testing.T) {
	s := rankingtest.Searches()[0]
	notANumber := rankingtest.Device{Error: func(int64, int) float32 { return float32(math.NaN()) }}
	for name, c := range map[string]struct {
		device faulty
		note   string
	}{
		"rounding":    {faulty{Device: erring(s, 0.4, 0)}, "similarity of query 6 and gallery row"},
		"NaN":         {faulty{Device: notANumber}, "is NaN"},
		"counts":      {faulty{count: inEach(func(t *gpurank.Tally) { t.Above++ })}, "ranks for query"},
		"rows":        {faulty{count: inEach(func(t *gpurank.Tally) { *t = gpurank.Tally{Near: 1, First: 400, Last: 400} })}, "are impossible"},
		"failed call": {faulty{count: func([]gpurank.Tally) error { return errors.New("out of order") }}, "out of order"},
		"failed copy": {faulty{refusal: errors.New("out of order")}, "out of order"},
	} {
		t.Run(name, func(t *testing.T) {
			held := new(atomic.Int64)
			c.device.held = held
			devices := []gpurank.Device{faulty{held: held}, c.device}
			if c.device.count != nil { // a device need not get a block
				devices[0] = c.device
			}
			r, log := newRanker(devices...)
			requireResultsOfHost(t, r, s, false)
			require.Zero(t, held.Load())
			requireResultsOfHost(t, r, s, false)
			require.Regexp(t, `^[^\n]*WARN[^\n]*the host ranks all[^\n]*`+c.note+`[^\n]*event=gpu_problem\n$`, log.String())
		})
	}
}

func TestWhatStaysOnTheHost(t *testing.T) {
	for why, change := range map[string]func(*Ranker, *retrieval.Rows){
		"the search is small": func(r *Ranker, _ *retrieval.Rows) { r.Wanted = gpurank.Fastest },
		"says so":             func(r *Ranker, _ *retrieval.Rows) { r.Wanted = gpurank.OnHost },
		"no room":             func(r *Ranker, _ *retrieval.Rows) { r.Devices[0] = faulty{refusal: gpurank.ErrNoRoom} },
		"episodes":            func(_ *Ranker, rows *retrieval.Rows) { rows.Episodes = slices.Repeat([]int32{1, 2}, 200) },
		"more than 32 images": func(_ *Ranker, rows *retrieval.Rows) { clear(rows.Labels[:33]) },
		"nearly equal":        func(_ *Ranker, rows *retrieval.Rows) { rows.X = slices.Repeat(rows.X[:rows.Dim], 400) },
		"unit length":         func(_ *Ranker, rows *retrieval.Rows) { rows.X[0] = 1e15 },
	} {
		r, log := newRanker(rankingtest.Device{})
		rows := rankingtest.Rows(400, 8, 1, 0)
		change(r, &rows)
		requireResultsOfHost(t, r, rankingtest.Search{Queries: rows, Gallery: rows, Hi: 400}, false)
		require.Regexp(t, `^[^\n]*INFO[^\n]*the host ranks, since[^\n]*`+why+`[^\n]*\n$`, log.String())
		require.False(t, r.failed, "a later evaluation may fit")
	}
}

func TestErrorsAreTheHosts(t *testing.T) {
	rows := rankingtest.Rows(400, 8, 1, 0)
	diverged := rows.Select([]int32{0, 1, 2})
	diverged.X[20] = float32(math.NaN())
	r, _ := newRanker(rankingtest.Device{})
	_, err := r.Evaluate(t.Context(), diverged, rows, 0, 1, false)
	require.ErrorContains(t, err, "has diverged")
	_, err = r.Evaluate(t.Context(), rows, rows, 0, 401, false)
	require.ErrorContains(t, err, "but there are 400")
	none, err := r.Evaluate(t.Context(), rows, rows, 5, 5, false)
	require.NoError(t, err)
	require.Empty(t, none)

	ctx, cancel := context.WithCancelCause(t.Context())
	cause, held := errors.New("a worker has left"), new(atomic.Int64)
	r, log := newRanker(faulty{held: held, count: inEach(func(*gpurank.Tally) { cancel(cause) })})
	_, err = r.Evaluate(ctx, rows, rows, 0, 400, false)
	require.ErrorIs(t, err, cause)
	require.Empty(t, log.String(), "that is no fault of the device")
	require.Zero(t, held.Load())
}
