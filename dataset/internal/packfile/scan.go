package packfile

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"os"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/textfile"
)

// A part has every image of its shard, and a listing of the shard's files in which a short reference stands for each image. The rows
// can therefore be read again without the shard: with another label, by another schema, or together with all other shards.
//
// A reference has the first bytes of its image, which tell the format, then referenceMark, the part and the image's number there.
// Both numbers are little-endian uint32. For example, this is image 5 of part 2:
//
//	the first 12 bytes of the file, "\x00ref", 02 00 00 00, 05 00 00 00
const (
	referenceMark  = "\x00ref"
	referenceBytes = codec.SniffBytes + len(referenceMark) + 8
)

// TakeImages stores some images, and adds an entry for each to the index of the part. The images of a Parquet file have empty names.
// It must append exactly one entry to x.Images for each file, in order, since the references already have these numbers.
type TakeImages func(x *PartIndex, names []string, files [][]byte) error

// ScanShard reads a shard, and passes its images to take in their order, in batches of up to batchSize images. folder is where the
// shard lies, on a disk or in a bucket, and part is the number of the part that it becomes.
func ScanShard(ctx context.Context, folder *listing.Place, shard listing.File, part, batchSize int, take TakeImages) (*PartIndex, error) {
	s := &shardScanner{PartIndex: PartIndex{Faults: map[int]string{}}, ctx: ctx, part: part, batchSize: batchSize, take: take}
	// Read provides the shard as a file on this machine. archive.Scan goes through its members once. It asks wantedBytes how much of a
	// large one to read, and lists each with the text that standIn returns.
	err := folder.Read(ctx, shard, func(file *os.File) (err error) {
		s.Listing, err = archive.Scan(folder.Path(shard.Name), file, wantedBytes, s.standIn)
		return err
	})
	if err == nil && len(s.waiting) > 0 {
		err = s.flush()
	}
	return &s.PartIndex, err
}

// mostWaitingBytes limits the total size of the images that take gets at a time.
const mostWaitingBytes = 128 << 20

// shardScanner is a scan in progress.
type shardScanner struct {
	PartIndex // the result so far; take fills its Images
	ctx       context.Context
	part      int // number of the part, for the references
	batchSize int // most images that take gets at a time
	take      TakeImages

	waiting      [][]byte // waiting are the images that have a reference, and are not taken yet.
	names        []string // names are the file names of the waiting images.
	waitingBytes int      // waitingBytes is the total size of the waiting images.
}

// wantedBytes returns how many leading bytes of a large file in a shard standIn needs: all of an image or of a file that may hold
// labels, and none of others. It refuses a file that may hold labels if the file is larger than its reader would accept.
// head is the file's first bytes.
func wantedBytes(name string, size int64, head []byte) (int64, error) {
	const mostIndexBytes = 16 << 20 // The index of a benchmark has a few MiB.
	// Tables and images are needed whole, at any size. The name is tested before the contents.
	var limit int64
	switch {
	case choice.IsTableName(name):
		return size, nil
	case path.Ext(name) == ".txt" || path.Ext(name) == ".mat": // Such a file may be the index of a benchmark.
		limit = mostIndexBytes
	case listing.MayHoldLabels.MatchString(name): // These are the other extensions of label files, such as .cls and .xml.
		limit = int64(rows.MaxTableLine)
	case isImage(name, head):
		return size, nil
	default:
		return 0, nil
	}
	if size > limit {
		return 0, fmt.Errorf("it has %d bytes, more than the limit of %d", size, limit)
	}
	return size, nil
}

// isImage reports whether a file of a shard is an image, by its name or its first bytes. Only the images of a Parquet file have no name.
func isImage(name string, head []byte) bool {
	format := codec.Sniff(head) // A format without Decode is recognised, but cannot be read.
	return name == "" || codec.IsImageName(name) || format != nil && format.Decode != nil
}

// standIn is an archive.StandIn. It replaces an image with a reference, and keeps the contents of a file that may be a label or a table.
// It returns the context's error, so that a cancelled scan stops.
func (s *shardScanner) standIn(name string, data []byte) (string, error) {
	head := string(data[:min(len(data), codec.SniffBytes)])
	// Files that may hold labels are kept, by their name or as short texts. Of a file that is neither that nor an image, only the
	// first bytes are kept.
	switch {
	case listing.MayHoldLabels.MatchString(name):
		return string(data), s.ctx.Err()
	case isImage(name, data):
		return s.addImage(name, head, data)
	case mayBeLabel(data):
		return string(data), s.ctx.Err()
	}
	// The file is no short text, so reading it as a label would fail. The ending makes its stand-in fail too: these bytes are no valid
	// text, even if head has a byte-order mark.
	const notText = "\xff\x00\x00\x00"
	return head + notText, s.ctx.Err()
}

// addImage adds an image to the waiting ones, which it flushes if they fill a batch. It returns the image's reference. head is the
// first bytes of data.
func (s *shardScanner) addImage(name, head string, data []byte) (string, error) {
	// The reference begins with SniffBytes zeros, which head overwrites. So a very short file gives a reference of the same length.
	reference := append(make([]byte, codec.SniffBytes, referenceBytes), referenceMark...)
	copy(reference, head)
	reference = binary.LittleEndian.AppendUint32(reference, uint32(s.part))
	reference = binary.LittleEndian.AppendUint32(reference, uint32(len(s.Images)+len(s.waiting)))
	s.waiting = append(s.waiting, data)
	s.names = append(s.names, name)
	s.waitingBytes += len(data)
	if len(s.waiting) < s.batchSize && s.waitingBytes < mostWaitingBytes {
		return string(reference), nil
	}
	return string(reference), s.flush()
}

// mayBeLabel reports whether a file is a short text. It may have twice the bytes of a cell, as in UTF-16.
func mayBeLabel(data []byte) bool {
	if len(data) > 2*rows.MaxTableCell {
		return false
	}
	text, _ := textfile.Decode("", data) // Reading the file as a label reports any error, with its line.
	return utf8.ValidString(text)
}

// flush passes the waiting images to take, which adds them to s.Images.
func (s *shardScanner) flush() error {
	err := s.take(&s.PartIndex, s.names, s.waiting)
	s.waiting = nil
	s.names = nil
	s.waitingBytes = 0
	return err
}

// FollowReference returns the stored image that a reference stands for, with the size of its box, if that is not empty.
// partAt returns nil for a part that does not exist.
func FollowReference(reference []byte, box image.Rectangle, partAt func(int) *PartIndex) (Stored, error) {
	numberBytes, isReference := strings.CutPrefix(string(reference[min(len(reference), codec.SniffBytes):]), referenceMark)
	if !isReference || len(reference) != referenceBytes {
		return Stored{}, errors.New("it is no image in a supported format")
	}
	part, number := int(binary.LittleEndian.Uint32([]byte(numberBytes))), int(binary.LittleEndian.Uint32([]byte(numberBytes[4:])))
	partIndex := partAt(part)
	if partIndex == nil || number >= len(partIndex.Images) {
		return Stored{}, errors.New("no part has it")
	}
	im := partIndex.Images[number]
	if fault := partIndex.Faults[number]; fault != "" {
		return Stored{}, errors.New(fault)
	}
	if !box.Empty() {
		inside := box.Intersect(image.Rect(0, 0, int(im.Width), int(im.Height)))
		if inside.Empty() {
			return Stored{}, fmt.Errorf("its bounding box %v lies outside its %dx%d pixels", box, im.Width, im.Height)
		}
		im.Width, im.Height = int32(inside.Dx()), int32(inside.Dy())
	}
	return im, nil
}
