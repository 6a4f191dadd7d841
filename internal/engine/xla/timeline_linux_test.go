package xla

import (
	"cmp"
	"context"
	flags "flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/train/step"
	vocabulary "github.com/metrixml/metrix/run"
)

// proxyAnchorOnNodes is the paper's Proxy Anchor with the batch of 32 GPUs, and with images that take little memory.
const proxyAnchorOnNodes = "sop/proxy_anchor_baseline data.size=32 batch.classes=800 batch.shards=32"

const timelineDevices = 8

// The kinds of moments.
const (
	launched           = "launch"
	launchedCollective = "collective"
	uploadedTo         = "upload"
	downloadedFrom     = "download"
	gatheredRows       = "ring: embeddings"
	scatteredRows      = "ring: embedding gradients"
	summedBucket       = "ring: gradients"
	endOfPhase         = "end of "
)

// moment is a call to the plugin or the ring, or the end of a phase.
type moment struct {
	what   string
	size   int     // bytes of a copy, or numbers of the ring
	serial bool    // it happened on the step's own goroutine
	ms     float64 // CPU time of that goroutine since the step began
}

// timeline records the steps of the first of four nodes with eight idle devices. It is their ring, too.
type timeline struct {
	step.Ring
	run     *idleRun
	mu      sync.Mutex
	thread  int
	began   float64
	moments []moment
}

// newTimeline trains a recipe past the steps that compile. It ties the caller to its thread.
func newTimeline(t testing.TB, recipeAndSettings string) *timeline {
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	x := openIdleRun(t, timelineDevices, 80, true, recipeAndSettings)
	x.amongNodes(4)
	x.batch.Next = x.next
	l := &timeline{Ring: x.place.Ring, run: x, thread: unix.Gettid()}
	x.place.Ring = l
	x.phase = func(name string) { l.note(endOfPhase+name, 0) }
	x.hears = func(f entry, w *words, bytes int) {
		switch {
		case f == programExecute && w.number(3) > 1:
			l.note(launchedCollective, 0)
		case f == programExecute:
			l.note(launched, 0)
		case f == bufferToHost:
			l.note(downloadedFrom, bytes)
		case f == bufferFromHost:
			l.note(uploadedTo, bytes)
		}
	}
	for range 3 {
		l.step(t)
	}
	return l
}

func threadMilliseconds() float64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now) // Linux always has this clock
	return float64(now.Nano()) / 1e6
}

// step records one step in place of the last.
func (l *timeline) step(t testing.TB) {
	l.moments = l.moments[:0]
	l.began = threadMilliseconds()
	l.run.step(t)
}

func (l *timeline) note(what string, size int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := moment{what: what, size: size, serial: unix.Gettid() == l.thread}
	switch {
	case m.serial:
		m.ms = threadMilliseconds() - l.began
	case len(l.moments) > 0:
		m.ms = l.moments[len(l.moments)-1].ms
	}
	l.moments = append(l.moments, m)
}

func (l *timeline) AllGather(_ context.Context, _ vocabulary.Step, phase string, x []float32, _ []int) error {
	l.note("ring: "+phase, len(x))
	return nil
}

func (l *timeline) ReduceScatterInt64(_ context.Context, _ vocabulary.Step, phase string, x []int64, _ []int) error {
	l.note("ring: "+phase, len(x))
	return nil
}

func (l *timeline) AllReduce(_ context.Context, _ vocabulary.Step, _ string, _ allreduce.Integers, sums []float32, _ []int, _ allreduce.Wire) error {
	l.note(summedBucket, len(sums))
	return nil
}

// between returns the moments from the first of one kind to the next of another that is serial. An empty from is the step's beginning.
func (l *timeline) between(from, to string) []moment {
	all := slices.Insert(slices.Clone(l.moments), 0, moment{})
	all = all[slices.IndexFunc(all, func(m moment) bool { return m.what == from }):]
	return all[:1+slices.IndexFunc(all, func(m moment) bool { return m.what == to && m.serial })]
}

// milliseconds is the CPU time of the step's own goroutine between two moments.
func (l *timeline) milliseconds(from, to string) float64 {
	span := l.between(from, to)
	return span[len(span)-1].ms - span[0].ms
}

func sizesOf(moments []moment, what string) (sizes []int, total int) {
	for _, m := range moments {
		if m.what == what {
			sizes = append(sizes, m.size)
			total += m.size
		}
	}
	return sizes, total
}

