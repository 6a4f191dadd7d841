package packfile

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/record"
)

// A pack in parts has files of package parts in place of ImagesFile. Each is made of a shard or of a range of rows:
//
//	the stored images, with nothing between them, and their thumbnails (thumbnails.go)
//	a record stream: where each image lies, or why it is unusable; the listing of the shard, if it is one
//	only with sorted rows: a light stream with the shard's sorted rows (rows), and one that describes them (about)
//	only with sorted rows: three numbers, which are the offset of rows, the offset of about, and runMark
//	a last number: the bytes of the images, which is also the offset of the record stream
//
// The numbers at the end have 8 bytes each. When all parts are there, one task writes the same index as for any pack. Its offsets treat
// the images of all parts as one file, and its header has the bytes of each part. So a reader needs neither the streams nor the source.

// PartExt ends the name of a part.
const PartExt = ".pack"

// PartIndex is the record stream of a part.
type PartIndex struct {
	Images  []Stored
	Faults  map[int]string   // Faults says why an image is unusable, if that is known.
	Listing *archive.Listing // Listing is nil unless the part is made of a shard.
	Bytes   int64            // Bytes is the total size of the part's images and their thumbnails.
	run     *sortedRun       // run has the shard's sorted rows, or is nil. WritePart writes it, but decodePart does not read it.
}

// WritePart writes a part to f. fill writes the images, and returns their index.
func WritePart(f *os.File, fill func(out io.Writer) (*PartIndex, error)) error {
	out := bufio.NewWriterSize(f, 1<<20)
	x, err := fill(out)
	if err != nil {
		return err
	}
	written := &CountingWriter{x.Bytes} // the offset in the file, up to the end of the rows
	counted := io.MultiWriter(out, written)
	w := record.NewWriter(counted)
	w.Int(len(x.Images))
	for i, im := range x.Images {
		im.encode(w)
		w.Text(x.Faults[i])
	}
	w.Bool(x.Listing != nil)
	if x.Listing != nil {
		x.Listing.Encode(w)
	}
	err = w.Close()
	if x.run != nil {
		rowsStart := written.Bytes
		err = errors.Join(err, x.run.encodeRows(counted))
		aboutStart := written.Bytes
		tail := []int64{rowsStart, aboutStart, runMark}
		err = errors.Join(err, x.run.encodeAbout(out), binary.Write(out, binary.LittleEndian, tail))
	}
	return errors.Join(err, binary.Write(out, binary.LittleEndian, x.Bytes), out.Flush())
}

// runMark precedes the last number of a part that has sorted rows.
const runMark = 0x31_73776f72_78746d

// sections are the sections of a part that follow its images. rows and about are nil if the part has no sorted rows.
type sections struct {
	imageBytes         int64
	index, rows, about *io.SectionReader
}

// sectionsOf finds the sections of a part from the numbers at its end.
func sectionsOf(file io.ReaderAt, size int64) (sections, error) {
	var tail struct{ Rows, About, Mark, Images int64 }
	const numberBytes = 8
	const tailBytes = 4 * numberBytes
	data := make([]byte, tailBytes)
	// A part that is shorter than the tail fills only the end of data.
	if _, err := file.ReadAt(data[max(0, tailBytes-size):], max(0, size-tailBytes)); err != nil && err != io.EOF {
		return sections{}, err
	}
	_, _ = binary.Decode(data, binary.LittleEndian, &tail) // data has exactly the size of tail.
	between := func(start, end int64) *io.SectionReader { return io.NewSectionReader(file, start, end-start) }
	// Without runMark, only the last number belongs to the tail. IsSorted checks that the offsets lie in order within the file.
	switch {
	case tail.Mark != runMark && slices.IsSorted([]int64{0, tail.Images, size - numberBytes}):
		return sections{imageBytes: tail.Images, index: between(tail.Images, size-numberBytes)}, nil
	case tail.Mark == runMark && slices.IsSorted([]int64{0, tail.Images, tail.Rows, tail.About, size - tailBytes}):
		return sections{tail.Images, between(tail.Images, tail.Rows), between(tail.Rows, tail.About), between(tail.About, size-tailBytes)}, nil
	}
	return sections{}, errors.New("its end is missing")
}

// buffered reads a section with few requests.
func buffered(s *io.SectionReader) io.Reader {
	return bufio.NewReaderSize(s, int(min(s.Size(), 8<<20)))
}

// decodePart reads the record stream of a part.
func decodePart(s sections) (*PartIndex, error) {
	x := &PartIndex{Faults: map[int]string{}, Bytes: s.imageBytes}
	r := record.NewReader(buffered(s.index))
	// Memory is reserved for at most this many images, since a damaged count must not cause a huge allocation.
	const maxReserved = 1 << 16
	count := r.UpTo(MaxImages)
	x.Images = make([]Stored, 0, min(count, maxReserved))
	for left := count; left > 0 && r.OK(); left-- {
		im := DecodeStored(r)
		if im.Offset < 0 || im.Bytes() > x.Bytes-im.Offset {
			r.Fail(errors.New("an image lies outside of it"))
		}
		if fault := r.Text(); fault != "" {
			x.Faults[len(x.Images)] = fault
		}
		x.Images = append(x.Images, im)
	}
	if r.Bool() {
		x.Listing = archive.DecodeListing(r)
	}
	return x, r.Close()
}

// FinishedParts are all parts of a pack.
type FinishedParts struct {
	Folder *parts.Folder
	Names  []string
	Source string // Source becomes Header.Source.
}

// open calls use with the sections of a part.
func (p FinishedParts) open(ctx context.Context, part int, use func(sections) error) error {
	file, err := p.Folder.Read(ctx, p.Names[part])
	if err != nil {
		return err
	}
	defer file.Close()
	s, err := sectionsOf(file, file.Size())
	if err == nil {
		err = use(s)
	}
	if err != nil {
		return fmt.Errorf("%s cannot be read: %w; repeat the command, and delete this part first if it is damaged", p.Folder.Address(p.Names[part]), err)
	}
	return ctx.Err()
}

// read returns the stream of a part.
func (p FinishedParts) read(ctx context.Context, part int) (x *PartIndex, err error) {
	err = p.open(ctx, part, func(s sections) (err error) {
		x, err = decodePart(s)
		return err
	})
	return x, err
}

// ReadAll returns the streams of all parts, with the offsets of the whole pack, and the bytes of each part's images.
func (p FinishedParts) ReadAll(ctx context.Context) ([]*PartIndex, []int64, error) {
	all := make([]*PartIndex, len(p.Names))
	listed := progress.Begin(ctx, "parts indexed", len(all))
	err := parallel.Each(ctx, min(16, 2*runtime.GOMAXPROCS(0)), len(all), func(i int) (err error) {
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
		for i := range x.Images {
			x.Images[i].Offset += start
		}
		sizes = append(sizes, x.Bytes)
		start += x.Bytes
	}
	return all, sizes, nil
}

// Put returns a function that writes files beside the parts.
func (p FinishedParts) Put(ctx context.Context) PutFile {
	return func(name string, write func(io.Writer) error) error {
		return p.Folder.Write(ctx, name, func(f *os.File) error {
			out := bufio.NewWriterSize(f, 64<<10)
			return cmp.Or(write(out), out.Flush())
		})
	}
}
