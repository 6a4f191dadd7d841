// Package packfile encodes the files of a pack: its index, which lists the images, and its parts. A part is a file with the images of
// one shard, or of a range of rows. A reader sees all parts as one file. (The Part of a row is something else: the name of its split.)
//
// For shards, the task that writes a part also parses and sorts the shard's rows. Such a sorted list is a run, as in an external sort.
// One task then merges the runs, after it has settled the schema and the roles from the parts' summaries. A part also stores the listing
// of its shard. The rows are read again from that if the schema differs, or if the labels follow only from all paths together.
//
// metrix embed writes the same parts with embeddings in place of the images, and reads their rows one shard at a time (lines.go).
//
// A row's role is what training does with it (package roles). Roles are ordered, and those below roles.Unlabelled are trained on or
// scored with their labels. A dataset without a test split is halved: the second half of its classes stands in for one. A spill is a
// list in a temporary file, which may sort its entries (record.Spill). A light stream is one with fast compression.
package packfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"hash/crc32"
	"io"
	"iter"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// A pack is a folder with some of the following files. ImagesFile has all images, those for training first, with nothing between them,
// and AboutFile is a JSON object that describes them. The index is checked whole when a pack is opened; each image is compared
// with its checksum when it is read.
//
// An encoded pack has the original files, sorted by class, and lists them in ListFile. A raw pack has height rows of width R, G, B bytes
// for each image, in the order of the list, which is in AboutFile.
//
// A pack of RecordsVersion lists its images in RecordsFile, and can have rows of neither split. ColumnsFile is there if the rows have
// cells in further columns of their table, or an order of their own. Only dataset.OpenImages reads it, so a pack of any version can have
// one. PiecesFile repeats the rows in the order of their images, in pieces, so that a task can read some without holding all.
const (
	ImagesFile  = "images.pack"
	AboutFile   = "pack.json"
	ListFile    = "images.json.gz"
	RecordsFile = "images.records"
	ColumnsFile = "columns.records"
	PiecesFile  = "pieces.records"
)

// Version is raised whenever older programs would misread a pack. Packs of version 0 do not record their version.
//
//	0    lossy WebP files were decoded with too little contrast, and rotated ones not always rotated
//	1    classes for validation have a number of their own; before, their folder was called val
//	2    images have cameras, episodes or bounding boxes; a pack without these is of version 1
//	3    encoded packs
//	4    packs of both kinds that have further rows, such as those without a label, or that are in parts (parts.go)
const Version = 4

// EncodedVersion is the first version with encoded packs, and RecordsVersion the first with RecordsFile.
const EncodedVersion, RecordsVersion = 3, 4

// StoreVersion is raised whenever the resizing in dataset.fit would give other pixels. That resizing brings images to the side
// Header.Store.
const StoreVersion = 1

// MaxImages is the most images that Pack takes. An open pack needs about 200 bytes of memory for each.
const MaxImages = 100_000_000

// Checksum returns the CRC-32C of some bytes, which processors compute in hardware.
func Checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// Header says what a pack holds and how it was made. It is stored in AboutFile. Set and Delivery in its comments are types of package
// dataset. An array of three has an entry for each of Set.Train, Set.Test and Set.Rest, which has the images of neither split.
type Header struct {
	Version        int      // format version; see the constant Version
	Name           string   // name of the dataset
	Digest         string   // hash of the images' order and classes; see Set.Digest
	Layout         string   // layout of the original files
	Store          int      // the shorter side to which images were resized, or 0; Store, Decoder and ExifRotation are as in Delivery
	Decoder        string   // the JPEG decoder
	ExifRotation   string   // whether images are turned as their EXIF data say
	DecoderVersion string   // for information only
	Resampling     int      // StoreVersion when the pack was made
	Corrections    []string `json:",omitempty"` // what is read differently than in the first release; see Set.Corrections
	Halved         bool     `json:",omitempty"` // whether the dataset has no splits of its own; earlier releases did not record it
	BlackGrounds   bool     `json:",omitempty"` // in a raw pack, whether images that would be blank over white were laid over black

	Columns     string    `json:",omitempty"` // the SHA-256 of ColumnsFile, if the pack has that file
	Folders     [3]string `json:",omitzero"`  // the root folders of the original files
	Raw         bool      `json:",omitempty"` // whether a pack of RecordsVersion is raw; other versions imply the kind
	Untrainable bool      `json:",omitempty"` // whether the images can only be embedded (dataset.OpenImages), and not trained on
	Undrawable  string    `json:",omitempty"` // why no test split should be drawn from the pack, if there is a reason
	TestRows    bool      `json:",omitempty"` // whether that reason is that some training rows are marked for testing
	Pattern     string    `json:",omitempty"` // the pattern that has taken the classes from the file names
	Parts       []int64   `json:",omitempty"` // the bytes of the images of each part; nil: ImagesFile has them
	Datasets    []string  `json:",omitempty"` // names of the datasets that the pack combines
	Source      string    `json:",omitempty"` // for a pack in parts, a hash of the data and the options
	Pieces      []int64   `json:",omitempty"` // the offset of each piece in PiecesFile, and then the file's end; nil without that file
	PiecesSum   string    `json:",omitempty"` // the SHA-256 of PiecesFile
	Rules       int       `json:",omitempty"` // the constant Rules when the pack was made; earlier releases did not record it
	Warnings    []string  `json:",omitempty"` // notes on the original dataset, which are repeated when the pack is opened
	Copies      string    `json:",omitempty"` // a note on identical images
	Generated   string    `json:",omitempty"` // the kind of images, if dataset.Synth has made them in the layout of a benchmark
}

