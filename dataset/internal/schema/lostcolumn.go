package schema

import "github.com/metrixml/metrix/dataset/internal/columns"

// LostColumnError is the error of a table that cannot be read, and has a split, group or camera column. Ignoring such a column would
// make scores too high.
type LostColumnError struct {
	error
	Column string
}

// Unwrap returns why the table cannot be read.
func (e LostColumnError) Unwrap() error { return e.error }

// withLostColumn wraps err in a LostColumnError if a header that was read has a split, group or camera column.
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
