package xla

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/classorder"
)

// Grouped negatives (metrix.Form.GroupClasses). The classes of a batch are divided into groups, and an anchor's loss is the mean of its
// losses against the negatives of each group. Each pair of an anchor and a group becomes a row of the pairTable: the anchor's positives, and
// then the columns of that group. The program therefore holds each negative once, and only the positives once for each group.

// groupShape is the dimensions of a table with a slot for each row of the batch. It is zero if the negatives are one group.
// Smaller groups and classes leave slots empty. With the labels a a b c, and the groups {a, b} and {c}, the slots have these rows:
//
//	group 0    0  1 |  2 -1
//	group 1    3 -1 | -1 -1
type groupShape struct {
	groups  int
	classes int // classes in the largest group
	rows    int // rows of the largest class
}

func (g groupShape) slots() int { return g.groups * g.classes * g.rows }

// groupNegatives sets x.grouping and x.slotOf from the labels. The slots are laid out as [group][class within the group][row within the
// class]. The first loop numbers classes and rows, and the second adds the offset of each class, once the table's shape is known.
func (x *comparison) groupNegatives() {
	labels := x.Batch.Labels
	groupOf, groups := classorder.Groups(labels, x.loss.GroupClasses)
	if groups == 1 {
		return
	}
	type class struct {
		inGroup int // the index of the class within its group
		rows    int // its rows so far
	}
	classes := map[int32]class{}
	classCounts := make([]int, groups) // the classes of each group so far
	shape := groupShape{groups: groups}
	x.slotOf = make([]int32, len(labels))
	for row, label := range labels {
		c, seen := classes[label]
		if !seen {
			c.inGroup = classCounts[groupOf[row]]
			classCounts[groupOf[row]]++
		}
		x.slotOf[row] = int32(c.rows)
		c.rows++
		classes[label] = c
		shape.rows = max(shape.rows, c.rows)
	}
	shape.classes = slices.Max(classCounts)
	for row, label := range labels {
		x.slotOf[row] += int32((int(groupOf[row])*shape.classes + classes[label].inGroup) * shape.rows)
	}
	x.grouping = shape
}

// slotTables lists the slot of each row, and then the row in each slot, with -1 for none.
func (x *comparison) slotTables() []int32 {
	rowIn := slices.Repeat([]int32{-1}, x.grouping.slots())
	for row, slot := range x.slotOf {
		rowIn[slot] = int32(row)
	}
	return slices.Concat(x.slotOf, rowIn)
}

// slotTables gives the comparison's slot tables to the program. If the labels need no upload, the tables are the same in every step,
// and become constants.
func (s *shardLoss) slotTables() tensor {
	if s.comparison.rowsPerClass == 0 {
		return batchArgument(s, s.comparison.termKey("slots"), (*comparison).slotTables)
	}
	tables := s.comparison.slotTables()
	return s.literal(tensor{dtype: "i32", dims: []int{len(tables)}}, "["+commaSeparated(tables, func(i int32) string { return fmt.Sprint(i) })+"]")
}

// compareGroups returns the clean loss with grouped negatives, and its gradient with respect to s.h, the similarities of the anchors
// to all rows. It first rearranges the columns of s.h into the slots of the table, [groups x classes][rows].
func (s *shardLoss) compareGroups() (value, dh tensor) {
	g, n, size := s.comparison.grouping, s.anchorCount, s.comparison.Batch.Size()
	tables := s.slotTables()
	slotOf, rowIn := s.narrow(tables, 0, 0, size), s.narrow(tables, 0, size, size+g.slots())
	byClass := tensor{dims: []int{n, g.groups * g.classes, g.rows}}
	// ofSlots repeats a vector with a value for each slot for all anchors.
	ofSlots := func(x tensor) tensor { return s.broadcast(s.reshape(x, byClass.dims[1:]...), byClass, 1, 2) }

	// The similarities and their masks are [anchors][groups x classes][rows of a class].
	h := s.reshape(s.selectColumns(s.h, rowIn), byClass.dims...)
	rows := ofSlots(rowIn)
	filled := s.compare("GE", rows, s.literal(rows, "0"))
	same := s.compare("EQ", s.broadcast(s.anchors.labels, byClass, 0), ofSlots(s.indexSelect(s.columns.labels, rowIn)))
	// A positive is in a filled slot, has the anchor's class, and is not the anchor itself.
	isPositive := s.do("and", s.do("and", filled, same), s.compare("NE", rows, s.broadcast(s.anchorIndices, byClass, 0)))
	isNegative := s.do("and", filled, s.do("not", same))

	// The pairTable has a row for each anchor and group: g.rows columns for the positives, and then the slots of the group.
	zero, positiveRows := s.constant(h, 0), tensor{dims: []int{n * g.groups, g.rows}}
	// inEachGroup takes the values of an anchor's positives, and repeats them for each group. Only one class has positives, so a sum
	// over the classes selects them.
	inEachGroup := func(x tensor) tensor {
		positives := s.sum(s.do("select", isPositive, x, zero), 1)
		return s.reshape(s.broadcast(positives, tensor{dims: []int{n, g.groups, g.rows}}, 0, 2), positiveRows.dims...)
	}
	// byGroup gives each anchor and group a row with the group's slots.
	byGroup := func(x tensor) tensor { return s.reshape(x, n*g.groups, g.classes*g.rows) }
	ones := inEachGroup(s.constant(h, 1))
	present := s.compare("GT", ones, s.constant(ones, 0)) // the columns for positives that have one
	similar := s.concat(1, inEachGroup(h), byGroup(h))
	// A literal fills the other columns of each mask, and takes only its shape from its first argument.
	positive := s.concat(1, present, s.literal(byGroup(isNegative), "false"))
	negative := s.concat(1, s.literal(present, "false"), byGroup(isNegative))
	// The loss may keep only the informative pairs, as the miner of multi-similarity does.
	if s.comparison.loss.usesMiner {
		positive, negative = s.mine(similar, positive, negative)
	}
	t := pairTable{builder: s.builder, s: similar, label: s.convert("f32", positive), member: s.convert("f32", s.do("or", positive, negative))}
	value, d := s.evaluate(t, cleanPart)

	// The gradient returns to the order of the batch by the inverse gather, because a scatter has no fixed order.
	dPositives := s.sum(s.reshape(s.leading(g.rows, d, 1), n, g.groups, g.rows), 1)
	dNegatives := s.reshape(s.narrow(d, 1, g.rows, d.dims[1]), byClass.dims...)
	dSlots := s.do("select", isPositive, s.broadcast(dPositives, byClass, 0, 2), dNegatives)
	return value, s.selectColumns(s.reshape(dSlots, n, g.slots()), slotOf)
}

// selectColumns takes some columns of a matrix. A gather clamps its indices, so an empty slot (-1) gives column 0, and must be masked.
func (s *shardLoss) selectColumns(x, at tensor) tensor {
	return s.transpose(s.indexSelect(s.transpose(x, 1, 0), at), 1, 0)
}
