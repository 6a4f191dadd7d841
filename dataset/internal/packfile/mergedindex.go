package packfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/record"
)

// This file has the merger's steps from the sorted runs of a pack's parts to the files of its index. The merger divides the rows among
// the roles, which make the pack's three splits in this order:
//
//	trainSplit   Train, Val
//	testSplit    Query, Gallery, Test
//	restSplit    Unlabelled, Aside
//
// A row is unusable if its image cannot be decoded. The list of a role counts all its rows (allCount) and the usable ones (usableCount).
//
// A merger embeds its Merging, which embeds the layouts.Plan of the dataset. That provides Root, the notes, and these fields:
//
//	Refusal          why training cannot use the dataset; it can still be embedded
//	Undrawable       why no test split may be drawn from it
//	Flat             the rows have no splits at all
//	AsideJoinsTest   the rows of the role Aside name no split, and end the test split

// merge divides the rows of all parts, reports on them, and writes the index. Its arguments are those of Merging.Merge.
func (m *merger) merge(ctx context.Context, tell func(...string), unusable func(first string, why error, images int) error) error {
	if err := m.addParts(ctx); err != nil {
		return err
	}
	m.divide(ctx)                          // This fills byRole, and numbers the classes.
	m.header.Warnings = m.Warnings(m.Root) // The pack repeats these notes when it is opened.
	// The notes on the dataset come before any error about its images.
	notes := slices.Concat(m.Remarks(), m.AsideNotes)
	notes.Tally(len(m.Unread), layouts.UnreadImage, layouts.UnreadImages, " ("+phrase.FirstOf(m.Unread)+")")
	tell(notes.Texts()...)
	tell(NoteUndrawable(m.Undrawable))
	if err := cmp.Or(m.err(), m.reportUnusable(tell, unusable)); err != nil {
		return err
	}
	copiesNote, err := m.copies.Note(ctx) // The note counts identical images, and is empty without any.
	if err != nil {
		return err
	}
	tell(copiesNote)
	m.header.Copies = copiesNote
	return m.write(ctx, m.finished.Put(ctx)) // Put writes each file beside the parts, whole or not at all.
}

// addParts adds the sorted rows of each part.
func (m *merger) addParts(ctx context.Context) error {
	starts := []int64{0} // the offset of each part's images in the whole pack
	for k, bytes := range m.header.Parts {
		starts = append(starts, starts[k]+bytes)
	}
	return m.eachRun(ctx, "parts indexed", func(k int, run *sortedRun) { m.add(run, starts[m.runs[k].part]) })
}

// reportUnusable reports the images that are left out. It fails if training needs them and unusable returns an error.
func (m *merger) reportUnusable(tell func(...string), unusable func(first string, why error, images int) error) error {
	var first *sortedRow // the first unusable row, in the order of the roles
	// needed counts the unusable images that would be trained on or scored. There are none if training refuses the dataset anyway.
	needed := 0
	for r, list := range m.byRole {
		first = cmp.Or(first, list.firstFault)
		if roles.Role(r) < roles.Unlabelled && m.Refusal == nil {
			needed += list.allCount - list.usableCount
		}
	}
	if first == nil {
		return nil
	}
	// An error names the file only if its path starts from the root of the training split, which the test split shares.
	file := filepath.Join(m.Root, m.roots[trainSplit], first.Path)
	if err := unusable(file, errors.New(first.fault), needed); err != nil && needed > 0 {
		return err
	}
	if m.usableSummary.Rows == 0 {
		return fmt.Errorf("none of its images can be read, such as %s", file)
	}
	omitted := NoteUnusable(m.CountRows()-m.usableSummary.Rows, first.Path)
	m.header.Warnings = append(m.header.Warnings, omitted)
	tell(omitted)
	return nil
}

// NoteUndrawable returns the warning that training will draw no test split from a pack. It returns "" if why is nil.
func NoteUndrawable(why error) string {
	if why == nil {
		return ""
	}
	return "no test split can be drawn from the pack, so only --protocol all trains on it: " + UndrawableText(why)
}

// NoteUnusable says that a pack lacks some images.
func NoteUnusable(images int, example string) string {
	return fmt.Sprintf("%s left out, such as %s", phrase.Count(images, "missing or corrupt image is", "missing or corrupt images are"), disk.Text(example))
}

// holdsWebP reports whether the pack has WebP images, by the same rule as dataset.Set: the names of all files, and the contents of a
// sample of each split. Early releases decoded WebP differently, so the pack records it as a correction, as its files would.
func (m *merger) holdsWebP() bool {
	// sizes has the number of rows of each split, and rowsBefore the number of those that belong to earlier roles.
	var sizes, rowsBefore [3]int
	for r, list := range m.byRole {
		sizes[m.splitOf(roles.Role(r))] += list.allCount
	}
	for r, list := range m.byRole {
		splitIndex := m.splitOf(roles.Role(r))
		isSampled := func(i int) bool { return (rowsBefore[splitIndex]+i)%SampleStride(sizes[splitIndex], MaxSampled) == 0 }
		// list.webP has the indices, within the role, of the rows that are WebP by their contents but not by their names.
		if splitIndex != restSplit && slices.ContainsFunc(list.webP, isSampled) {
			return true
		}
		rowsBefore[splitIndex] += list.allCount
	}
	return m.hasWebPName
}

