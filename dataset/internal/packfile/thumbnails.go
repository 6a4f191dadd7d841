package packfile

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"image"
	"io"

	"github.com/metrixml/metrix/internal/numeric/thumbnail"
	"github.com/metrixml/metrix/internal/storage/record"
)

// ThumbnailsFile has the thumbnails of a pack that is not in parts. A part has its thumbnails in the same format after its last image,
// and counts their bytes with those of its images. No index refers to thumbnails, and the packs of earlier releases have none.
//
//	a light record stream: thumbnail.Version and a count; the ThumbnailKey and the thumbnail of each image
//	the length of that stream and thumbnailsMark, in 8 bytes each
const ThumbnailsFile = "thumbnails.records"

const thumbnailsMark = 0x31_626d7568_74786d

// ThumbnailKey identifies an image by the beginning of the SHA-256 of its file, and by its box.
type ThumbnailKey struct {
	sum [16]byte
	box image.Rectangle
}

// KeyOf returns the key of an image, given the SHA-256 of its file and its box.
func KeyOf(sum [sha256.Size]byte, box image.Rectangle) ThumbnailKey {
	return ThumbnailKey{[16]byte(sum[:]), box}
}

// Thumbnail is the thumbnail of a stored image, with its key.
type Thumbnail struct {
	Key    ThumbnailKey
	Pixels thumbnail.Thumbnail
}

// WriteThumbnails writes some thumbnails, and returns the number of bytes.
func WriteThumbnails(out io.Writer, all []Thumbnail) (int64, error) {
	written := &CountingWriter{}
	out = io.MultiWriter(out, written)
	w := record.NewLightWriter(out)
	w.Int(thumbnail.Version, len(all))
	for _, t := range all {
		w.Fixed(t.Key.sum[:])
		w.Int(t.Key.box.Min.X, t.Key.box.Min.Y, t.Key.box.Max.X, t.Key.box.Max.Y)
		w.Fixed(t.Pixels[:])
	}
	err := w.Close()
	err = errors.Join(err, binary.Write(out, binary.LittleEndian, []int64{written.Bytes, thumbnailsMark}))
	return written.Bytes, err
}

// ReadThumbnails passes each thumbnail at the end of a section to take, which must not keep the pointer. A section may have none.
func ReadThumbnails(section *io.SectionReader, take func(*Thumbnail)) error {
	var tail struct{ Bytes, Mark int64 }
	tailBytes := int64(binary.Size(tail))
	end := section.Size() - tailBytes
	if end < 0 {
		return nil
	}
	err := binary.Read(io.NewSectionReader(section, end, tailBytes), binary.LittleEndian, &tail)
	if err != nil || tail.Mark != thumbnailsMark {
		return err
	}
	if tail.Bytes < 0 || tail.Bytes > end {
		return errors.New("their length is wrong")
	}
	r := record.NewLightReader(buffered(io.NewSectionReader(section, end-tail.Bytes, tail.Bytes)))
	if version := r.Int(); r.OK() && version != thumbnail.Version {
		return nil
	}
	var t Thumbnail
	for left := r.UpTo(MaxImages); left > 0 && r.OK(); left-- {
		r.Fixed(t.Key.sum[:])
		t.Key.box = DecodeBox(r)
		r.Fixed(t.Pixels[:])
		take(&t)
	}
	return r.Close()
}
