package vectors

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// An update compares two tables: old, that of the existing index, and now, that of the images as they are. Table.Contents has the key of
// each row, the hash of its image. A row's Place is its absolute path, and its ID the place with its box. Table.Data is what the user has
// named as the data, and Table.Root the folder from which the paths start. The zero Key marks an image that cannot be read, and
// t.content(i) is that too if the table has no keys at all, as in an index of an earlier release.

// Changes counts what an update does to the images of a file.
type Changes struct {
	// A changed image has the same path and other contents. A moved one has another path.
	Added, Changed, Moved, Removed int
	// Relabelled counts the images that stay or move, and get another label.
	Relabelled int
	// OtherColumns counts the images that stay or move, and get other text in Table.Columns.
	OtherColumns int
}

func (c Changes) String() string {
	text := fmt.Sprintf("%d added, %d changed, %d moved, %d removed", c.Added, c.Changed, c.Moved, c.Removed)
	if c.Relabelled > 0 {
		text += fmt.Sprintf(", %d relabelled", c.Relabelled)
	}
	if c.OtherColumns > 0 {
		text += fmt.Sprintf(", %d with changed columns", c.OtherColumns)
	}
	return text
}

// Compare counts the changes from old to now. An image of now without a key cannot be read and counts as absent.
func Compare(old, now *Table) Changes {
	oldHasKeys := len(old.Contents) > 0
	// If the old index has no keys, only the relative paths can show that its folder has moved. So the comparison is
	// tried with the new root, and its result counts if any row stays.
	if !oldHasKeys && old.Root != now.Root && old.Len() > 0 {
		if ifMoved := Compare(old.withRoot(now.Root), now); ifMoved.Removed < old.Len() {
			return ifMoved
		}
	}
	var c Changes
	// Every readable row of now counts as added at first. Those that match an old row are subtracted below.
	for _, key := range now.Contents {
		if key != (Key{}) {
			c.Added++
		}
	}
	matches := Match(old, now)
	c.Removed = old.countRemoved(matches)
	for oldRow, newRow := range matches {
		if newRow < 0 {
			continue
		}
		c.Added--
		switch {
		case old.Place(oldRow) != now.Place(newRow):
			c.Moved++
		case oldHasKeys && old.Contents[oldRow] != now.Contents[newRow]:
			c.Changed++
		}
		if !dataset.SameLabel(old.Labels[oldRow], now.Labels[newRow]) {
			c.Relabelled++
		}
		// Either table may have columns that the other lacks, so the cells are compared in both directions.
		if sameCells := old.hasCells(oldRow, now, newRow) && now.hasCells(newRow, old, oldRow); !sameCells {
			c.OtherColumns++
		}
	}
	return c
}

// withRoot returns a shallow copy of the table whose paths start from another folder.
func (t Table) withRoot(root string) *Table {
	t.Root = root
	return &t
}

// countRemoved counts the rows of the old table t that have no match in the result of Match. Rows that another program has repeated count
// once, and not at all if one of them stays.
func (t *Table) countRemoved(matches []int) int {
	// Earlier releases stored no boxes, so the boxes of one file differ only by their keys there.
	identity := func(i int) matchKey { return matchKey{RowID: t.ID(i), content: t.content(i)} }
	removed := map[matchKey]bool{}
	for i, newRow := range matches {
		if newRow < 0 {
			removed[identity(i)] = true
		}
	}
	// A row does not count as removed if a repetition of it stays.
	for i := 0; len(removed) > 0 && i < len(matches); i++ {
		if matches[i] >= 0 {
			delete(removed, identity(i))
		}
	}
	return len(removed)
}

// hasCells reports whether row i of t has the same cells as the row otherRow of other, in all of other's Columns. A column that t lacks
// counts as empty.
func (t *Table) hasCells(i int, other *Table, otherRow int) bool {
	for name, cells := range other.Columns {
		cell := ""
		if t.Columns[name] != nil {
			cell = t.Columns[name][i]
		}
		if cell != cells[otherRow] {
			return false
		}
	}
	return true
}

// matchKey is the key by which Match pairs an old row with a new one. Each round of matching sets only some of its fields.
type matchKey struct {
	RowID
	content Key
	label   string
}

// comparableLabel is the label of row i in the form in which labels are compared.
func (t *Table) comparableLabel(i int) string { return dataset.CanonicalLabel(t.Labels[i]) }

