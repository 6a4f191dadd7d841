package schema

import "github.com/metrixml/metrix/dataset/internal/columns"

// LostColumnError is the error of a table that cannot be read, and has a column without which scores would be too high.
type LostColumnError struct {
	error
	Column string
}

// Unwrap returns why the table cannot be read.
func (e LostColumnError) Unwrap() error { return e.error }

// withLostColumn makes a LostColumnError of an error, if a header that was read has such a column.
func (b *batch) withLostColumn(err error) error {
	for _, column := range []string{columns.Split, columns.Group, columns.Camera} {
		for _, bound := range b.bindings {
			if bound != nil && bound.Has(column) {
				return LostColumnError{err, column}
			}
		}
	}
	return err
}
