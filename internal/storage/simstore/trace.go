package simstore

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"
)

// Seeds runs a subtest for each of some seeds. METRIX_CHAOS_SEEDS gives another number, of which a costly test takes the same share
// as of 100.
func Seeds(t *testing.T, of100 int, test func(t *testing.T, seed uint64)) {
	total, err := strconv.Atoi(cmp.Or(os.Getenv("METRIX_CHAOS_SEEDS"), "100"))
	if err != nil {
		t.Fatalf("METRIX_CHAOS_SEEDS must be a number: %v", err)
	}
	for seed := range uint64(max(1, total*of100/100)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { test(t, seed) })
	}
}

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
