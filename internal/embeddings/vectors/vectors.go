// Package vectors reads and writes indexes. An index is a file with the embeddings of images, their paths and classes, and the
// identity of the network that made them.
//
// Only vectors of one network, of images prepared in one way, can be compared. Every file therefore has a Maker,
// and whoever brings two sets of vectors together asks Maker.Check first.
//
// A file with the extension .npy holds two arrays of NumPy, one behind the other: the vectors, N x d float32, which
// numpy.load reads or maps, and the bytes of a JSON object with the fields of Table. A file with the extension
// .parquet holds a row for each image and the same object, without its columns, under the key "metrix".
//
// An index in parts is a folder with the extension .parquet, of such Parquet files (package parts). Reading puts their rows back in order.
//
// A row is identified by its path and its box (RowID), and its image by a hash of its contents (Key). So the vectors of an index can
// be reused when images were added, renamed or changed. So can those of a Partial, which lies beside the index while it is built.
package vectors

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// Maker identifies what turns an image into a vector: two hashes, SHA-256 in hexadecimal.
type Maker struct {
	Network       string `json:"network"`       // hash of the architecture and the weights
	Preprocessing string `json:"preprocessing"` // hash of everything that decides the pixels that the network sees
}

// Check returns an error if the vectors of m cannot be compared with those of other, which is the maker of the named file.
func (m Maker) Check(file string, other Maker) error {
	switch {
	case m.Network != other.Network:
		return fmt.Errorf("%s holds embeddings of another model (%.12s) than this one (%.12s), and the two cannot be compared; use the "+
			"checkpoint that made the file, or embed the images again", file, other.Network, m.Network)
	case m.Preprocessing != other.Preprocessing:
		return fmt.Errorf("the images of %s were prepared in another way (%.12s) than the recipe of this model says (%.12s), so its "+
			"embeddings cannot be compared; embed the images again", file, other.Preprocessing, m.Preprocessing)
	}
	return nil
}

// Format is the version of the files that this package writes, and the newest that it reads. Files of format 0 do not
// have Contents.
const Format = 1

// Table describes the vectors of an index: a header says where they come from, and each column has an entry for each image.
type Table struct {
	Format int `json:"format"` // the version of the file; see the constant Format
	Maker
	Checkpoint string `json:"checkpoint"` // folder of the checkpoint when the vectors were made
	Data       string `json:"data"`       // path or address that the images were opened from
	Root       string `json:"root"`       // folder that paths start from
	// Restricted says that the dataset compares a query with only some of the gallery, for a reason that the index may not record:
	// its cameras, its few-shot episodes, or the groups that a pattern of file names gave the images of a pack.
	Restricted bool `json:"restricted,omitempty"`
	// Reading says how the labels were found: by a layout, a pattern of file names, or a column. The files of earlier releases lack it.
	Reading *Reading `json:"reading,omitempty"`
	// Packed is for a pack, which is a dataset stored in large files. It has the layout and the pattern of the pack's original files.
	// It is nil for other data, and in the files of earlier releases.
	Packed *Reading `json:"packed,omitempty"`
	// CheckpointAddress is the address of the checkpoint if it is in a bucket. Checkpoint is then a local copy.
	CheckpointAddress string `json:"checkpoint_address,omitempty"`
	// Fit is how images were brought to the input size, by cropping or squeezing, if --fit has overridden a pretrained model's own way.
	Fit string `json:"fit,omitempty"`
	// Precision is the precision that the model was asked to compute in. The files of earlier releases lack it, and were computed in
	// the model's own precision.
	Precision string `json:"precision,omitempty"`
	// BlackGrounds says that transparent images which would be blank over white were laid over black. Up to release 0.7.0, they were blank.
	BlackGrounds bool `json:"black_grounds,omitempty"`
	// Plan is a hash of the model and the images of an index that several processes (tasks) have written. A task that starts after
	// the others have finished knows by it that its work is done.
	Plan string `json:"plan,omitempty"`
	// Update is like Plan, but its hash also covers the contents of the images. It is set if an update of an existing index has
	// written this one.
	Update string `json:"update,omitempty"`
	// Order is for the file of a part. It names the entry of Columns that has each row's position in the whole index. Reading removes
	// that column, and empties Order.
	Order string `json:"order,omitempty"`

	Paths    []string `json:"paths,omitempty"`    // paths relative to Root; bytes that are not UTF-8 are percent-encoded (disk.Text)
	Labels   []string `json:"labels,omitempty"`   // "" where the class is not known
	Splits   []string `json:"splits,omitempty"`   // train, test, query or gallery
	Contents []Key    `json:"contents,omitempty"` // content hashes, from format 1 on, unless another program has dropped them
	Boxes    []Box    `json:"boxes,omitempty"`    // nil if every row is a whole file, and in the files of earlier releases
	// Columns has the other columns of the dataset's table, as text.
	Columns map[string][]string `json:"columns,omitempty"`
}

