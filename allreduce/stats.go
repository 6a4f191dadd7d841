package allreduce

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/metrixml/metrix/run"
)

// Stats has the statistics of a ring since it was made.
type Stats struct {
	BytesSent                  int64 // bytes of all frames, including their headers
	FramesSent, FramesReceived int64 // repeated hellos do not count as received

	// Busy is the time during which Ring.Busy was true, up to the end of the last collective.
	Busy time.Duration

	// Late has, for each rank, the time that this rank has waited for its first chunk of a collective. The predecessor
	// sends that chunk as soon as it enters the collective, in an exchange too. In a steady ring every rank waits for the slowest
	// one, so the rank whose entry is large is the straggler.
	Late []time.Duration
}

// Stats returns the ring's statistics so far. It may be called during a collective.
func (r *Ring) Stats() Stats { return r.links.snapshot() }

// snapshot returns a copy of the statistics.
func (l *peerLinks) snapshot() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.stats
	s.Late = slices.Clone(s.Late)
	return s
}

// count changes the statistics.
func (l *peerLinks) count(change func(s *Stats)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(&l.stats)
}

// begin counts a collective or a bucket as in progress, until end. It reports whether it is the only one.
func (l *peerLinks) begin() (only bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inFlight == 0 {
		l.busySince = time.Now()
	}
	l.inFlight++
	return l.inFlight == 1
}

func (l *peerLinks) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight--
	if l.inFlight == 0 {
		l.stats.Busy += time.Since(l.busySince)
	}
}

// active reports whether a collective or a bucket is in progress.
func (l *peerLinks) active() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inFlight > 0
}

// recordWait records that a collective waited since start for a rank to enter it, also in the trace of the caller.
func (l *peerLinks) recordWait(ctx context.Context, c *call, rank run.Rank, start time.Time) {
	l.count(func(s *Stats) { s.Late[rank] += time.Since(start) })
	if s := trace.SpanFromContext(ctx); s.IsRecording() {
		_, wait := s.TracerProvider().Tracer("github.com/metrixml/metrix/allreduce").Start(ctx, fmt.Sprintf("wait for rank %d", rank),
			trace.WithTimestamp(start), trace.WithAttributes(attribute.String("collective", c.String())))
		wait.End()
	}
}