// Match returns for each row of old the row of now that it has become, or -1. No row of now is matched twice, and those without a key
// are never matched.
func Match(old, now *Table) []int {
	// Each function says what two rows must have in common in one round. The surest comes first.
	rounds := []func(t *Table, i int) matchKey{
		// The path and the box are the same.
		func(t *Table, i int) matchKey { return matchKey{RowID: t.ID(i)} },
		// The path and the key are the same. This pairs the rows of an earlier release, which has stored no boxes: a key depends on the
		// box, and so still tells the boxes of a file apart.
		func(t *Table, i int) matchKey {
			return matchKey{RowID: RowID{Place: t.Place(i)}, content: t.content(i)}
		},
		// A box was redrawn: the path is the same, if possible with the label.
		func(t *Table, i int) matchKey {
			return matchKey{RowID: RowID{Place: t.Place(i)}, label: t.comparableLabel(i)}
		},
		func(t *Table, i int) matchKey { return matchKey{RowID: RowID{Place: t.Place(i)}} },
		// A file has moved: the key is the same, if possible with the label.
		func(t *Table, i int) matchKey { return matchKey{content: t.content(i), label: t.comparableLabel(i)} },
		func(t *Table, i int) matchKey { return matchKey{content: t.content(i)} },
	}
	// Each round pairs the rows that are still unmatched and have the same matchKey, in the order of the rows.
	matches := slices.Repeat([]int{-1}, old.Len())
	isMatched := make([]bool, now.Len())
	for _, matchKeyOf := range rounds {
		unmatchedRows := map[matchKey][]int{} // the readable rows of now that are still free
		for row, key := range now.Contents {
			if key != (Key{}) && !isMatched[row] {
				k := matchKeyOf(now, row)
				unmatchedRows[k] = append(unmatchedRows[k], row)
			}
		}
		for i := 0; len(unmatchedRows) > 0 && i < old.Len(); i++ {
			if matches[i] >= 0 {
				continue
			}
			k := matchKeyOf(old, i)
			if rows := unmatchedRows[k]; len(rows) > 0 {
				matches[i] = rows[0]
				isMatched[rows[0]] = true
				unmatchedRows[k] = rows[1:]
			}
		}
	}
	return matches
}

// CheckRemoval refuses an update from old to now that looks like an accident: images leave because the folder is another one, or
// so many leave that a disk or a network share may not be mounted. file is the index, for the error.
func CheckRemoval(file string, old, now *Table) error {
	removed := Compare(old, now).Removed
	// With another Data and another Root, the user has given a different folder, so even one removal is refused.
	if removed > 0 && old.Root != now.Root && old.Data != now.Data {
		return fmt.Errorf("%s has the embeddings of %s, and %d of its %d images would be removed because they are not in %s; give a folder "+
			"that contains both, choose another file with --out, or add --force to remove them", file, old.Data, removed, old.Len(), now.Data)
	}
	return checkManyRemoved(file, old, now, removed, "add --force")
}

// CheckRebuild refuses to replace old by now if many images would be removed. remedy says how to allow that, as in "add --force".
// An image also counts as staying if it has the same path below another root. That covers a raw pack, which stores decoded images and so
// has other keys than its files.
func CheckRebuild(file string, old, now *Table, remedy string) error {
	removed := Compare(old, now).Removed
	if removed > 0 && old.Root != now.Root {
		removed = min(removed, Compare(old.withRoot(now.Root), now).Removed)
	}
	return checkManyRemoved(file, old, now, removed, remedy)
}

// checkManyRemoved refuses the removal of more than half of the old images, or of more than a tenth if that is at least 100 images.
func checkManyRemoved(file string, old, now *Table, removed int, remedy string) error {
	const many = 100
	overHalf, overTenth := 2*removed > old.Len(), 10*removed > old.Len()
	if tooMany := overHalf || (overTenth && removed >= many); !tooMany {
		return nil
	}
	cause := fmt.Sprintf("they are missing or broken; check that all disks and shares below %s are mounted", old.Root)
	if old.Root != now.Root && old.Data != now.Data {
		cause = fmt.Sprintf("they are of %s and not in %s; choose another file with --out", old.Data, now.Data)
	}
	return fmt.Errorf("%d of the %d images of %s would be removed because %s, or %s to remove them", removed, old.Len(), file, cause, remedy)
}
