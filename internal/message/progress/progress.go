// Package progress lets long work report its progress to whoever has started it, through the context.
//
// A phase is a piece of work that counts items, such as images embedded, up to a total. A stage is a part of a run, such as
// the head search, and has any number of phases.
package progress

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
)

// Status is the progress of a phase.
type Status struct {
	Stage       string        // the run's stage; empty if it has not changed
	What        string        // what is counted, such as "images embedded"
	Done, Total int           // both 0 if nothing is counted
	Elapsed     time.Duration // time since the phase began
	Estimate    time.Duration // time left, if the sender knows it; with 0, Left extrapolates from Elapsed
	Shared      bool          // the counts cover only this worker's share

	OfRun   bool          // the phase belongs to a run, so Left is not the time left of the whole work
	RunLeft time.Duration // time left of the whole run; 0 if unknown
}

// Finished reports whether this is the last status of its phase.
func (s Status) Finished() bool { return s.Done >= s.Total }

// Left is the time left at the speed so far; 0 if that is not known.
func (s Status) Left() time.Duration {
	if s.Done == 0 || s.Finished() {
		return 0
	}
	return cmp.Or(s.Estimate, time.Duration(float64(s.Elapsed)*float64(s.Total-s.Done)/float64(s.Done)))
}

// String formats the status for people, without the stage.
func (s Status) String() string {
	text := s.What
	if s.Total > 0 {
		text = fmt.Sprintf("%d of %d %s", s.Done, s.Total, s.What)
	}
	return strings.Trim(text+", "+s.LeftText(), ", ")
}

// LeftText says how much time is left: of the whole run if that is known, and otherwise of this phase. It is empty if neither is known.
func (s Status) LeftText() string {
	switch {
	case s.RunLeft > 0:
		return fmt.Sprintf("%v left", max(s.RunLeft, time.Second).Round(time.Second))
	case s.Left() == 0:
		return ""
	case s.OfRun:
		return fmt.Sprintf("%v left in this stage", max(s.Left(), time.Second).Round(time.Second))
	}
	return fmt.Sprintf("%v left", s.Left().Round(time.Second))
}

// showInterval is the least time between two statuses of a phase.
const showInterval = 100 * time.Millisecond

// key is the context key of the function that shows phases.
type key struct{}

// With returns a context whose phases call show: at their first and their last count, and at most every showInterval in
// between. The calls of one phase do not overlap. A nil show silences them.
func With(ctx context.Context, show func(Status)) context.Context {
	return context.WithValue(ctx, key{}, show)
}

// Begin begins a phase. The function that it returns counts n more items as done; several goroutines may call it.
func Begin(ctx context.Context, what string, total int) (add func(n int)) {
	return begin(showFunc(ctx), Status{What: what, Total: total})
}

// BeginShare is Begin for one worker's share of a phase. It shows the total at once, so that the sum over the workers is right.
func BeginShare(ctx context.Context, what string, total int) (add func(n int)) {
	show, s := showFunc(ctx), Status{What: what, Total: total, Shared: true}
	if show != nil {
		show(s)
	}
	return begin(show, s)
}

// Part returns a context for work that makes up n items of a larger phase, which add counts. A phase begun in that context
// is not shown itself, but advances the n items in proportion. end counts the items that remain.
func Part(ctx context.Context, add func(n int), n int) (part context.Context, end func()) {
	var mu sync.Mutex
	counted := 0
	// advanceTo raises the number of this part's counted items to done. It never lowers it, as a second phase would.
	advanceTo := func(done int) {
		mu.Lock()
		defer mu.Unlock()
		more := max(done-counted, 0)
		counted += more
		add(more) // Even 0 lets the larger phase show a fresh status.
	}
	show := func(s Status) { advanceTo(n * s.Done / max(s.Total, 1)) }
	return With(ctx, show), func() { advanceTo(n) }
}

// showFunc returns the function that With has stored in the context, or nil.
func showFunc(ctx context.Context) func(Status) {
	show, _ := ctx.Value(key{}).(func(Status))
	return show
}

// begin returns the counting function of a phase that begins with status. Even if show is nil, that function calls advanceBy,
// which records for the whole process that work has advanced.
func begin(show func(Status), status Status) (add func(n int)) {
	if show == nil {
		return advanceBy
	}
	var mu sync.Mutex
	var shownAt time.Time
	began := time.Now()
	return func(n int) {
		advanceBy(n)
		mu.Lock()
		defer mu.Unlock()
		if status.Finished() { // The last status has been shown already, or there is nothing to count.
			return
		}
		status.Done = min(status.Done+n, status.Total)
		now := time.Now()
		if status.Finished() || now.Sub(shownAt) >= showInterval {
			shownAt = now
			status.Elapsed = now.Sub(began)
			show(status)
		}
	}
}
