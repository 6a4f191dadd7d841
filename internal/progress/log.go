package progress

import (
	"context"
	"io"
	"log/slog"
	"time"
)

// logEvery is the least time between two lines of a log about a phase, and before the first.
const logEvery = 5 * time.Second

// Log returns what writes the progress of long phases to a log.
func Log(log *slog.Logger) func(Status) {
	var last time.Time
	return func(s Status) {
		if !s.Finished() && s.Elapsed >= logEvery && time.Since(last) >= logEvery {
			last = time.Now()
			log.Info("working", "done", s.String())
		}
	}
}

// Reading returns r, a file of a size, and writes to the default log how far it has been read if that takes long. It is for
// functions that have no context.
func Reading(r io.Reader, name string, size int64) io.Reader {
	return &reader{Reader: r, add: Begin(With(context.Background(), Log(slog.Default())), "MiB of "+name+" read", int(size>>20))}
}

type reader struct {
	io.Reader
	add   func(n int)
	bytes int64
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.add(int((r.bytes+int64(n))>>20 - r.bytes>>20))
	r.bytes += int64(n)
	return n, err
}
