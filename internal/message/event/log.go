package event

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"strings"
)

// This file turns log records into events. A record is marked with the attribute of a Code, and a forwarding handler then also writes
// it as a tagged line: the event's text with its code and subject in brackets at the end (see Event.Tagged).

// codeAttr is the value of an attribute that makes a log record an event.
type codeAttr struct {
	Code    Code
	Subject string
}

func (a codeAttr) String() string { return string(a.Code) }

// Attr makes a log record an event with this code, for Forward. subject is the value that goes with the code, and may be empty.
func (c Code) Attr(subject string) slog.Attr { return slog.Any("event", codeAttr{c, subject}) }

// QuietAttr is Attr for a record whose text in the log does not show the code.
func (c Code) QuietAttr(subject string) slog.Attr {
	return slog.Any("event", quietCodeAttr{c, subject})
}

// quietCodeAttr is a codeAttr that the log does not print.
type quietCodeAttr codeAttr

// LogValue returns an empty group, which handlers leave out.
func (quietCodeAttr) LogValue() slog.Value { return slog.GroupValue() }

// Forward returns a handler that passes all records to next. It also writes each record with a Code.Attr to w, as a tagged line.
func Forward(next slog.Handler, w io.Writer) slog.Handler { return forwarder{next, w} }

// ForwardDefault makes the default logger forward its events too, for code that has no logger of its own. Its lines keep their form.
func ForwardDefault(w io.Writer) {
	out, flags := log.Writer(), log.Flags()
	slog.SetDefault(slog.New(Forward(slog.Default().Handler(), w)))
	// SetDefault has redirected package log, through which the original handler writes. That would be a cycle, so it is undone.
	log.SetOutput(out)
	log.SetFlags(flags)
}

type forwarder struct {
	slog.Handler
	to io.Writer
}

// Handle writes a tagged line if the record has a code, and passes the record on.
func (f forwarder) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		var marked codeAttr
		switch value := a.Value.Any().(type) {
		case codeAttr:
			marked = value
		case quietCodeAttr:
			marked = codeAttr(value)
		default:
			continue
		}
		fmt.Fprintln(f.to, Event{Code: marked.Code, Subject: marked.Subject, Text: strings.ReplaceAll(r.Message, "\n", " ")}.Tagged())
	}
	return f.Handler.Handle(ctx, r)
}

func (f forwarder) WithAttrs(attrs []slog.Attr) slog.Handler {
	return forwarder{f.Handler.WithAttrs(attrs), f.to}
}

func (f forwarder) WithGroup(name string) slog.Handler {
	return forwarder{f.Handler.WithGroup(name), f.to}
}
