// Package errprefix makes errors that begin with the name of their package, and gives their text without that name.
package errprefix

import (
	"errors"
	"fmt"
	"strings"
)

// Prefix is the name with which the errors of a package begin.
type Prefix string

// The packages whose errors are also quoted within other sentences.
const (
	Metrix  Prefix = "metrix"
	Model   Prefix = "model"
	Dataset Prefix = "dataset"
	XLA     Prefix = "xla"
)

type prefixedError struct {
	prefix Prefix
	cause  error
}

func (e *prefixedError) Error() string { return string(e.prefix) + ": " + e.cause.Error() }

func (e *prefixedError) Unwrap() error { return e.cause }

// Errorf is fmt.Errorf for an error that begins with the prefix and a colon.
func (p Prefix) Errorf(format string, args ...any) error {
	return &prefixedError{p, fmt.Errorf(format, args...)}
}

// Begins reports whether an error begins with one that Errorf has made with this prefix.
func (p Prefix) Begins(err error) bool {
	_, begins := p.cut(err)
	return begins
}

// Without returns the text of an error, without the prefix if Begins holds.
func (p Prefix) Without(err error) string {
	text, _ := p.cut(err)
	return text
}

// cut keeps what wrappers have appended to the prefixed error. If one has put words before it, the text stays whole.
func (p Prefix) cut(err error) (text string, begins bool) {
	var inner *prefixedError
	if errors.As(err, &inner) && inner.prefix == p {
		if appended, isFirst := strings.CutPrefix(err.Error(), inner.Error()); isFirst {
			return inner.cause.Error() + appended, true
		}
	}
	return err.Error(), false
}
