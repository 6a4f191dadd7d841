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
	"slices"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/record"
)

// A pack in parts has several files, its parts, in place of the one ImagesFile. Package parts lets several processes write them.
// A part is made of a shard or of a range of rows. It has these sections, in this order:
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

// PartIndex describes the images of one part, and is stored as the part's record stream. It is not the index of the whole pack.
type PartIndex struct {
	Images  []Stored         // Images have offsets from the start of the part, until ReadAll shifts them.
	Faults  map[int]string   // Faults says why an image is unusable, if that is known. Its keys are indices in Images.
	Listing *archive.Listing // Listing describes the members of the shard. It is nil unless the part is made of a shard.
	Bytes   int64            // Bytes is the total size of the part's images and their thumbnails.
	run     *sortedRun       // run has the shard's sorted rows, or is nil. WritePart writes it, but decodePart does not read it.
}

// WritePart writes a part to f. fill writes the images, and returns their index, whose Bytes must be all that fill has written.
func WritePart(f *os.File, fill func(out io.Writer) (*PartIndex, error)) error {
	out := bufio.NewWriterSize(f, 1<<20)
	index, err := fill(out)
	if err != nil {
		return err
	}
	// written follows the offset in the file. No offset is needed after the start of about, so the rest goes to out directly.
	written := &CountingWriter{index.Bytes}
	counted := io.MultiWriter(out, written)
	stream := record.NewWriter(counted)
	stream.Int(len(index.Images))
	for i, image := range index.Images {
		image.encode(stream)
		stream.Text(index.Faults[i])
	}
	stream.Bool(index.Listing != nil)
	if index.Listing != nil {
		index.Listing.Encode(stream)
	}
	err = stream.Close()
	if index.run != nil {
		rowsStart := written.Bytes
		err = errors.Join(err, index.run.encodeRows(counted))
		aboutStart := written.Bytes
		tail := []int64{rowsStart, aboutStart, runMark}
		err = errors.Join(err, index.run.encodeAbout(out), binary.Write(out, binary.LittleEndian, tail))
	}
	return errors.Join(err, binary.Write(out, binary.LittleEndian, index.Bytes), out.Flush())
}

// runMark precedes the last number of a part that has sorted rows. Its value is arbitrary.
const runMark = 0x31_73776f72_78746d

// sections are the sections of a part that follow its images. index is the record stream. rows and about are nil if the part has no
// sorted rows. The three read from the part's file, and are valid only while that is open.
type sections struct {
	imageBytes         int64
	index, rows, about *io.SectionReader
}

// sectionsOf finds the sections of a part from the numbers at its end.
func sectionsOf(file io.ReaderAt, size int64) (sections, error) {
	// Rows and About are the offsets of those sections, and Images is the bytes of the images.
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

// buffered reads a section in pieces of up to 8 MiB, since each read of a part in a bucket is a request.
func buffered(s *io.SectionReader) io.Reader {
	return bufio.NewReaderSize(s, int(min(s.Size(), 8<<20)))
}

// decodePart reads the record stream of a part.
func decodePart(s sections) (*PartIndex, error) {
	index := &PartIndex{Faults: map[int]string{}, Bytes: s.imageBytes}
	stream := record.NewReader(buffered(s.index))
	// Memory is reserved for at most this many images, since a damaged count must not cause a huge allocation.
	const maxReserved = 1 << 16
	count := stream.UpTo(MaxImages) // A count above MaxImages is an error. The stream keeps its first error for Close.
	index.Images = make([]Stored, 0, min(count, maxReserved))
	for left := count; left > 0 && stream.OK(); left-- {
		image := DecodeStored(stream)
		if image.Offset < 0 || image.Bytes() > index.Bytes-image.Offset {
			stream.Fail(errors.New("an image lies outside of it"))
		}
		if fault := stream.Text(); fault != "" {
			index.Faults[len(index.Images)] = fault
		}
		index.Images = append(index.Images, image)
	}
	if stream.Bool() { // The flag says that a listing follows.
		index.Listing = archive.DecodeListing(stream)
	}
	return index, stream.Close()
}

// FinishedParts gives access to the parts of a pack, once all are written.
type FinishedParts struct {
	Folder *parts.Folder
	Names  []string // Names are the parts' files in Folder, in the order of the pack.
	Source string   // Source is a hash of the data and the options, and becomes Header.Source.
}

// withSections opens the part with the given index in Names, calls use with its sections, and closes it again.
func (p FinishedParts) withSections(ctx context.Context, part int, use func(sections) error) error {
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

// readPartIndex returns the PartIndex of a part, with offsets from the start of that part.
func (p FinishedParts) readPartIndex(ctx context.Context, part int) (x *PartIndex, err error) {
	err = p.withSections(ctx, part, func(s sections) (err error) {
		x, err = decodePart(s)
		return err
	})
	return x, err
}

// ReadAll returns the PartIndex of each part, and the bytes of each part's images. The offsets are those of the whole pack, as if the
// images of all parts were one file.
func (p FinishedParts) ReadAll(ctx context.Context) ([]*PartIndex, []int64, error) {
	all := make([]*PartIndex, len(p.Names))
	countDone := progress.Begin(ctx, "parts indexed", len(all))
	err := parallel.Each(ctx, min(16, 2*processors.Cores()), len(all), func(i int) (err error) {
		defer countDone(1)
		all[i], err = p.readPartIndex(ctx, i)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	var sizes []int64
	start := int64(0)
	for _, index := range all {
		for i := range index.Images {
			index.Images[i].Offset += start
		}
		sizes = append(sizes, index.Bytes)
		start += index.Bytes
	}
	return all, sizes, nil
}

// Put returns a function that writes the pack's other files, such as its index, beside the parts. Each is written whole or not at all.
func (p FinishedParts) Put(ctx context.Context) PutFile {
	return func(name string, write func(io.Writer) error) error {
		return p.Folder.Write(ctx, name, func(f *os.File) error {
			out := bufio.NewWriterSize(f, 64<<10)
			return cmp.Or(write(out), out.Flush())
		})
	}
}
