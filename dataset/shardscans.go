package dataset

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"image"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// ShardPieces is a dataset in shards, which here are tar or Parquet files, not the parts of a batch. Its labels and splits follow only
// from all shards together. So each shard is scanned first (Scan), and then one task opens the dataset from the scans (Open).
//
// To scan a shard is to read it once and pass its images to a ScanVisitor, which may embed them, for example. The scan is the resulting
// file. It has the form of a part of a pack, with the visitor's bytes in place of the images.
// A task is one of the processes that share the work, and a fault is the reason why an image is unusable.
type ShardPieces struct {
	// ShardFolder provides the lists of files (Shards, LabelFiles, OtherArchives), their Place and Address, and the Reader of their rows.
	// The shards have an internal path, which WithAddress and Explain replace by the user's address in a text and in an error.
	*packfile.ShardFolder
	reading Reading // how the labels are found
}

// Scanned is the dataset of some scans. Its images have their hashes or their faults, and cannot be read. Its rows are either all in
// Set, and Read is nil, or they are read a range at a time with Read.
type Scanned struct {
	Written []int64    // Written has the number of bytes that the visitor has written at the start of each scan.
	Set     *Set       // Set has the layout and the notes. It has the rows only if Read is nil.
	Summary RowSummary // Summary describes the rows that Read returns. It is zero if Read is nil.
	// Read returns the rows from first up to end, as the test split of a set.
	Read func(first, end int) (*Set, error)
}

// A ScanVisitor is given some images of a shard, as the test split of a set without labels. It returns why some are unusable, by their indices.
// What it writes to out becomes the beginning of the scan.
type ScanVisitor func(images *Set, out io.Writer) (faults map[int]error, err error)

// ErrWhole says that shards must be opened as a whole, because their pixels depend on their rows: on bounding boxes, or on the layout.
// Its message ends with its code, since it reaches other tasks as text. The caller then opens the shards whole, and shows no error.
var ErrWhole = errors.New(event.Event{Code: event.WholeShards, Text: "the shards must be opened as a whole"}.Tagged())

// imagesPerVisit is the number of images that a visitor gets at a time, which keeps several GPUs busy.
const imagesPerVisit = 4096

// Len returns the number of shards.
func (s *ShardPieces) Len() int { return len(s.Shards) }

// Digest returns a hash of the list of the dataset's files. It reads none of them.
func (s *ShardPieces) Digest() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, s.Shards, s.LabelFiles, s.OtherArchives)))
}

// Scan reads a shard once, and writes its scan to f: what visit makes of the images, then a listing, and then the parsed rows.
func (s *ShardPieces) Scan(ctx context.Context, shard int, f *os.File, visit ScanVisitor) error {
	return packfile.WritePart(f, func(file io.Writer) (*packfile.PartIndex, error) {
		written := &packfile.CountingWriter{}
		out := io.MultiWriter(file, written)
		take := func(index *packfile.PartIndex, names []string, files [][]byte) error {
			return s.visitBatch(shard, index, names, files, out, visit)
		}
		index, err := packfile.ScanShard(ctx, s.Place, s.Shards[shard], shard, imagesPerVisit, take)
		if err != nil {
			return nil, err
		}
		// The visitor has seen whole images. If a Parquet shard's table asks for other pixels, such as those of a box, its work is of no use.
		if table := index.Listing.Table(); table != nil && s.Reader.DecidesPixels(table) {
			return nil, ErrWhole
		}
		index.Bytes = written.Bytes
		s.Sort(shard, index) // This parses and sorts the rows, and adds them to the index.
		return index, nil
	})
}