// UndrawableText converts the error of Set.CheckDraw, which may be nil, to the text for Header.Undrawable. The text lacks the prefix
// that errors of datasets have, and is valid UTF-8.
func UndrawableText(why error) string {
	if why == nil {
		return ""
	}
	return disk.Text(errprefix.Dataset.Without(why))
}

// Encoded reports whether the pack stores the original files, and not their pixels.
func (x *Header) Encoded() bool { return x.Version >= EncodedVersion && !x.Raw }

// Stored says where a pack stores an image, and has the image's size and checksums.
type Stored struct {
	Offset        int64             // position of the first byte in ImagesFile, or in all parts taken as one file
	Width, Height int32             // in pixels
	Length        int32             // length of the file in an encoded pack; 0 in a raw pack
	CRC           uint32            // Checksum of the stored bytes
	SHA256        [sha256.Size]byte // hash of the original file; zeros if the index has none
}

// Bytes returns the number of bytes that are stored for the image: its file, or in a raw pack 3 for each pixel.
func (s Stored) Bytes() int64 { return cmp.Or(int64(s.Length), 3*int64(s.Width)*int64(s.Height)) }

// Matches reports whether data has the checksum of the image.
func (s Stored) Matches(data []byte) bool { return Checksum(data) == s.CRC }

// Rules is the version of the rules by which a dataset's files become the rows of a pack. It is raised whenever a new pack of the same
// files would get other rows or paths than a stored one.
const Rules = 1

// Prefixes returns the folders that precede the paths of Train, Test and Rest in an index of embeddings. If the pack was made from a table,
// they are the splits' Folders, so that the rows get the same paths as if the table itself had been embedded. Otherwise the paths of Train
// and Test stay relative to the folder of their split, whatever else the pack holds.
func (x *Header) Prefixes() [3]string {
	if x.Rules == 0 || x.Layout == layouts.Table { // Rules is 0 in the packs of earlier releases, which keep their paths.
		return x.Folders
	}
	// Only the entry of Rest, whose index is restSplit, is set.
	return [3]string{restSplit: x.Folders[restSplit]}
}

// PutFile creates the named file of a pack, and calls write to fill it.
//
// The methods below fill in the header while they write, so they must be called in the order WriteColumns, WriteRecords, WriteAbout.
type PutFile func(name string, write func(io.Writer) error) error

// WriteColumns writes ColumnsFile, and records its SHA-256 in the header.
func (x *Header) WriteColumns(put PutFile, rows iter.Seq[Row]) error {
	h := sha256.New()
	err := put(ColumnsFile, func(out io.Writer) error { return EncodeColumns(io.MultiWriter(out, h), rows) })
	x.Columns = hex.EncodeToString(h.Sum(nil))
	return err
}

// WriteRecords writes RecordsFile from splits, and PiecesFile from byOffset, which yields the same rows in the order of their images.
// summary has what holds for all rows, and begins PiecesFile. The header gets Pieces and PiecesSum.
func (x *Header) WriteRecords(put PutFile, splits [3]SplitRows, summary Summary, byOffset iter.Seq[Row]) error {
	err := put(RecordsFile, func(out io.Writer) error { return EncodeRecords(out, splits) })
	if err != nil {
		return err
	}
	summary.Ordered = x.Columns != "" // ColumnsFile has the order of the table or of the shards.
	return put(PiecesFile, func(out io.Writer) error { return x.encodePieces(out, summary, byOffset) })
}

// WriteAbout writes AboutFile, which makes the pack complete.
func (x *Header) WriteAbout(put PutFile) error {
	return put(AboutFile, func(out io.Writer) error { return json.NewEncoder(out).Encode(x) })
}

// TooManyImages returns the error for a dataset at root that has more than MaxImages images.
func TooManyImages(root string, images int) error {
	return errprefix.Dataset.Errorf("pack: %s has %d images, and the limit of a pack is %d; pack a table that lists fewer", root, images, MaxImages)
}
