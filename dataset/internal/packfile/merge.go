package packfile

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/record"
)

// merger builds the index of a pack from the runs of its shards, in constant memory. The result is the same as for a set that has all
// rows in memory. It works in three steps: add feeds each run into external sorts by class and by offset, divide distributes the
// sorted rows to their roles and numbers the classes, and write encodes the files.
//
// The roles are, in order, Train, Val, Query, Gallery, Test, Unlabelled and Aside. A pack has three splits: the first two roles make
// its training split, the next three its test split, and the last two the rest. A row is usable unless its image has a fault.
//
// A spill is a list in a temporary file. One with a comparison merges the sorted batches that AddSorted gives it, and All iterates in
// order. A spill keeps its first error to itself, so the caller must check merger.err.
type merger struct {
	// Merging has what was settled for the whole dataset. It provides Assignment, Flat, AsideJoinsTest, Refusal, Sharing, spellings, roleOf,
	// SplitName and noteRows.
	*Merging
	header  Header     // the pack's header, which the merger completes
	headers headerList // the distinct lists of column names that rows have
	// usableSummary summarises the rows whose images could be decoded.
	usableSummary Summary
	copies        CopyCounter // counts identical images

	// byClass has all rows in the order of the pack, and byOffset the usable ones in the order of their images.
	byClass, byOffset *record.Spill[*sortedRow]
	labels            *record.Spill[string]   // labels of each run, if the set is halved
	lastTrainingClass string                  // last class of the first half, if the set is halved
	byRole            [roles.Count]roleRows   // filled by divide
	classes           [roles.Count]*classList // classes of each role; the roles of a split share a list, except for validation

	roots   [3]string             // folder that the paths of each split are relative to
	cameras cameraSet             // the distinct cameras of the rows
	similar *record.Spill[string] // entries by which labels that look alike are found, for a note (rows.SimilarEntries)
	// hasWebPName says that a row of Train or Test has the extension of WebP, which the pack records as a correction.
	hasWebPName bool
	// spills has all spills of the merger, to check and to close them.
	spills []interface {
		Err() error
		Close()
	}
}

// roleRows are the rows of a role.
type roleRows struct {
	spill       *record.Spill[*sortedRow] // the usable rows, without their labels and cells
	cells       *record.Spill[Row]        // lines and cells of the rows, kept apart since only ColumnsFile needs them
	allCount    int                       // number of all rows of the role
	usableCount int                       // number of rows without a fault, which are the ones in spill
	firstFault  *sortedRow                // a copy of the first row with a fault; nil if there is none
	webP        []int                     // indices, among all rows of the role, of those that are WebP by their contents, but not by name
}

// newMerger returns a merger without rows. The caller must close it.
func newMerger(plan *Merging, header Header) *merger {
	m := &merger{Merging: plan, header: header, cameras: cameraSet{}}
	m.byClass = m.spillRows(compareRows)
	m.byOffset = m.spillRows(nil) // The shards come in the order of their offsets, so no merging is needed.
	m.labels = m.spillTexts(strings.Compare)
	m.similar = m.spillTexts(strings.Compare)
	for role := range roles.Count {
		m.byRole[role].spill = m.spillRows(nil)
		m.byRole[role].cells = m.spillCells()
		m.classes[role] = &classList{names: m.spillTexts(nil)}
		// A role takes the classes of the role before it if both are in one split. Only Val has its own beside Train.
		if role > roles.Val && m.splitOf(role) == m.splitOf(role-1) {
			m.classes[role] = m.classes[role-1]
		}
	}
	return m
}

// splitOf returns which of the pack's three splits has the rows of a role.
func (m *merger) splitOf(r roles.Role) int {
	switch {
	case r <= roles.Val:
		return trainSplit
	case r <= roles.Test, m.AsideJoinsTest:
		return testSplit
	}
	return restSplit
}

// spillRows returns a new spill of rows. With a nil compare, it keeps the order in which they are added.
func (m *merger) spillRows(compare func(a, b *sortedRow) int) *record.Spill[*sortedRow] {
	s := &record.Spill[*sortedRow]{Encode: encodeSorted, Decode: decodeSorted, Compare: compare}
	m.spills = append(m.spills, s)
	return s
}

