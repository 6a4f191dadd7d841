package progress

import (
	"io"
	"log/slog"
	"time"

	"github.com/metrixml/metrix/internal/message/event"
)

// A phase gets its first log line after firstLine, and further lines every logEvery. A supervisor takes these lines as a
// sign of life, and waits at least a minute for one.
const (
	firstLine = 5 * time.Second
	logEvery  = 30 * time.Second
)

// Log returns a function that writes the progress of long phases to a log.
func Log(log *slog.Logger) func(Status) {
	var last time.Time // when the last line was written, for any phase
	return func(s Status) {
		isLong := !s.Finished() && s.Elapsed >= firstLine
		// A last line from before this phase began does not delay the phase's first line.
		if isLong && time.Since(last) >= min(logEvery, s.Elapsed) {
			last = time.Now()
			log.Info("working", "done", s.String(), event.Progress.QuietAttr(""))
		}
	}
}

// Logged is Begin for functions that have no context: a long phase is written to the default log, unless its handler is a Display.
func Logged(what string, total int) (add func(n int)) {
	show := defaultShow()
	showIfLong := func(s Status) {
		if s.Elapsed >= showInterval { // Thousands of short phases, such as one for each folder, would only flicker.
			show(s)
		}
	}
	return begin(showIfLong, Status{What: what, Total: total})
}

// defaultShow returns the function that shows the phases without a context.
func defaultShow() func(Status) {
	if d, ok := slog.Default().Handler().(Display); ok {
		return d.Show
	}
	return Log(slog.Default())
}

// Display is a log handler whose Show receives the progress of phases, which is then not logged.
type Display struct {
	slog.Handler
	Show func(Status)
}

// Reading wraps r, a file of size bytes, and logs how much of it has been read if that takes long.
func Reading(r io.Reader, name string, size int64) io.Reader {
	return io.TeeReader(r, Mebibytes(Logged("MiB of "+name+" read", int(size>>20))))
}

// Mebibytes returns a writer that discards its input, and counts it in whole MiB with add.
func Mebibytes(add func(n int)) io.Writer { return &mebibytes{add: add} }

type mebibytes struct {
	add   func(n int)
	bytes int64
}

func (m *mebibytes) Write(p []byte) (int, error) {
	before := m.bytes >> 20
	m.bytes += int64(len(p))
	m.add(int(m.bytes>>20 - before))
	return len(p), nil
}
