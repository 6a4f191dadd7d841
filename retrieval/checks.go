package retrieval

import (
	"cmp"
	"fmt"
)

// The functions of this file validate the arguments of the exported functions. A Rows is a set of embeddings of Dim floats each, which
// lie one after the other in X. A parameter name is what an error calls the set or the column, such as "query".

// checkShape refuses floats that are not whole rows. A set without floats needs no Dim.
func (r Rows) checkShape(name string) error {
	hasWholeRows := len(r.X) == 0 || r.Dim > 0 && len(r.X)%r.Dim == 0
	if r.Dim < 0 || !hasWholeRows {
		return fmt.Errorf("retrieval: the %s rows have %d floats, and Dim is %d; set it to the length of an embedding", name, len(r.X), r.Dim)
	}
	return nil
}

// checkLabels refuses rows that do not have one label each.
func (r Rows) checkLabels(name string) error {
	if len(r.Labels) != r.Len() {
		return fmt.Errorf("retrieval: there are %d %s rows and %d labels; give one label for each row", r.Len(), name, len(r.Labels))
	}
	return nil
}

// checkDims refuses two sets whose rows cannot be multiplied.
func checkDims(queries, gallery Rows) error {
	if queries.Len() > 0 && gallery.Len() > 0 && queries.Dim != gallery.Dim {
		return fmt.Errorf("retrieval: the queries have %d dimensions, and the gallery has %d; embed both with the same model", queries.Dim, gallery.Dim)
	}
	return cmp.Or(queries.checkShape("query"), gallery.checkShape("gallery"))
}

// checkSearch refuses a search of the queries [lo, hi) that would read beyond the rows, their IDs, their groups or their episodes.
func checkSearch(queries, gallery Rows, lo, hi int) error {
	if err := checkDims(queries, gallery); err != nil {
		return err
	}
	if lo < 0 || lo > hi || hi > queries.Len() {
		return fmt.Errorf("retrieval: the queries [%d, %d) are asked for, but there are %d", lo, hi, queries.Len())
	}
	return cmp.Or(checkColumn("IDs", queries.IDs, gallery.IDs, hi, gallery.Len()),
		checkColumn("Groups", queries.Groups, gallery.Groups, hi, gallery.Len()),
		checkColumn("Episodes", queries.Episodes, gallery.Episodes, hi, gallery.Len()))
}

// checkColumn refuses a column of per-row values, such as IDs, that is too short. A column is read only if both sets have it.
// queryRows and galleryRows are the numbers of values that are needed.
func checkColumn[T any](name string, ofQueries, ofGallery []T, queryRows, galleryRows int) error {
	if ofQueries != nil && ofGallery != nil && (len(ofQueries) < queryRows || len(ofGallery) < galleryRows) {
		return fmt.Errorf("retrieval: %d queries have %d %s, and %d gallery rows have %d; give one for each row, or nil",
			queryRows, len(ofQueries), name, galleryRows, len(ofGallery))
	}
	return nil
}

// checkLabelled is checkSearch for the metrics, which need labels.
func checkLabelled(queries, gallery Rows, lo, hi int) error {
	if err := checkSearch(queries, gallery, lo, hi); err != nil {
		return err
	}
	// Only the queries below hi need labels. If some of those lack one, checkLabels words the error.
	if len(queries.Labels) < hi {
		return queries.checkLabels("query")
	}
	return gallery.checkLabels("gallery")
}

// checkRows refuses row indices that are out of range for r.
func (r Rows) checkRows(rows []int32) error {
	n := r.Len()
	for _, row := range rows {
		if row < 0 || int(row) >= n {
			return fmt.Errorf("retrieval: row %d is asked for, but the rows are 0 to %d", row, n-1)
		}
	}
	return nil
}

// checkGeometry refuses invalid arguments of MeasureGeometry. Of the mixes of the training set, only the rows are read.
// Mix v of the test set has the share Lambda[v] of the test row First[v].
func checkGeometry(test, train Rows, mixedTest, mixedTrain Mixed) error {
	if err := cmp.Or(checkDims(test, train), test.checkLabels("test"), checkDims(test, mixedTest.Rows), checkDims(test, mixedTrain.Rows)); err != nil {
		return err
	}
	n := mixedTest.Rows.Len()
	if n == 0 {
		return nil
	}
	if len(mixedTest.First) > n || len(mixedTest.Lambda) < len(mixedTest.First) {
		return fmt.Errorf("retrieval: %d mixed test rows have %d First and %d Lambda; give one of each for every row", n, len(mixedTest.First), len(mixedTest.Lambda))
	}
	return test.checkRows(mixedTest.First)
}