// uploadedRowGradients is the bytes that the devices get after the exchange of the embeddings' gradients, as a multiple of their own sums.
func (l *timeline) uploadedRowGradients() float64 {
	span := l.between(scatteredRows, endOfPhase+"loss")
	_, bytes := sizesOf(span, uploadedTo)
	return float64(bytes) / float64(8*span[0].size/l.run.place.World)
}

// print writes the last step, with calls that repeat on one line.
func (l *timeline) print() {
	fmt.Println("CPU ms  calls  on the step's goroutine  what  bytes, or numbers of the ring")
	for rest := l.moments; len(rest) > 0; {
		first := rest[0]
		n := slices.IndexFunc(rest, func(m moment) bool { return m.what != first.what || m.serial != first.serial })
		if n < 0 {
			n = len(rest)
		}
		_, size := sizesOf(rest[:n], first.what)
		fmt.Printf("%6.2f  %3d  %-5t  %-26s %10d\n", rest[n-1].ms, n, first.serial, first.what, size)
		rest = rest[n:]
	}
}

// BenchmarkTimeline prints a step of the recipe after -args. Its times are medians of the host's serial work while the devices have none.
func BenchmarkTimeline(b *testing.B) {
	l := newTimeline(b, cmp.Or(strings.Join(flags.Args(), " "), "sop/metrix_32gpu data.size=32"))
	figures := map[string][]float64{}
	for b.Loop() {
		l.step(b)
		_, late := sizesOf(l.between(endOfPhase+"reduce", endOfPhase+"update"), uploadedTo)
		for unit, value := range map[string]float64{
			"before-forward-ms":  l.milliseconds("", launched),
			"before-loss-ms":     l.milliseconds(gatheredRows, launched),
			"before-backward-ms": l.milliseconds(scatteredRows, endOfPhase+"loss"),
			"after-backward-ms":  l.milliseconds(endOfPhase+"backward", endOfPhase+"update"),
			"row-gradients/used": l.uploadedRowGradients(),
			"late-upload-MB/GPU": float64(late) / 1e6 / timelineDevices,
		} {
			figures[unit] = append(figures[unit], value)
		}
	}
	l.print()
	for unit, values := range figures {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// Among several nodes, only the first layers' gradients are summed and uploaded after the backward pass, and each device gets only the
// gradients of its own embeddings.
func TestBudgetOfAStepAmongNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	const firstLayers = 1 << 19
	for _, recipe := range []string{"sop/metrix_32gpu data.size=32 model.batchnorm=live batch.spread=no mix.feature.hardest=0", proxyAnchorOnNodes} {
		l := newTimeline(t, recipe+" model.arch=resnet18 model.pretrained=")
		assert.LessOrEqual(t, l.uploadedRowGradients(), 1.2, recipe)

		buckets, all := sizesOf(l.moments, summedBucket)
		require.Greater(t, len(buckets), 3, recipe)
		assert.Equal(t, firstLayers, buckets[len(buckets)-1], recipe)
		last := l.between(endOfPhase+"backward", endOfPhase+"update")
		_, late := sizesOf(last, uploadedTo)
		assert.InDelta(t, 4*firstLayers, late/timelineDevices, firstLayers, "beside them, only rates and statistics are uploaded in %s", recipe)
		collectives, _ := sizesOf(last, launchedCollective)
		assert.Empty(t, collectives, recipe)

		assert.Equal(t, launched, l.between(endOfPhase+"loss", endOfPhase+"backward")[1].what, "the next images wait for the launch of the backward pass in %s", recipe)

		l.run.limit = 1 << 20
		l.step(t)
		_, late = sizesOf(l.between(endOfPhase+"backward", endOfPhase+"update"), uploadedTo)
		assert.Greater(t, late, 4*(all-firstLayers), "devices without room get all sums at once in %s", recipe)
	}
}

// The copy of a long piece of sums is not queued behind the collective of the piece before it.
func TestALongPieceIsUploadedBeforeTheLastIsGathered(t *testing.T) {
	if testing.Short() {
		t.Skip("needs gigabytes under the race detector")
	}
	l := newTimeline(t, "sop/metrix_vit_s16_32gpu data.size=32 model.width=768 model.pretrained=")
	var order []string
	for _, m := range l.between(endOfPhase+"loss", endOfPhase+"backward") {
		long := m.what == uploadedTo && m.size >= 4*fullPiece/timelineDevices/2
		if long || m.what == launchedCollective && len(order) > 0 {
			order = append(order, m.what)
		}
	}
	assert.GreaterOrEqual(t, slices.Index(order, launchedCollective), 2*timelineDevices)
}
