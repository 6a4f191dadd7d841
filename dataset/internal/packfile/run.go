package packfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/dataset/internal/schema"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/record"
)

// sortedRun has the rows of a shard, sorted in the order of a pack. The task that writes the shard's part parses and sorts them.
// The part stores the run in two sections, so that its description can be read alone: about has runAbout as JSON, and rows has the rows.
// A row's cells are its further columns. Their names are stored once for each distinct list, a header.
type sortedRun struct {
	runAbout
	sorted []*sortedRow
}

// runAbout describes a run.
type runAbout struct {
	Reading string           // Reading is from readingOf. A run with another value is not used.
	Shard   *layouts.Summary // Shard has the number of rows, and the lists of cameras, groups and super classes that they refer to.
	Bytes   int64            // Bytes is the total size of the part's images and thumbnails, as in PartIndex.
	Headers [][]string       // Headers has the distinct lists of the names of the rows' cells; see sortedRow.header.
	// Usable summarises the rows whose images could be decoded.
	Usable Summary
}

// sortedRow is a row in an external sort. In a stored run, its line and its camera, group and super class numbers are local to its shard.
type sortedRow struct {
	Row
	header int    // header is the number of its cells' names in runAbout.Headers, from 1, or 0 without cells.
	fault  string // fault says why the image is unusable, or is empty.
	// webP says that the image's contents are WebP, whatever its name.
	webP bool
}

// newRun reads the rows of the shard root/name from the listing in its part, and sorts them. index describes that part. If given is
// nil, the schema is the one that the shard alone suggests. An unusable image is no error: its row gets a fault.
func newRun(reader layouts.Reader, given *schema.Schema, root, name string, index *PartIndex) (*sortedRun, error) {
	// The shard itself is not at hand. The reader gets a tree with an empty file in its place, whose contents come from the listing.
	// Add makes the empty file, and Show puts the listing in its place.
	reader.FS = listing.FS{Tree: archive.Remote(root)}
	if err := cmp.Or(reader.Add(name, strings.NewReader(""), 0), reader.Show(filepath.Join(root, name), index.Listing)); err != nil {
		return nil, err
	}
	items, summary, err := reader.ReadAlone(given, root, name)
	if err != nil {
		return nil, err
	}
	run := &sortedRun{runAbout: runAbout{Reading: readingOf(reader), Shard: summary, Bytes: index.Bytes}}
	var headers headerList
	all := make([]*sortedRow, len(items))
	for i, item := range items {
		row := &sortedRow{Row: Row{
			Image: ImageOf(item, 0), // The class has no number yet, only its Label.
			Label: item.Class.Name, Part: item.Part, Line: i + 1,
			Place: run.Usable.Rows, // the number of usable rows before this one
			Cells: EncodeCells(item.Cells),
		}}
		row.header = headers.number(row.Cells.names)
		// In the listing, each image is a short reference to its entry in the part. It begins with the image's first bytes (scan.go).
		reference, err := reader.ReadFile(filepath.Join(root, item.Path), archive.MaxBytes)
		if err == nil {
			// A reference names its part by a number. In a shard's own listing, that is always this part.
			row.Stored, err = FollowReference(reference, item.Box, func(int) *PartIndex { return index })
		}
		if err != nil {
			row.fault = err.Error()
		} else {
			Summarize(&run.Usable, row.Image, item.Cells) // This also increments Usable.Rows.
		}
		format := codec.Sniff(reference)
		row.webP = format != nil && format.Name == "WebP"
		all[i] = row
	}
	run.Headers = headers.names
	slices.SortFunc(all, compareRows)
	run.sorted = all
	return run, nil
}

// runVersion is raised whenever the format of a run or of its description changes. Runs of other versions are rebuilt from their listings.
const runVersion = 4

// readingOf identifies the format of a run and the options with which its labels were read.
func readingOf(r layouts.Reader) string { return fmt.Sprint(runVersion, r.Layout, r.Naming) }

// compareRows is the order of a pack: by label and path, as rows.CompareSamples has it, and then by line.
func compareRows(a, b *sortedRow) int {
	return cmp.Or(rows.CompareSamples(rows.Class{Name: a.Label}, rows.Class{Name: b.Label}, a.Path, b.Path), a.Line-b.Line)
}

// headerList numbers the distinct headers, which are lists of names, from 1. Its zero value is empty.
type headerList struct {
	names   [][]string     // the headers, by their number minus 1
	numbers rows.Numbering // the number of each header, by its quoted names
	last    int            // last result of number; most rows have the names of the row before
}

