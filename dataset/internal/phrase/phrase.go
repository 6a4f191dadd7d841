// Package phrase formats counts and lists for messages, and collects the notes on a dataset.
package phrase

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Count writes n with the word for one thing or for several.
func Count(n int, one, several string) string {
	return fmt.Sprintf("%d %s", n, Word(n, one, several))
}

// Word chooses the word for one thing or for several.
func Word(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

// Clip shortens a text that an error quotes to at most 60 bytes.
func Clip(s string) string {
	if len(s) > 60 {
		return strings.ToValidUTF8(s[:57], "") + "..." // The cut may split a character.
	}
	return s
}

// CombineAdvice returns the command that combines some datasets.
func CombineAdvice(sources ...string) string {
	command := "metrix data pack"
	for _, source := range sources[:min(len(sources), 5)] {
		command += " " + usertext.Quote(source)
	}
	if len(sources) > 5 {
		command += " ..."
	}
	return "`" + command + " PACK`"
}

// TableAdvice is the remedy for any odd layout of the dataset at a path.
func TableAdvice(path string) string {
	return "`metrix data table " + usertext.Quote(path) + " --out all.csv` lists all images in a table, to edit and train on"
}

// FirstOf lists a few names and the number of the others.
func FirstOf(names []string) string {
	const few = 5
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}

// remarkedError is an error with the sentences that WithRemarks has added, including those of the errors that it wraps.
type remarkedError struct {
	error
	remarks []string
}

func (e *remarkedError) Unwrap() error { return e.error }

// WithRemarks adds some sentences to an error, except those that an earlier call has added.
func WithRemarks(err error, remarks []string) error {
	earlier := new(remarkedError)
	errors.As(err, &earlier)
	added := slices.Clone(earlier.remarks)
	for _, text := range remarks {
		if !slices.Contains(added, text) {
			added = append(added, text)
			err = &remarkedError{fmt.Errorf("%w; %s", err, usertext.Line(text)), added}
		}
	}
	return err
}
