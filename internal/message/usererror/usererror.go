// Package usererror marks errors that a retry cannot fix, and formats errors for people.
package usererror

import (
	"errors"
	"strings"
)

type mistake struct{ error }

func (m mistake) Unwrap() error { return m.error }

// Mark marks err as an error that the user must fix: a wrong flag, recipe or dataset. nil stays nil.
func Mark(err error) error {
	if err == nil {
		return nil
	}
	return mistake{err}
}

// Is reports whether an error, or one that it wraps, is marked.
func Is(err error) bool { return errors.As(err, new(mistake)) }

// Sentence returns an error's message on one line.
func Sentence(err error) string {
	var lines []string
	for line := range strings.Lines(err.Error()) {
		line = strings.Trim(strings.Join(strings.Fields(line), " "), "; ")
		if line != "" {
			lines = append(lines, line)
		}
	}
	// A question needs no semicolon after it.
	return strings.ReplaceAll(strings.Join(lines, "; "), "?; ", "? ")
}
