package simulation

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// tracer has the faults, the logs of all processes and the writes to the store, each with its virtual time.
type tracer struct {
	began time.Time
	mu    sync.Mutex
	lines []string
}

func (r *tracer) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, fmt.Sprintf("%8.3f %s", time.Since(r.began).Seconds(), line))
	return len(line), nil
}

func (r *tracer) trace(format string, args ...any) { fmt.Fprintf(r, format+"\n", args...) }

// logger returns the log of a process.
func (r *tracer) logger(name string) *slog.Logger {
	named := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.String("by", name)
		}
		return a
	}
	return slog.New(slog.NewTextHandler(r, &slog.HandlerOptions{ReplaceAttr: named}))
}

// print shows the faults and the last lines, and writes all lines to a folder.
func (r *tracer) print(t *testing.T, dir string) {
	const last = 60
	r.mu.Lock()
	defer r.mu.Unlock()
	var shown strings.Builder
	for i, line := range r.lines {
		if i >= len(r.lines)-last || strings.Contains(line, "FAULT") {
			shown.WriteString(line)
		}
	}
	t.Logf("the faults, and the end of the trace:\n%s", &shown)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "trace.txt"), []byte(strings.Join(r.lines, "")), 0o666))
}
