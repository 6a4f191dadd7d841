// Package phrase words counts and lists, and collects the notes on a dataset.
package phrase

import (
	"fmt"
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

// Clip keeps what an error quotes short.
func Clip(s string) string {
	if len(s) > 60 {
		return s[:57] + "..."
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

// WithRemarks adds those of some sentences to an error that it lacks.
func WithRemarks(err error, remarks []string) error {
	for _, text := range remarks {
		if !strings.Contains(err.Error(), text) {
			err = fmt.Errorf("%w; %s", err, usertext.Line(text))
		}
	}
	return err
}