// visitBatch passes some image files of a shard to visit, which writes to out. It adds their hashes and faults to index.
func (s *ShardPieces) visitBatch(shard int, index *packfile.PartIndex, names []string, files [][]byte, out io.Writer, visit ScanVisitor) error {
	source := &memorySource{files: files, hashes: make([][sha256.Size]byte, len(files))}
	parallel.For(processors.Cores(), len(files), func(_, i int) { source.hashes[i] = sha256.Sum256(files[i]) })
	images := &Split{Root: s.Address, Classes: []string{""}, origin: source} // All images are of one nameless class.
	for i, name := range names {
		// An image without a name is called by its number in the shard.
		name = cmp.Or(name, strconv.Itoa(len(index.Images)+i))
		images.Images = append(images.Images, Image{Path: s.Shards[shard].Name + "/" + name})
	}
	// The set has the layout of a table, which decides how its images are rotated (see openWhole). Its training split is empty.
	faults, err := visit(&Set{Root: s.Address, Layout: LayoutTable, Train: &Split{Root: s.Address, origin: source}, Test: images}, out)
	for i, hash := range source.hashes {
		if faults[i] != nil {
			index.Faults[len(index.Images)] = faults[i].Error()
		}
		index.Images = append(index.Images, packfile.Stored{SHA256: hash})
	}
	return err
}

// Open returns the dataset of all scans, which lie in folder. It fails with ErrWhole if the visitors have seen the wrong pixels.
func (s *ShardPieces) Open(ctx context.Context, folder *parts.Folder, scans *parts.Manifest) (out Scanned, err error) {
	finished := packfile.FinishedParts{Folder: folder, Names: scans.Parts}
	// Prepare plans the merge of the rows of all scans, for an index of embeddings and not for a pack.
	merging, err := s.Prepare(ctx, finished, layouts.ForIndex)
	if err != nil {
		return out, s.Explain(err)
	}
	// If the rows of one shard depend on other shards, all rows are held in memory.
	if merging.WhyNotMerged != "" {
		out.Set, out.Written, err = s.openWhole(ctx, finished)
		return out, err
	}
	// Otherwise, the rows of the scans are merged into one numbered list, the lines, which can be read a range at a time.
	lines, err := merging.Lines(ctx)
	if err != nil {
		return out, s.Explain(err)
	}
	if lines.Summary.Boxes { // Some row has a bounding box, but the visitors have seen whole images.
		return out, ErrWhole
	}
	out.Written = merging.PartBytes()
	out.Summary = lines.Summary
	out.Read = func(first, end int) (*Set, error) { return s.readLines(ctx, lines, first, end) }
	// The empty range gives a set with the layout and the notes, and without rows.
	out.Set, err = out.Read(0, 0)
	return out, err
}

// readLines is Scanned.Read. The split's parts, cells and lines have each row's split name, further columns and line number.
func (s *ShardPieces) readLines(ctx context.Context, lines *packfile.Lines, first, end int) (*Set, error) {
	root := filepath.Join(listing.Absolute(lines.Root), lines.Folder)
	source := &memorySource{faults: map[int]error{}}
	test := &Split{Root: root, origin: source}
	err := lines.Read(ctx, first, end, func(line packfile.Line) {
		i := len(test.Images)
		test.Images = append(test.Images, Image(packfile.ImageOf(line.Row, i)))
		test.Classes = append(test.Classes, line.Class.Name) // Row i has class i, so class names repeat.
		test.parts = append(test.parts, line.Part)
		test.cells = append(test.cells, line.Cells)
		test.lines = append(test.lines, line.Line)
		source.hashes = append(source.hashes, line.SHA256)
		if line.Fault != "" {
			source.faults[i] = errors.New(line.Fault)
		}
	})
	set := &Set{
		Name: lines.Name, Root: root, Layout: lines.Layout, Halved: lines.Assignment.Halved, Unread: lines.Unread,
		Train: &Split{Root: root, origin: source}, Test: test, notes: lines.Remarks(), forEmbedding: true,
	}
	return s.withAddresses(set), err
}

// withAddresses replaces the internal path of the shards with the address that the user gave, in the set's roots and notes.
func (s *ShardPieces) withAddresses(set *Set) *Set {
	for _, split := range set.splits() {
		split.Root = s.WithAddress(split.Root)
	}
	set.Root = s.WithAddress(set.Root)
	for i, note := range set.notes {
		set.notes[i].Text = s.WithAddress(note.Text)
	}
	return set
}

