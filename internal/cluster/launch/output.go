package launch

import (
	"bytes"
	"io"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/machine/crash"
	"github.com/metrixml/metrix/internal/message/event"
)

// longestLine bounds what is kept of a line that does not end.
const longestLine = 1 << 16

// tailWriter takes the events out of a worker's output, and writes the rest to its log. An event is a line with a code, by which
// the worker tells its supervisor something. The findings of a tailWriter may be read once the process has ended.
type tailWriter struct {
	to      io.Writer
	relay   func(event.Event) // receives events such as the worker's device, warnings and progress
	partial []byte

	// cause picks the reason for a crash out of the output.
	cause            crash.Cause
	failure          event.Event // the error with which the worker ended, if that has a code
	unsavedStep      int64       // the step at which the worker stopped without a checkpoint; on a full disk, the only record of it
	hardwareMismatch string      // why the worker's hardware does not fit the run
}

func (t *tailWriter) Write(b []byte) (int, error) {
	for part := range bytes.Lines(b) {
		t.partial = append(t.partial, part...)
		if part[len(part)-1] == '\n' || len(t.partial) >= longestLine {
			t.flush()
		}
	}
	return len(b), nil
}

// flush handles the line in progress.
func (t *tailWriter) flush() {
	if len(t.partial) == 0 {
		return
	}
	e := event.Parse(strings.TrimSuffix(string(t.partial), "\n"))
	t.partial = t.partial[:0]
	switch e.Code {
	// These events are for the user, or count as signs of progress.
	case event.Device, event.GPUProblem, event.WrongPeerCopy, event.WrongSum, event.Telemetry, event.Network, event.FasterNetwork,
		event.SlowTransport, event.Bandwidth, event.Incident, event.Progress:
		t.relay(e)
	case event.CacheFreed:
		t.relay(event.About("cache", e.Text))
	// These events stay in the log together with their codes.
	case event.PeakGPUMemory, event.KeepsActivations, event.BrokenSums, event.AbortedSums:
		_, _ = io.WriteString(t.to, e.Tagged()+"\n") // A full disk must not end the process.
	case event.Unsaved:
		t.unsavedStep, _ = strconv.ParseInt(e.Subject, 10, 64)
	case event.OtherHardware:
		t.hardwareMismatch = e.Text
	default:
		// Any other line is ordinary output or, if it has a code, the error with which the worker ends.
		if e.Code != "" {
			t.failure = e
		}
		_, _ = io.WriteString(&t.cause, e.Text+"\n")
		line := e.Text
		if e.Code == event.SumHung { // metrix doctor --train looks for this code in the log.
			line = e.Tagged()
		}
		_, _ = io.WriteString(t.to, line+"\n") // a full disk must not end the process, which a broken pipe would
	}
}

// markFailure marks err with the event code of the error that the worker itself reported.
func (t *tailWriter) markFailure(err error) error {
	return t.failure.Code.MarkAbout(t.failure.Subject, err)
}

func (t *tailWriter) crashCause() string { return t.cause.String() }
