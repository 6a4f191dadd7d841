package event

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzTaggedLinesReadBack(f *testing.F) {
	f.Add("a file named x [metrix:timed_out]", "owner/net@main ]")
	f.Add("x [metrix:unsaved=%z]", "")
	f.Fuzz(func(t *testing.T, text, subject string) {
		e := Event{Code: ModelUnreachable, Subject: subject, Text: text}
		require.Equal(t, e, Parse(e.Tagged()+"\n"))
		require.True(t, strings.HasPrefix(text, Parse(text).Text))
	})
}

func TestAWrappedErrorKeepsItsCode(t *testing.T) {
	err := fmt.Errorf("reading: %w", ModelUnreachable.MarkAbout("a/b", io.EOF))
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, Event{Code: ModelUnreachable, Subject: "a/b", Text: "reading: EOF"}, OfError(err))
	require.Equal(t, "plain", OfError(errors.New("plain")).Tagged())
	require.NoError(t, TimedOut.Mark(nil))
}

func TestOnlyRecordsWithACodeAreForwarded(t *testing.T) {
	var log, events strings.Builder
	l := slog.New(Forward(slog.NewTextHandler(&log, nil), &events)).With("rank", 1)
	l.Info("ready")
	l.Error("two\nlines", Unsaved.Attr("7"))
	require.Equal(t, Event{Code: Unsaved, Subject: "7", Text: "two lines"}, Parse(events.String()))
	require.Equal(t, 2, strings.Count(log.String(), "rank=1"))
}
