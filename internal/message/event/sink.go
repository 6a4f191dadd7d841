package event

import (
	"fmt"
	"sync"
)

// Sink receives events. A nil Sink drops them.
type Sink func(Event)

// Send passes events on in their order.
func (s Sink) Send(events ...Event) {
	if s == nil {
		return
	}
	for _, e := range events {
		s(e)
	}
}

// Detailf sends a line that a terminal shows only with --verbose.
func (s Sink) Detailf(format string, args ...any) { s.Send(Event{Text: fmt.Sprintf(format, args...)}) }

// Infof sends the event of Info.
func (s Sink) Infof(format string, args ...any) { s.Send(Info(fmt.Sprintf(format, args...))) }

// Noticef sends the event of Notice.
func (s Sink) Noticef(format string, args ...any) { s.Send(Notice(fmt.Sprintf(format, args...))) }

// Warnf sends the event of Warn.
func (s Sink) Warnf(format string, args ...any) { s.Send(Warn(fmt.Sprintf(format, args...))) }

// Fieldf sends the event of Field.
func (s Sink) Fieldf(name, format string, args ...any) {
	s.Send(Field(name, fmt.Sprintf(format, args...)))
}

// Once returns a sink that drops an event whose line it has passed on before. The recipes of a sweep have many events in common.
func (s Sink) Once() Sink {
	var sent sync.Map
	return func(e Event) {
		if _, again := sent.LoadOrStore(e.Line(), true); !again {
			s.Send(e)
		}
	}
}
