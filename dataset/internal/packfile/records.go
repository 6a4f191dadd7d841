package packfile

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"image"
	"io"
	"iter"
	"path"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/record"
)

// RecordsFile and ColumnsFile are streams of package record. Both go through the rows of a dataset.Set's splits in
// turn: Train, Test, and Rest, which has the images without a label or a split. A row's cells are its values in the other columns of
// its table, and a header is the list of those columns' names. An image that a table lists several times has several lines of cells.
//
//	RecordsFile  for each split: the number of classes, and their names
//	             the five numbers RowCount, Validation, Queries, Partless and Trainable of SplitRows
//	             for each image: path, class, super class, camera, group, episode, box, in Rest its part, and where it is stored
//	ColumnsFile  for each row: its line, and its header's number from 1, or 0 if it has no cells
//	             the names of a header where its number first occurs; the number of lines, and their cells
//
// A stream does not describe itself, so each decoder must read exactly what its encoder writes. Packs that exist have these formats.

// Image has the fields of dataset.Image. Class is the index among the classes of the image's split. Super (the super class), Camera,
// Group and Episode are 0 if the image has none. An empty Box stands for the whole file.
type Image struct {
	Path                                 string
	Class, Super, Camera, Group, Episode int
	Box                                  image.Rectangle
}

// ImageOf returns the Image of a row, given the number of its class.
func ImageOf(it rows.Row, class int) Image {
	return Image{Path: it.Path, Class: class, Super: it.Super, Camera: it.Camera, Group: it.Group, Episode: it.Episode, Box: it.Box}
}

// Annotated reports whether an image has a camera, an episode or a box.
func (im Image) Annotated() bool { return im.Camera > 0 || im.Episode > 0 || !im.Box.Empty() }