// Set is a table with its vectors.
type Set struct {
	Table
	Dim int       // the number of dimensions of a vector
	X   []float32 // Len() x Dim, row by row; each row has unit length
}

// Len is the number of images.
func (t *Table) Len() int { return len(t.Paths) }

// File is the path of image i on this machine. Unlike Place, it undoes the percent-encoding of a name, if that finds the file.
func (t *Table) File(i int) string {
	return disk.Find(t.Place(i))
}

// fillMissingColumns gives empty labels and splits to a table that another program has saved without them.
func (t *Table) fillMissingColumns() {
	if t.Labels == nil {
		t.Labels = make([]string, t.Len())
	}
	if t.Splits == nil {
		t.Splits = make([]string, t.Len())
	}
}

// format writes and reads one kind of file, NumPy or Parquet. It has nothing to do with the version number Format.
type format struct {
	// create begins the file of a table whose vectors have dim dimensions.
	create func(f *os.File, t *Table, dim int) (sink, error)
	// read reads a file of size bytes, and counts its vectors in rows. If visit is not nil, it gets the vectors, and Set.X stays empty.
	read func(f io.ReaderAt, size int64, visit visitor) (s *Set, rows int, err error)
}

// visitor is given the vectors of a file in order, some at a time, with their content hashes if the file has any. The slices are
// valid only during the call.
type visitor func(keys []Key, x []float32) error

// sink takes the rows of a file in order.
type sink interface {
	// write appends the vectors x, which belong to the table's rows from the index first on.
	write(x []float32, first int) error
	// close ends the file.
	close() error
}

// formats are the kinds of files by extension.
var formats = map[string]format{
	".npy":     {createNumPy, readNumPy},
	".parquet": {createParquet, readParquet},
}

// formatOf returns the kind of file that a path's extension stands for.
func formatOf(path string) (format, error) {
	f, ok := formats[filepath.Ext(path)]
	if !ok {
		return f, fmt.Errorf("%s: the name of a file of embeddings must end in .npy or .parquet", path)
	}
	return f, nil
}

// Read reads an index, which is a file or in parts, on this machine or in a bucket. It needs the memory of the vectors.
func Read(address string) (*Set, error) { return Fetch(context.Background(), address) }

// Fetch is Read with a context for the download.
func Fetch(ctx context.Context, address string) (*Set, error) { return readAt(ctx, address, nil) } // nil keeps the vectors

// ReadTable is like Read, but skips the vectors and so does not need their memory.
func ReadTable(address string) (*Table, error) {
	return tableOf(readAt(context.Background(), address, skipVectors))
}

// skipVectors is the visitor that discards all vectors.
func skipVectors([]Key, []float32) error { return nil }

// tableOf reduces the results of a read to the table.
func tableOf(s *Set, err error) (*Table, error) {
	if err != nil {
		return nil, err
	}
	return &s.Table, nil
}

// read reads the file at path. name is what errors call the file. visit may be nil.
func read(path, name string, visit visitor) (*Set, error) {
	kind, err := formatOf(path)
	if err != nil {
		return nil, err
	}
	f, size, err := disk.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%w; `metrix embed` makes such a file", err)
	}
	defer f.Close()
	s, err := kind.readChecked(f, size, name, visit)
	if err != nil {
		// If the file is really an archive or a Git LFS pointer, CheckPlain says so, which helps more than the parser's error.
		return nil, cmp.Or(disk.CheckPlain(path), err)
	}
	// A file with Order is a single part, or another program has joined the parts. Its column of positions is dropped, and so are the
	// hashes by which a task would take the file for its finished index.
	if s.Order != "" {
		s.takeOrder()
		s.Plan = ""
		s.Update = ""
	}
	return s, nil
}

// readChecked reads a file, and refuses one of a newer format or with columns of different lengths.
func (kind format) readChecked(f io.ReaderAt, size int64, name string, visit visitor) (*Set, error) {
	s, rows, err := kind.read(f, size, visit)
	// The version is checked before err, since a newer format may be the cause of that error.
	if s != nil && s.Format > Format {
		return nil, fmt.Errorf("%s was written by a newer version of metrix (its format is %d, and this version reads up to %d); "+
			"use that version: the file is whole", name, s.Format, Format)
	}
	if err == nil {
		err = s.check(rows)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is no file of `metrix embed`, or damaged: %w", name, err)
	}
	return s, nil
}