// spillCells returns a new spill that keeps only the line and the cells of each row. Column names are stored as a number in m.headers.
func (m *merger) spillCells() *record.Spill[Row] {
	s := &record.Spill[Row]{}
	s.Encode = func(w *record.Writer, row Row) {
		w.Int(row.Line, m.headers.number(row.Cells.names))
		w.Bytes(row.Cells.text)
	}
	// used is an earlier row whose memory may be reused. UpTo reads a number and checks its range.
	s.Decode = func(r *record.Reader, used Row) Row {
		return Row{Line: r.Int(), Cells: EncodedCells{names: m.headers.namesOf(r.UpTo(len(m.headers.names))), text: r.Bytes(used.Cells.text)}}
	}
	m.spills = append(m.spills, s)
	return s
}

// spillTexts is spillRows for strings.
func (m *merger) spillTexts(compare func(a, b string) int) *record.Spill[string] {
	s := newTextSpill(compare)
	m.spills = append(m.spills, s)
	return s
}

// err returns the first error of any spill.
func (m *merger) err() (err error) {
	for _, s := range m.spills {
		err = cmp.Or(err, s.Err())
	}
	return err
}

// close closes all spills, including that of the counter of copies.
func (m *merger) close() {
	m.copies.images.Close()
	for _, s := range m.spills {
		s.Close()
	}
}

// add adds the run of the next shard. start is the offset of its first image in the pack.
func (m *merger) add(run *sortedRun, start int64) {
	// The run numbers its lists of column names by itself. packNumbers converts these numbers to those of the whole pack.
	// In both, 0 means that a row has no cells.
	packNumbers := []int{0}
	for _, names := range run.Headers {
		packNumbers = append(packNumbers, m.headers.number(names))
	}
	var labels []string
	for _, row := range run.sorted {
		row.header = packNumbers[row.header]
		// Place counts the usable rows, and Offset the bytes. Both were local to the shard.
		row.Place += m.usableSummary.Rows
		row.Stored.Offset += start
		role, class := m.roleOf(row) // This is the role before any halving.
		// FolderAbove widens a root until it holds the row. The rest has a root of its own if a run can use the dataset (no Refusal).
		// Otherwise all rows share that of the training split.
		if m.splitOf(role) == restSplit && m.Refusal == nil {
			m.roots[restSplit] = rows.FolderAbove(m.roots[restSplit], row.Path)
			continue
		}
		m.roots[trainSplit] = rows.FolderAbove(m.roots[trainSplit], row.Path)
		inTrainOrTest := m.Flat || m.splitOf(role) != restSplit // Without splits (Flat), all rows end in the test split.
		m.hasWebPName = m.hasWebPName || inTrainOrTest && codec.IsWebP(row.Path)
		m.addCamera(m.cameras, role, row.Camera)
		labels = append(labels, class)
	}
	// The run's summary joins that of the pack: the number of rows, whether any has a box, and the longest cell of each column.
	m.usableSummary.Rows += run.Usable.Rows
	m.usableSummary.Boxes = m.usableSummary.Boxes || run.Usable.Boxes
	for name, value := range run.Usable.Longest {
		keepLongest(&m.usableSummary, name, value)
	}
	m.similar.AddSorted(slices.Values(rows.SimilarEntries(labels)))
	if m.Assignment.Halved {
		slices.Sort(labels)
		m.labels.AddSorted(slices.Values(slices.Compact(labels)))
	}
	m.byClass.AddSorted(slices.Values(run.sorted))
	// byClass has stored the rows, so run.sorted can now be filtered and sorted anew in place.
	usable := slices.DeleteFunc(run.sorted, func(row *sortedRow) bool { return row.fault != "" })
	slices.SortFunc(usable, func(a, b *sortedRow) int { return cmp.Or(cmp.Compare(a.Stored.Offset, b.Stored.Offset), a.Line-b.Line) })
	m.byOffset.AddSorted(slices.Values(usable))
}

