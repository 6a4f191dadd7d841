package dataset

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/record"
)

// A pack in parts has files of package parts in place of packPixels. Each is made of a shard (packshards.go) or of a range of rows
// (packranges.go):
//
//	the stored images, with nothing between them
//	a record stream: where each image lies, or why it is unusable; the listing of the shard, if it is one
//	the number of bytes of the images, in 8 bytes
//
// When all parts are there, one task reads their streams, and writes the same index as for any pack. Its offsets count the images of all parts
// in a row, and packIndex.Parts has the bytes of each. So a reader needs neither the streams nor the source.

const partExt = ".pack"

// partIndex is the record stream of a part.
type partIndex struct {
	images  []stored
	faults  map[int]string // faults says why an image is unusable, if that is known.
	listing *archive.Listing
	bytes   int64 // bytes are those of the images.
}

// writePart writes a part, whose images fill writes.
func writePart(f *os.File, fill func(out io.Writer) (*partIndex, error)) error {
	out := bufio.NewWriterSize(f, 1<<20)
	x, err := fill(out)
	if err != nil {
		return err
	}
	w := record.NewWriter(out)
	w.Int(len(x.images))
	for i, im := range x.images {
		im.encode(w)
		w.Text(x.faults[i])
	}
	w.Bool(x.listing != nil)
	if x.listing != nil {
		x.listing.Encode(w)
	}
	return errors.Join(w.Close(), binary.Write(out, binary.LittleEndian, x.bytes), out.Flush())
}

// decodePart reads the record stream of a part.
func decodePart(file io.ReaderAt, size int64) (*partIndex, error) {
	const tail = 8
	x := &partIndex{faults: map[int]string{}}
	err := binary.Read(io.NewSectionReader(file, max(0, size-tail), min(size, tail)), binary.LittleEndian, &x.bytes)
	if err != nil {
		return nil, err
	}
	if x.bytes < 0 || x.bytes > size-tail {
		return nil, errors.New("its end is missing")
	}
	length := size - tail - x.bytes
	r := record.NewReader(bufio.NewReaderSize(io.NewSectionReader(file, x.bytes, length), int(min(length, 8<<20))))
	const believed = 1 << 16
	count := r.UpTo(maxPackImages)
	x.images = make([]stored, 0, min(count, believed))
	for left := count; left > 0 && r.OK(); left-- {
		im := decodeStored(r)
		if im.offset < 0 || im.bytes() > x.bytes-im.offset {
			r.Fail(errors.New("an image lies outside of it"))
		}
		if fault := r.Text(); fault != "" {
			x.faults[len(x.images)] = fault
		}
		x.images = append(x.images, im)
	}
	if r.Bool() {
		x.listing = archive.DecodeListing(r)
	}
	return x, r.Close()
}

// finishedParts are all parts of a pack.
type finishedParts struct {
	folder *parts.Folder
	names  []string
	source string // source is that of packIndex.
}

// read returns the stream of a part.
func (p finishedParts) read(ctx context.Context, part int) (*partIndex, error) {
	file, err := p.folder.Read(ctx, p.names[part])
	if err != nil {
		return nil, err
	}
	defer file.Close()
	x, err := decodePart(file, file.Size())
	if err != nil {
		return nil, fmt.Errorf("%s cannot be read: %w; repeat the command, and delete this part first if it is damaged", p.folder.Address(p.names[part]), err)
	}
	return x, ctx.Err()
}