// openWhole opens shards whose rows can only be derived from all listings together, and holds all rows in memory. It still uses the
// scans, unlike the caller who gets ErrWhole.
func (s *ShardPieces) openWhole(ctx context.Context, finished packfile.FinishedParts) (set *Set, written []int64, err error) {
	scans, written, err := finished.ReadAll(ctx)
	if err != nil {
		return nil, nil, err
	}
	// The set is opened from the listings in the scans, with all images, as OpenImages would. Its files are references into the scans.
	set, err = s.reading.openListings(s.ShardFolder, scans, imagesView)
	if err != nil {
		return nil, nil, err
	}
	defer set.tree.Close() // hashesOf is the last to read those references.
	// The scans delivered whole images, rotated as those of a table are. They are of no use if a box asks for other pixels, or if this
	// layout has another default for the EXIF rotation.
	auto := Delivery{ExifRotation: RotationAuto}
	deliversOtherPixels := auto.withDefaults(set.Layout) != auto.withDefaults(LayoutTable)
	hasBox := func(r imageRef) bool { return !r.image().Box.Empty() }
	if deliversOtherPixels || slices.ContainsFunc(set.rows(), hasBox) {
		return nil, nil, ErrWhole
	}
	for _, split := range set.splits() {
		split.origin = hashesOf(split, scans)
	}
	return s.withAddresses(set), written, nil
}

// hashesOf returns a source with the content hashes and faults of a split's images. It follows their references into the scans.
func hashesOf(s *Split, scans []*packfile.PartIndex) *memorySource {
	source := &memorySource{hashes: make([][sha256.Size]byte, len(s.Images)), faults: map[int]error{}}
	for i := range s.Images {
		im, err := imageRef{s, i}.follow(scans)
		if err != nil {
			source.faults[i] = err
		}
		source.hashes[i] = im.SHA256
	}
	return source
}

// memorySource is the source of one split whose files, or only their hashes, are in memory. Its fields are indexed like the
// split's images, and its methods implement the interface source.
type memorySource struct {
	files  [][]byte // nil in a set that was opened from scans
	hashes [][sha256.Size]byte
	faults map[int]error // why an image is unusable; sum returns that as its error
}

func (m *memorySource) read(s *Split, i int) ([]byte, error) {
	if m.files == nil {
		return nil, errprefix.Dataset.Errorf("the scan of its shard has nothing for %s; repeat the command with another --out", s.File(i))
	}
	return slices.Clone(m.files[i]), nil
}

func (m *memorySource) sum(s *Split, i int) ([sha256.Size]byte, error) {
	if fault := m.faults[i]; fault != nil {
		return m.hashes[i], &FileError{File: s.Root + "/" + s.Images[i].Path, Broken: true, Err: fault}
	}
	return m.hashes[i], nil
}

// size and header find no bytes if files is nil: element then returns nil.
func (m *memorySource) size(_ *Split, i int) int64 { return int64(len(element(m.files, i))) }

func (m *memorySource) header(_ *Split, i int) (string, image.Point) {
	return readHeader(bytes.NewReader(element(m.files, i)))
}

func (*memorySource) Close() error { return nil }

// openCopies is OpenImages for shards in a bucket, which it copies to this machine if they fit its cache. It makes and uses no scans.
func (r Reading) openCopies(ctx context.Context, address string) (*Set, error) {
	folder, err := r.findShards(ctx, address)
	if folder == nil {
		return nil, cmp.Or(err, errprefix.Dataset.Errorf("%s holds no shards in the layout %q", address, r.Layout))
	}
	defer folder.Close()
	copies, err := folder.CopyToCache(ctx, slices.Concat(folder.Shards, folder.LabelFiles), folder.OtherArchives)
	if err != nil {
		return nil, errprefix.Dataset.Errorf("%w", err)
	}
	// Single is the name of the shard if the address names just one, and is otherwise empty.
	set, err := r.OpenImagesContext(ctx, filepath.Join(copies, folder.Single))
	if err != nil {
		return nil, fmt.Errorf("%w; that is this machine's copy of %s", err, address)
	}
	set.notes.Join(folder.Files.Notes...)
	set.note("the shards are read from copies in %s; a pack needs none, and its tasks each read only their share", copies)
	return set, nil
}