// findLastTrainingClass sets lastTrainingClass, the last class of the training half. For a set that is not halved, labels is empty,
// and nothing happens.
func (m *merger) findLastTrainingClass(ctx context.Context) {
	// The labels come sorted, with repeats from several runs. The list keeps each once, and counts them.
	distinct := classList{names: m.spillTexts(nil)}
	for label := range m.labels.All(ctx) {
		distinct.number(label)
	}
	classesLeft := roles.FirstHalf(distinct.count)
	for label := range distinct.names.All(ctx) {
		m.lastTrainingClass = label
		classesLeft--
		if classesLeft == 0 {
			return
		}
	}
}

// finalizeRow returns the role of a row, and gives it its final label and part, and its path within its split.
func (m *merger) finalizeRow(row *sortedRow) (r roles.Role) {
	r, row.Label = m.roleOf(row)
	// Flat says that the rows have no splits, which puts them all into the test split.
	inSecondHalf := r == roles.Train && m.Assignment.Halved && row.Label > m.lastTrainingClass
	if m.Flat || inSecondHalf {
		r = roles.Test
	}
	row.Part = m.SplitName(r, row.Part) // It is what the index calls the split, or "".
	// A single camera would leave no query a match, so it is dropped.
	if r < roles.Unlabelled && len(m.cameras) == 1 {
		row.Camera = 0
	}
	row.Path = disk.Text(rows.PathFrom(m.roots[m.splitOf(r)], row.Path))
	return r
}

// divide merges the runs into a list for each role.
func (m *merger) divide(ctx context.Context) {
	m.findLastTrainingClass(ctx)
	m.setFolders()
	countSorted := progress.Begin(ctx, "rows sorted", m.CountRows())
	for row := range m.byClass.All(ctx) {
		countSorted(1)
		// Sharing counts the classes that shards of different datasets have in common, for a note.
		m.Sharing.Add(m.shardOf(row.Line), row.Part, row.Label)
		m.addToRole(row)
	}
	m.byClass.Close() // Its temporary file is no longer needed.
	// Roles that share a list of classes follow each other, so Compact visits each list once. sort gives the classes their final
	// numbers, and needs an empty spill for the names.
	for _, list := range slices.Compact(slices.Clone(m.classes[:])) {
		list.sort(ctx, m.spillTexts(nil))
	}
	// The notes for the user concern shared classes, spellings, a single camera and similar labels.
	m.noteRows(m.cameras, m.similar.All(ctx))
}

// setFolders completes the roots of the splits, and records them in the header, relative to the folder that holds them all.
func (m *merger) setFolders() {
	m.roots[testSplit] = m.roots[trainSplit]
	m.roots[restSplit] = cmp.Or(m.roots[restSplit], m.roots[trainSplit])
	// top is the deepest folder that holds both roots. FolderAbove takes a file, hence the imaginary one.
	top := rows.FolderAbove(m.roots[trainSplit], path.Join(m.roots[restSplit], "file"))
	for k, root := range m.roots {
		m.header.Folders[k] = disk.Text(cmp.Or(rows.PathFrom(top, root), "."))
	}
}

// addToRole counts the next row in the order of the classes. If the row is usable, it gets its class number and joins the list of its role.
func (m *merger) addToRole(row *sortedRow) {
	r := m.finalizeRow(row)
	list := &m.byRole[r]
	if row.webP && !m.hasWebPName { // With a WebP name, the pack records the correction anyway.
		list.webP = append(list.webP, list.allCount)
	}
	list.allCount++
	if row.fault != "" {
		list.firstFault = cmp.Or(list.firstFault, new(*row))
		return
	}
	// The rows of a class with several spellings do not arrive together. Either number is provisional until classList.sort.
	if len(m.spellings[row.Label]) > 1 {
		row.Class = m.classes[r].numberUnsorted(row.Label)
	} else {
		row.Class = m.classes[r].number(row.Label)
	}
	// A camera restricts which rows may be compared with each other.
	m.usableSummary.Restricted = m.usableSummary.Restricted || row.Camera > 0
	m.copies.Add(row.Stored, row.Box, row.Label)
	list.usableCount++
	list.cells.Add(m.withCellNames(row)) // unpack gives the cells their column names.
	row.Cells.text = row.Cells.text[:0]  // The cells are in list.cells now.
	row.Label = ""                       // The class number stands for the label.
	list.spill.Add(row)
}