// readAll returns the streams of all parts, with the offsets of the whole pack, and the bytes of each part's images.
func (p finishedParts) readAll(ctx context.Context) ([]*partIndex, []int64, error) {
	all := make([]*partIndex, len(p.names))
	listed := progress.Begin(ctx, "parts indexed", len(all))
	err := parallel.Each(ctx, min(lookers, 2*runtime.GOMAXPROCS(0)), len(all), func(i int) (err error) {
		defer listed(1)
		all[i], err = p.read(ctx, i)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	var sizes []int64
	start := int64(0)
	for _, x := range all {
		for i := range x.images {
			x.images[i].offset += start
		}
		sizes = append(sizes, x.bytes)
		start += x.bytes
	}
	return all, sizes, nil
}

// writeIndex writes the contents that index makes of all streams.
func (p finishedParts) writeIndex(ctx context.Context, index func([]*partIndex) (packContents, error)) error {
	all, sizes, err := p.readAll(ctx)
	if err != nil {
		return err
	}
	c, err := index(all)
	if err != nil {
		return err
	}
	c.parts = sizes
	c.source = p.source
	return c.writeIndex(p.put(ctx))
}

func (p finishedParts) put(ctx context.Context) putFile {
	return func(name string, write func(io.Writer) error) error {
		return p.folder.Write(ctx, name, func(f *os.File) error { return write(f) })
	}
}

// partedPack is a pack that tasks write in parts.
type partedPack struct {
	parts int
	// id covers all that decides the parts, and options all else that decides the index. A command whose index has failed can therefore
	// be repeated with other options, and keeps its parts.
	id, options string

	write  func(ctx context.Context, part int, out io.Writer) (*partIndex, error)
	finish func(context.Context, finishedParts) error // finish writes the index.
}

// do takes its share of the work, and returns when the pack is complete.
func (p partedPack) do(ctx context.Context, dir string, opt PackOptions) (trainable bool, err error) {
	source := fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, p.id, p.options, opt.SkipBroken)))
	task := parts.Task{Rank: opt.Task, Count: opt.Tasks}
	packed, shown := progress.Begin(ctx, "parts packed", p.parts), 0
	job := parts.Job{
		Address: dir, ID: fmt.Sprint(recordsVersion, p.id), Parts: p.parts, Ext: partExt, Beside: []string{packColumns, packRecords, packPieces, packAbout},
		Write: func(ctx context.Context, part int, f *os.File) error {
			return writePart(f, func(out io.Writer) (*partIndex, error) { return p.write(ctx, part, out) })
		},
		Finish: func(ctx context.Context, folder *parts.Folder, m *parts.Manifest) error {
			return p.finish(ctx, finishedParts{folder, m.Parts, source})
		},
		Note: opt.note,
		Progress: func(finished, _ int) {
			packed(finished - shown)
			shown = finished
		},
	}
	outcome, err := job.Do(ctx, task)
	if errors.Is(err, parts.ErrOther) || errors.Is(err, parts.ErrOvertaken) {
		return false, fmt.Errorf("dataset: pack: %s holds parts of other data, of data that has changed since, or of other options; remove it or give another folder", dir)
	}
	var x packIndex
	if err == nil {
		err = x.read(dir, packAbout)
	}
	if err != nil {
		return false, fmt.Errorf("dataset: pack: %w", err)
	}
	if x.Source != source {
		return false, fmt.Errorf("dataset: pack: %s already exists, with other labels or options; remove it or give another folder", dir)
	}
	if outcome.Written < p.parts {
		opt.note("This command has written %d of %d parts.", outcome.Written, p.parts)
	}
	return !x.Untrainable, nil
}

// manifestOf returns that of a pack in parts. The error is an fs.ErrNotExist if none was begun, and names the parts that are missing.
func manifestOf(ctx context.Context, dir string) (*parts.Manifest, error) {
	folder, err := parts.Open(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.Manifest(ctx)
}

// joinedParts are the parts of a pack on a disk.
type joinedParts struct {
	*archive.Joined
	about string
}

// Name is that of the pack's packAbout, which stands for all its files.
func (j joinedParts) Name() string { return j.about }

// openImages opens the images of a pack as one file.
func (x *packIndex) openImages(dir string) (src packFile, size int64, err error) {
	if x.Parts == nil {
		return openSource(dir, packPixels)
	}
	ctx := context.Background()
	m, err := manifestOf(ctx, dir)
	if err != nil {
		return nil, 0, err
	}
	for _, bytes := range x.Parts {
		size += bytes
		if bytes < 0 || size < 0 || len(m.Parts) != len(x.Parts) {
			return nil, 0, fmt.Errorf("%s is not that of its parts; copy it again, or pack the files again", packAbout)
		}
	}
	if !bucket.Is(dir) {
		var paths []string
		for _, name := range m.Parts {
			paths = append(paths, dir+string(os.PathSeparator)+name)
		}
		joined, err := archive.Join(paths, x.Parts)
		return joinedParts{joined, dir + string(os.PathSeparator) + packAbout}, size, err
	}
	folder, err := bucket.Open(ctx, dir)
	if err != nil {
		return nil, 0, err
	}
	r, err := folder.NewJoinedReader(ctx, packPixels, m.Parts, x.Parts)
	if err != nil {
		return nil, 0, errors.Join(err, folder.Close())
	}
	return r, size, nil
}
