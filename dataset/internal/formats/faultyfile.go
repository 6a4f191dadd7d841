package formats

import "errors"

// fileError is an error whose message names the label file that has caused it.
type fileError struct {
	error
	file string
}

func (e fileError) Unwrap() error { return e.error }

// BlameFile records which label file an error is about, and leaves its message as it is.
func BlameFile(file string, err error) error { return fileError{err, file} }

// FaultyFile returns the file that BlameFile has recorded in an error's chain, or "".
func FaultyFile(err error) string {
	var blamed fileError
	errors.As(err, &blamed)
	return blamed.file
}