// number returns the number of a list of names, which is new if the list is. It is 0 for nil.
func (h *headerList) number(names []string) int {
	if names == nil {
		return 0
	}
	if h.last == 0 || !slices.Equal(names, h.names[h.last-1]) {
		h.last = h.numbers.Of(fmt.Sprintf("%q", names))
	}
	if h.last > len(h.names) { // Of has just given out a new number.
		h.names = append(h.names, names)
	}
	return h.last
}

// namesOf returns the list of names that has a number, or nil for 0.
func (h *headerList) namesOf(number int) []string {
	if number == 0 {
		return nil
	}
	return h.names[number-1]
}

// encodeAbout writes the section about: a light stream with one text, the JSON of runAbout.
func (run *sortedRun) encodeAbout(out io.Writer) error {
	text, err := json.Marshal(run.runAbout)
	w := record.NewLightWriter(out)
	w.Text(string(text))
	return errors.Join(err, w.Close())
}

// decodeAbout reads the description of a run. It leaves the run empty if the part has no sorted rows.
func (run *sortedRun) decodeAbout(s sections) error {
	if s.about == nil {
		return nil
	}
	r := record.NewLightReader(buffered(s.about))
	// JSON without these fields leaves them empty. Only an explicit null makes them nil, which is refused below.
	run.Shard = &layouts.Summary{Outline: &schema.Outline{}}
	text := r.Text()
	if err := cmp.Or(r.Close(), json.Unmarshal([]byte(text), &run.runAbout)); err != nil {
		return err
	}
	if run.Shard == nil || run.Shard.Outline == nil {
		return errors.New("its rows have no description")
	}
	return nil
}

// encodeRows writes the section rows: a light stream of the rows, whose number only the description has.
func (run *sortedRun) encodeRows(out io.Writer) error {
	w := record.NewLightWriter(out)
	for _, row := range run.sorted {
		encodeSorted(w, row)
	}
	return w.Close()
}

// decodeRows reads the rows of a run into run.sorted, which must have the length 0. The description must have been read before. It
// reuses the rows that lie in the spare capacity of run.sorted. Their cells get no names, but only the number of a header.
func (run *sortedRun) decodeRows(s sections) error {
	if s.rows == nil { // The part had sorted rows when its description was read.
		return errors.New("it was replaced while it was read")
	}
	r, shard := record.NewLightReader(buffered(s.rows)), run.Shard
	for len(run.sorted) < shard.Rows && r.OK() {
		// Unlike append, this keeps the pointer that the new element may still hold from an earlier run.
		run.sorted = slices.Grow(run.sorted, 1)[:len(run.sorted)+1]
		last := len(run.sorted) - 1
		row := decodeSorted(r, run.sorted[last])
		inRange := func(number, most int) bool { return number >= 0 && number <= most }
		// These numbers count from 1 in their lists, and 0 means none.
		fits := inRange(row.Camera, len(shard.Cameras)) && inRange(row.Super, len(shard.Supers)) &&
			inRange(row.Group, len(shard.Groups)) && inRange(row.header, len(run.Headers))
		if !fits {
			r.Fail(errors.New("its rows do not fit their description"))
		}
		run.sorted[last] = row
	}
	return r.Close()
}

// encodeSorted writes a row. decodeSorted must read the same fields in the same order, and a change needs a new runVersion.
func encodeSorted(w *record.Writer, row *sortedRow) {
	encodeImage(w, row.Image)
	w.Text(row.Label)
	w.Text(row.Part)
	w.Int(row.Line, row.Place)
	row.Stored.encode(w)
	w.Bytes(row.Cells.text)
	w.Int(row.header)
	w.Text(row.fault)
	w.Bool(row.webP)
}

// decodeSorted decodes into row, or into a new row if row is nil.
func decodeSorted(r *record.Reader, row *sortedRow) *sortedRow {
	if row == nil {
		row = new(sortedRow)
	}
	row.Image = DecodeImage(r)
	row.Label = r.Text()
	row.Part = r.Text()
	row.Line = r.Int()
	row.Place = r.Int()
	row.Stored = DecodeStored(r)
	row.Cells.text = r.Bytes(row.Cells.text)
	row.header = r.Int()
	row.fault = r.Text()
	row.webP = r.Bool()
	return row
}