// rowsOfRoles returns the usable rows and the classes of the roles from first to last, inclusive. They are read from the spills
// whenever the result is iterated, so it is valid only until the merger is closed.
func (m *merger) rowsOfRoles(ctx context.Context, first, last roles.Role) (s SplitRows) {
	var names []*record.Spill[string]
	// Adjacent roles may share one list of classes, which must count only once.
	for _, list := range slices.Compact(slices.Clone(m.classes[first : last+1])) {
		names = append(names, list.names)
		s.ClassCount += list.count
	}
	for _, list := range m.byRole[first : last+1] {
		s.RowCount += list.usableCount
	}
	s.Classes = inTurn(ctx, names)
	s.Rows = func(yield func(Row) bool) {
		for r := first; r <= last; r++ {
			for sorted := range m.byRole[r].spill.All(ctx) {
				row := sorted.Row
				// The numbers that the rows got while they were divided are provisional. The validation classes follow the training classes.
				row.Class = m.classes[r].final(row.Class)
				if r == roles.Val {
					row.Class += m.classes[roles.Train].count
				}
				if !yield(row) {
					return
				}
			}
		}
	}
	return s
}

// inTurn yields the values of some lists, one list after the other.
func inTurn[T any](ctx context.Context, lists []*record.Spill[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, list := range lists {
			for value := range list.All(ctx) {
				if !yield(value) {
					return
				}
			}
		}
	}
}

// withCellNames returns a sorted row as a Row. A sorted row has only the number of its list of column names, which is looked up here.
func (m *merger) withCellNames(sorted *sortedRow) Row {
	row := sorted.Row
	row.Cells.names = m.headers.namesOf(sorted.header)
	return row
}

// splits returns the rows of Train, Test and Rest.
func (m *merger) splits(ctx context.Context) [3]SplitRows {
	lastTested := roles.Test
	if m.AsideJoinsTest {
		lastTested = roles.Aside
	}
	splits := [3]SplitRows{
		m.rowsOfRoles(ctx, roles.Train, roles.Val),
		m.rowsOfRoles(ctx, roles.Query, lastTested),
		m.rowsOfRoles(ctx, lastTested+1, roles.Aside), // With AsideJoinsTest, no role is left for the rest.
	}
	if m.AsideJoinsTest {
		splits[testSplit].Partless = m.byRole[roles.Aside].usableCount
	}
	// The validation classes are the last classes of their split. The queries, and the unlabelled rows that may be trained on, are
	// the first rows of theirs.
	splits[trainSplit].Validation = m.classes[roles.Val].count
	splits[testSplit].Queries = m.byRole[roles.Query].usableCount
	splits[restSplit].Trainable = m.byRole[roles.Unlabelled].usableCount
	return splits
}

// completeHeader adds to the header what follows from the splits.
func (m *merger) completeHeader(splits [3]SplitRows) {
	header := &m.header
	header.Halved = m.Assignment.Halved && !m.Flat
	lacksGallery := splits[testSplit].RowCount == splits[testSplit].Queries // This includes an empty test split.
	header.Untrainable = m.Refusal != nil || splits[trainSplit].RowCount == 0 || lacksGallery
	header.Digest = DigestOf("", splits[trainSplit], splits[testSplit]) // "" says that the splits were not drawn from another set.
	// Corrections names what is read differently from the first release: here, that several spellings of a label are one class.
	if len(m.canonicalOf) > 0 {
		header.Corrections = []string{layouts.Alike}
	}
	if m.holdsWebP() {
		header.Corrections = append(header.Corrections, "WebP")
	}
}

// write writes the files of the index: the other columns, the rows, and last the header, which makes the pack complete.
func (m *merger) write(ctx context.Context, put PutFile) error {
	splits := m.splits(ctx)
	m.completeHeader(splits)
	header := &m.header
	// A spill that fails just ends its rows early, so its error must fail the file too.
	putChecked := func(name string, write func(io.Writer) error) error {
		return put(name, func(out io.Writer) error { return cmp.Or(write(out), m.err()) })
	}
	var cells []*record.Spill[Row]
	for _, list := range m.byRole {
		cells = append(cells, list.cells)
	}
	if err := header.WriteColumns(putChecked, inTurn(ctx, cells)); err != nil {
		return err
	}
	// byOffset yields the usable rows in the order of their images, with the paths that an index of embeddings gives them. prefixes
	// has the folder that precedes each split's paths there.
	prefixes := header.Prefixes()
	byOffset := func(yield func(Row) bool) {
		for row := range m.byOffset.All(ctx) {
			role := m.finalizeRow(row) // This also gives the row its final label and part, and its path within its split.
			prefix := prefixes[m.splitOf(role)]
			if prefix != "." {
				row.Path = path.Join(prefix, row.Path)
			}
			if !yield(m.withCellNames(row)) {
				return
			}
		}
	}
	if err := header.WriteRecords(putChecked, splits, m.usableSummary, byOffset); err != nil {
		return err
	}
	return header.WriteAbout(putChecked)
}

// SampleStride returns the step that picks at most n evenly spaced images out of a number of images.
func SampleStride(images, n int) int { return images/n + 1 }

// MaxSampled is the number of images of a split whose headers stand for all.
const MaxSampled = 512