// DigestOf computes dataset.Set.Digest, a hash of a set's listing: the first 8 bytes of a SHA-256, in hexadecimal.
// If the splits were drawn from the pooled images of another set, pool is that set's digest, and otherwise it is "". After a line with
// pool, if there is one, the hashed text has lines like these for each split:
//
//	2 1 0               the numbers of rows, classes and queries
//	0 shoes/a.jpg       the class and the path of an image
//	0 shoes/b.jpg
//	3 0 (5,5)-(60,40)   the camera, the episode and the box of the image before, if it is Annotated
func DigestOf(pool string, splits ...SplitRows) string {
	sum := sha256.New()
	hashed := bufio.NewWriter(sum)
	if pool != "" {
		fmt.Fprintln(hashed, pool)
	}
	for _, split := range splits {
		fmt.Fprintln(hashed, split.RowCount, split.ClassCount, split.Queries)
		for im := range split.Rows {
			if pool != "" { // The paths of a pool have other prefixes in a pack than in files.
				im.Path = path.Base(im.Path)
			}
			line := strconv.AppendInt(hashed.AvailableBuffer(), int64(im.Class), 10)
			line = append(line, ' ')
			line = append(line, im.Path...)
			line = append(line, '\n')
			_, _ = hashed.Write(line)
			if im.Annotated() {
				fmt.Fprintln(hashed, im.Camera, im.Episode, im.Box)
			}
		}
	}
	_ = hashed.Flush() // Writing to a hash cannot fail.
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// The indices of the splits in an array of all three.
const (
	trainSplit = iota
	testSplit
	restSplit
)

// Row is a row as the index files of a pack take it: from a set in memory, or from an external sort.
type Row struct {
	Image
	Label, Part string // Label is the name of the class, and Part that of the split which the dataset gives the row.
	Line        int    // Line is the row's line in its table or shards, from 1, or 0 if it is not known.
	Place       int    // Place is the row's index when the rows of the pack are sorted by line.
	Cells       EncodedCells
	Stored      Stored // Stored says where the pack has the image.
}

// SplitRows is a split as RecordsFile and Set.Digest take it. Classes and Rows must yield exactly ClassCount and RowCount elements.
type SplitRows struct {
	Classes iter.Seq[string]
	Rows    iter.Seq[Row]

	ClassCount, RowCount int

	Validation int // number of validation classes, which are the last classes
	Queries    int // number of queries, which are the first rows
	Partless   int // number of rows without a part in a table whose other rows have one; they are the last rows
	Trainable  int // in Rest, the number of unlabelled rows that a run may train on; they are the first rows
}

// EncodeRecords writes RecordsFile. splits are Train, Test and Rest.
func EncodeRecords(out io.Writer, splits [3]SplitRows) error {
	w := record.NewWriter(out)
	for k, s := range splits {
		w.Int(s.ClassCount)
		for name := range s.Classes {
			w.Text(name)
		}
		w.Int(s.RowCount, s.Validation, s.Queries, s.Partless, s.Trainable)
		for row := range s.Rows {
			encodeImage(w, row.Image)
			if k == restSplit {
				w.Text(row.Part)
			}
			row.Stored.encode(w)
		}
	}
	return w.Close()
}

// encodeImage writes the path, the numbers and the box of an image.
func encodeImage(w *record.Writer, im Image) {
	w.Text(im.Path)
	w.Int(im.Class, im.Super, im.Camera, im.Group, im.Episode, im.Box.Min.X, im.Box.Min.Y, im.Box.Max.X, im.Box.Max.Y)
}

// DecodeImage reads what encodeImage has written.
func DecodeImage(r *record.Reader) Image {
	return Image{Path: r.Text(), Class: r.Int(), Super: r.Int(), Camera: r.Int(), Group: r.Int(), Episode: r.Int(), Box: DecodeBox(r)}
}

// DecodeBox reads a box as encodeImage writes it.
func DecodeBox(r *record.Reader) image.Rectangle {
	return image.Rectangle{Min: image.Pt(r.Int(), r.Int()), Max: image.Pt(r.Int(), r.Int())}
}

// encode writes where an image is stored, with its size and checksums.
func (s Stored) encode(w *record.Writer) {
	w.Int64(s.Offset)
	w.Int(int(s.Width), int(s.Height), int(s.Length))
	w.Int64(int64(s.CRC))
	w.Fixed(s.SHA256[:])
}

// DecodeStored reads what Stored.encode has written.
func DecodeStored(r *record.Reader) Stored {
	// Larger sizes can only come from a damaged stream, and are an error of r.
	const maxSide = 1 << 24
	s := Stored{
		Offset: r.Int64(),
		Width:  int32(r.UpTo(maxSide)),
		Height: int32(r.UpTo(maxSide)),
		Length: int32(r.UpTo(archive.MaxBytes)),
		CRC:    uint32(r.Int64()),
	}
	r.Fixed(s.SHA256[:])
	return s
}

// EncodeColumns writes ColumnsFile.
func EncodeColumns(out io.Writer, rows iter.Seq[Row]) error {
	w := record.NewWriter(out)
	writeCells(w, rows)
	return w.Close()
}

// writeCells writes the line and the cells of each row, in the format of ColumnsFile.
func writeCells(w *record.Writer, all iter.Seq[Row]) {
	numbering := rows.Numbering{} // numbers the distinct headers from 1
	// Neighbouring rows mostly share a header, so the latest header and its number are kept.
	var header []string
	number := 0
	for row := range all {
		w.Int(row.Line)
		cells := row.Cells
		if cells.names == nil {
			w.Int(0)
			continue
		}
		earlierHeaders := len(numbering)
		if !slices.Equal(header, cells.names) {
			header = cells.names
			number = numbering.Of(fmt.Sprintf("%q", header))
		}
		w.Int(number)
		if number > earlierHeaders { // The header occurs for the first time.
			w.Texts(header)
		}
		w.Encoded(cells.text) // EncodeCells has made the number of lines and their cells.
	}
}

// DecodeCells reads what EncodeCells has encoded, given the names of the columns. The first line becomes Values, and further
// ones More. An error is recorded in r.
func DecodeCells(r *record.Reader, names []string) *rows.Cells {
	var lines [][]string
	for left := r.UpTo(MaxImages); left > 0 && len(names) > 0 && r.OK(); left-- {
		line := make([]string, len(names))
		for k := range line {
			line[k] = r.Text()
		}
		lines = append(lines, line)
	}
	if len(lines) == 0 {
		r.Fail(errors.New("a row has no cells"))
		return nil
	}
	return &rows.Cells{Names: names, Values: lines[0], More: lines[1:]}
}

// EncodedCells are the cells of a row as a stream has them, so that a merge only copies them.
type EncodedCells struct {
	names []string // the header; nil if the row has no cells
	text  []byte   // the number of lines, and then the values of each line
}

// EncodeCells encodes cells, which may be nil.
func EncodeCells(c *rows.Cells) EncodedCells {
	if c == nil {
		return EncodedCells{}
	}
	text := binary.AppendVarint(make([]byte, 0, 512), int64(1+len(c.More)))
	for _, line := range c.Lines() {
		for _, value := range line {
			text = record.AppendText(text, value)
		}
	}
	return EncodedCells{c.Names, slices.Clone(text)} // The clone drops the spare capacity.
}
