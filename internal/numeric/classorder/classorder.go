// Package classorder reorders the rows of a batch so that the rows of each class are adjacent.
package classorder

import "slices"

// Order lists the rows of a batch class by class. The classes are in the order of their first rows, and the rows of a class keep
// their order. The nil Order is the identity: it leaves the batch as it is.
type Order []int32

// Of returns the Order of a batch, which is nil if the rows of each class are adjacent. A row with a negative label is a class of its own.
func Of(labels []int32) Order {
	if adjacent(labels) {
		return nil
	}
	// This is a stable counting sort, in which the key of a row is the first row of its class.
	firstRows := map[int32]int{}
	firstOf, starts := make([]int, len(labels)), make([]int, len(labels)+1)
	for row, label := range labels {
		first, seen := firstRows[label]
		if !seen || label < 0 {
			first = row
			firstRows[label] = row
		}
		firstOf[row] = first
		starts[first+1]++
	}
	for row := range labels {
		starts[row+1] += starts[row]
	}
	order := make(Order, len(labels))
	for row, first := range firstOf {
		order[starts[first]] = int32(row)
		starts[first]++
	}
	return order
}

// adjacent reports whether each class is one run of rows.
func adjacent(labels []int32) bool {
	runs := slices.DeleteFunc(slices.Compact(slices.Clone(labels)), func(label int32) bool { return label < 0 })
	slices.Sort(runs)
	return len(slices.Compact(runs)) == len(runs)
}

// Row returns the row at a position.
func (o Order) Row(position int) int {
	if o == nil {
		return position
	}
	return int(o[position])
}

// Positions returns the position of each row, or nil for the nil Order.
func (o Order) Positions() Order {
	positions := slices.Clone(o)
	for position, row := range o {
		positions[row] = int32(position)
	}
	return positions
}

// Apply returns values, which has one entry for each row, permuted by o. If o is nil or values is empty, it returns values itself.
func Apply[T any](o Order, values []T) []T {
	if o == nil || len(values) == 0 {
		return values
	}
	ordered := make([]T, len(o))
	for position, row := range o {
		ordered[position] = values[row]
	}
	return ordered
}
