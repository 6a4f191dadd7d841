package packfile

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"iter"
	"maps"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/record"
)

// This file writes PiecesFile. It repeats the rows of a pack in the order in which their images are stored, so that a task can read
// some without holding all. A piece is RowsPerPart consecutive rows, or fewer if it is the last. The summary and each piece are a
// stream of package record, and the streams follow each other with nothing between them:
//
//	the Summary
//	for each piece: the number of its rows; Place, Path, Label, Part, Box and Stored of each Row; their cells, as in ColumnsFile
//
// Header.Pieces has the offset at which each stream ends. For example, a pack of 100 rows has three offsets: the ends of the
// summary, of the rows 0 to 63, and of the rows 64 to 99.

// Summary is what holds for all rows of a pack.
type Summary struct {
	Rows       int
	Ordered    bool              // Ordered says that the rows have an order of their own, from a table or from shards.
	Boxes      bool              // Boxes says that some rows have a bounding box.
	Restricted bool              // Restricted says that some rows have a camera or an episode, which limit their matches.
	Longest    map[string]string // Longest has the longest value of each column.
}

// RowsPerPart returns the number of rows in a part or a piece, given those of the pack. It aims at enough parts for many tasks to
// have work, but no part is tiny or slow.
func RowsPerPart(rows int) int {
	const wantedParts, fewestRows = 64, 64
	evenShare := (rows + wantedParts - 1) / wantedParts
	return min(max(evenShare, fewestRows), MostRowsPerPart)
}

// MostRowsPerPart is the upper limit of RowsPerPart.
const MostRowsPerPart = 8192

// CountingWriter counts the bytes that were written.
type CountingWriter struct{ Bytes int64 }

func (c *CountingWriter) Write(p []byte) (int, error) {
	c.Bytes += int64(len(p))
	return len(p), nil
}

// encodePieces writes PiecesFile, and records its offsets and its SHA-256 in the header of the pack's index. byOffset must yield
// summary.Rows rows, in the order in which their images are stored.
func (x *Header) encodePieces(file io.Writer, summary Summary, byOffset iter.Seq[Row]) error {
	sum, written := sha256.New(), &CountingWriter{}
	out := io.MultiWriter(file, sum, written)
	if err := encodeSummary(out, summary); err != nil {
		return err
	}
	x.Pieces = []int64{written.Bytes}
	piece := make([]Row, 0, RowsPerPart(summary.Rows))
	rowsLeft := summary.Rows
	for row := range byOffset {
		// The row goes into the next slot of the piece, and reuses the memory of that slot's cells.
		piece = piece[:len(piece)+1]
		slot := &piece[len(piece)-1]
		row.Cells.text = append(slot.Cells.text[:0], row.Cells.text...) // The next row may overwrite the original.
		*slot = row
		rowsLeft--
		isComplete := len(piece) == cap(piece) || rowsLeft <= 0
		if !isComplete {
			continue
		}
		if err := encodePiece(out, piece); err != nil {
			return err
		}
		x.Pieces = append(x.Pieces, written.Bytes)
		piece = piece[:0]
	}
	x.PiecesSum = hex.EncodeToString(sum.Sum(nil))
	return nil
}

func encodePiece(out io.Writer, rows []Row) error {
	w := record.NewWriter(out)
	w.Int(len(rows))
	for _, row := range rows {
		w.Int(row.Place)
		w.Text(row.Path)
		w.Text(row.Label)
		w.Text(row.Part)
		w.Int(row.Box.Min.X, row.Box.Min.Y, row.Box.Max.X, row.Box.Max.Y)
		row.Stored.encode(w)
	}
	writeCells(w, slices.Values(rows))
	return w.Close()
}

func encodeSummary(out io.Writer, s Summary) error {
	w := record.NewWriter(out)
	w.Int(s.Rows)
	w.Bool(s.Ordered)
	w.Bool(s.Boxes)
	w.Bool(s.Restricted)
	names := slices.Sorted(maps.Keys(s.Longest))
	w.Texts(names)
	for _, name := range names {
		w.Text(s.Longest[name])
	}
	return w.Close()
}

// Summarize adds a row to a summary. cells may be nil.
func Summarize(s *Summary, im Image, cells *rows.Cells) {
	s.Rows++
	s.Boxes = s.Boxes || !im.Box.Empty()
	s.Restricted = s.Restricted || im.Camera > 0 || im.Episode > 0
	if cells == nil {
		return
	}
	for _, line := range cells.Lines() {
		for k, name := range cells.Names {
			keepLongest(s, name, line[k])
		}
	}
}

// keepLongest records a value as the longest of its column, if it is. Of equally long values, the greatest is kept.
func keepLongest(s *Summary, column, value string) {
	if s.Longest == nil {
		s.Longest = map[string]string{}
	}
	longest := s.Longest[column]
	if len(value) > len(longest) || len(value) == len(longest) && value >= longest {
		s.Longest[column] = value
	}
}
