package event

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"strings"
)

// logged is the value of an attribute that makes a log record an event.
type logged struct {
	Code    Code
	Subject string
}

func (l logged) String() string { return string(l.Code) }

// Attr makes a log record an event with this code, for Forward.
func (c Code) Attr(subject string) slog.Attr { return slog.Any("event", logged{c, subject}) }

// QuietAttr is Attr for a record whose text in the log does not show the code.
func (c Code) QuietAttr(subject string) slog.Attr { return slog.Any("event", quiet{c, subject}) }

type quiet logged

// LogValue returns an empty group, which handlers leave out.
func (quiet) LogValue() slog.Value { return slog.GroupValue() }

// Forward returns a handler that passes all records to next. It also writes each record with a Code.Attr to w, as a tagged line.
func Forward(next slog.Handler, w io.Writer) slog.Handler { return forwarder{next, w} }

// ForwardDefault makes the default logger forward its events too, for code that has no logger of its own. Its lines keep their form.
func ForwardDefault(w io.Writer) {
	out, flags := log.Writer(), log.Flags()
	slog.SetDefault(slog.New(Forward(slog.Default().Handler(), w)))
	// SetDefault has redirected package log, through which the original handler writes.
	log.SetOutput(out)
	log.SetFlags(flags)
}

type forwarder struct {
	slog.Handler
	to io.Writer
}

func (f forwarder) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		var l logged
		switch value := a.Value.Any().(type) {
		case logged:
			l = value
		case quiet:
			l = logged(value)
		default:
			continue
		}
		fmt.Fprintln(f.to, Event{Code: l.Code, Subject: l.Subject, Text: strings.ReplaceAll(r.Message, "\n", " ")}.Tagged())
	}
	return f.Handler.Handle(ctx, r)
}

func (f forwarder) WithAttrs(attrs []slog.Attr) slog.Handler {
	return forwarder{f.Handler.WithAttrs(attrs), f.to}
}

func (f forwarder) WithGroup(name string) slog.Handler {
	return forwarder{f.Handler.WithGroup(name), f.to}
}
