package cli

import (
	"io"
	"log/slog"
	"strings"
)

// This file has two kinds of lines that one process writes and another reads. The pods of other releases write them too, so their
// forms must stay.

// errorPrefix begins the line with which a program reports its error to a pipe.
func errorPrefix(program string) string { return program + ": " }

// ErrorText returns the error in a line that Main has written for the named program. It returns any other line as it is.
func ErrorText(program, line string) string { return strings.TrimPrefix(line, errorPrefix(program)) }

// NewLogger returns the logger of a worker, which writes a line for each record.
func NewLogger(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

// IsInfoRecord reports whether a line is a record of NewLogger with the level Info.
func IsInfoRecord(line string) bool {
	return strings.Contains(line, " "+slog.LevelKey+"="+slog.LevelInfo.String()+" ")
}
