// Package progress lets long work report how far it is to whoever has started it, through the context.
package progress

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Status is how far a phase is.
type Status struct {
	What        string // is counted, such as "images embedded"
	Done, Total int
	Elapsed     time.Duration
}

// Finished reports whether this is the last status of its phase.
func (s Status) Finished() bool { return s.Done >= s.Total }

// String writes it for people, with the time left at the speed so far.
func (s Status) String() string {
	text := fmt.Sprintf("%d of %d %s", s.Done, s.Total, s.What)
	if s.Done == 0 || s.Finished() {
		return text
	}
	left := time.Duration(float64(s.Elapsed) * float64(s.Total-s.Done) / float64(s.Done))
	return fmt.Sprintf("%s, %v left", text, left.Round(time.Second))
}

type key struct{}

// With returns a context whose phases call show: with their first and their last status, and at most ten times a second in
// between. The calls of one phase do not overlap. A nil show silences them.
func With(ctx context.Context, show func(Status)) context.Context {
	return context.WithValue(ctx, key{}, show)
}

// Begin begins a phase. The function that it returns counts n more things as done; several goroutines may call it.
func Begin(ctx context.Context, what string, total int) (add func(n int)) {
	show, _ := ctx.Value(key{}).(func(Status))
	if show == nil {
		return func(int) {}
	}
	var mu sync.Mutex
	var shown time.Time
	began, s := time.Now(), Status{What: what, Total: total}
	return func(n int) {
		mu.Lock()
		defer mu.Unlock()
		if s.Finished() {
			return
		}
		s.Done = min(s.Done+n, total)
		if now := time.Now(); s.Finished() || now.Sub(shown) >= 100*time.Millisecond {
			shown, s.Elapsed = now, now.Sub(began)
			show(s)
		}
	}
}
