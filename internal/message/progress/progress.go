// Package progress lets long work report how far it is to whoever has started it, through the context.
package progress

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
)

// Status is how far a phase is.
type Status struct {
	Stage       string // of the run; empty if it stays the same
	What        string // is counted, such as "images embedded"
	Done, Total int    // both 0 if nothing is counted
	Elapsed     time.Duration
	Estimate    time.Duration // of the time left, where that does not follow from Elapsed
	Shared      bool          // it counts only this worker's share

	OfRun   bool          // the phase is one stage of a run
	RunLeft time.Duration // the time left of that run; 0 if that is not known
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

// String writes it for people, without the stage.
func (s Status) String() string {
	text := s.What
	if s.Total > 0 {
		text = fmt.Sprintf("%d of %d %s", s.Done, s.Total, s.What)
	}
	return strings.Trim(text+", "+s.LeftText(), ", ")
}

// LeftText says how much time is left, or is empty. In a run that is the time of the whole run, unless the text names the stage.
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

type key struct{}

// With returns a context whose phases call show: with their first and their last status, and at most ten times a second in
// between. The calls of one phase do not overlap. A nil show silences them.
func With(ctx context.Context, show func(Status)) context.Context {
	return context.WithValue(ctx, key{}, show)
}

// Begin begins a phase. The function that it returns counts n more things as done; several goroutines may call it.
func Begin(ctx context.Context, what string, total int) (add func(n int)) {
	return begin(shower(ctx), Status{What: what, Total: total})
}

// BeginShare is Begin for one worker's share of a phase. It shows the total at once, so that the sum over the workers is right.
func BeginShare(ctx context.Context, what string, total int) (add func(n int)) {
	show, s := shower(ctx), Status{What: what, Total: total, Shared: true}
	if show != nil {
		show(s)
	}
	return begin(show, s)
}

// Part returns a context for work that is n things of a larger phase, which add counts. A phase of that context is not shown itself, but
// counts them in proportion. end counts the rest.
func Part(ctx context.Context, add func(n int), n int) (part context.Context, end func()) {
	var mu sync.Mutex
	counted := 0
	reach := func(done int) {
		mu.Lock()
		defer mu.Unlock()
		more := max(done-counted, 0)
		counted += more
		add(more) // even 0 is a sign of life
	}
	show := func(s Status) { reach(n * s.Done / max(s.Total, 1)) }
	return With(ctx, show), func() { reach(n) }
}

func shower(ctx context.Context) func(Status) {
	show, _ := ctx.Value(key{}).(func(Status))
	return show
}

func begin(show func(Status), s Status) (add func(n int)) {
	if show == nil {
		return advanceBy
	}
	var mu sync.Mutex
	var shown time.Time
	began := time.Now()
	return func(n int) {
		advanceBy(n)
		mu.Lock()
		defer mu.Unlock()
		if s.Finished() {
			return
		}
		s.Done = min(s.Done+n, s.Total)
		if now := time.Now(); s.Finished() || now.Sub(shown) >= 100*time.Millisecond {
			shown, s.Elapsed = now, now.Sub(began)
			show(s)
		}
	}
}
