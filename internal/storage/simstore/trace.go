package simstore

import (
	"fmt"
	"sync"
	"testing"
	"time"
)

// Trace has the events of a simulation, which are printed if its test fails. It is safe for concurrent use.
type Trace struct {
	start time.Time
	mu    sync.Mutex
	text  []byte
}

// NewTrace begins the trace of a seed.
func NewTrace(t *testing.T, seed uint64) *Trace {
	trace := &Trace{start: time.Now()}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the trace of seed %d:\n%s", seed, trace.text)
		}
	})
	return trace
}

// Printf adds an event.
func (t *Trace) Printf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = fmt.Appendf(t.text, "%9.3f %s\n", time.Since(t.start).Seconds(), fmt.Sprintf(format, args...))
}
