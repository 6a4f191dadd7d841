package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
)

// This file decodes the pages of a Parquet file's image column. A data page has one value, an image or null, for each of its rows. With
// dictionary encoding, it has indices into the chunk's dictionary page instead, whose "rows" are the images. A page holds many images,
// but training reads them one at a time. So the first decoding of a page records where its values lie, and chunk (parquetchunk.go)
// then reads a value alone if the codec allows that.

// page is a Parquet page of a chunk, which is the image column of one row group. Its methods do not check lengths that the file
// states, so a damaged page can make them panic. Their callers defer asDamage, which turns the panic into an error.
type page struct {
	chunk    *chunk
	kind     format.PageType // kind is DataPage (version 1), DataPageV2 or DictionaryPage.
	codec    format.CompressionCodec
	encoding format.Encoding
	crc      uint32 // crc is the checksum of the stored page, or 0 if it has none.

	firstRow int // firstRow counts from the beginning of the file.
	rows     int
	nulls    int // nulls counts the null values. Only the header of a version 2 page has this count.

	offset         int64 // offset is where the compressed part begins in the file.
	compressedSize int64
	expandedSize   int64 // expandedSize is the number of bytes to which that part expands.
	levelBytes     int64 // levelBytes is the number of bytes before that part: the definition levels of a version 2 page.

	mu       sync.Mutex // mu guards the first decoding, which sets the following fields.
	spans    []span     // spans has the position of each row's value.
	verbatim bool       // verbatim says that the spans are also offsets in the decompressed page, so a value can be read alone.
	// restarts are the points in a Snappy page at which decompression can begin, so that a value needs only a piece of the page.
	restarts []restart
}

// span is the byte range of a value in its decoded page. With dictionary encoding, lo is the value's index in the dictionary
// instead. lo is -1 for null.
type span struct{ lo, hi int32 }

func (s span) isNull() bool { return s.lo < 0 }

// decoded is a page in memory. Its buffers can be reused for another page.
type decoded struct {
	stored   []byte // stored is the page as it lies in the file, without its header.
	buffer   []byte // buffer receives the decompressed bytes.
	spans    []span // spans has the position of each row's value.
	values   []byte // values is the data that the spans point into.
	verbatim bool   // verbatim says that values is the decompressed page itself.
}

// isIndexed reports whether the values of a page are indices into the dictionary.
func (p *page) isIndexed() bool {
	//lint:ignore SA1019 files of format version 1 have this encoding
	return p.encoding == format.RLEDictionary || p.encoding == format.PlainDictionary
}

// maxExpandedSize returns the bytes to which a page may expand. Images hardly compress, so a large page is as large on disk.
func (p *page) maxExpandedSize() int64 { return max(MaxBytes, 2*p.compressedSize) }

// memoryToDecode returns the bytes that decoding a page needs.
func (p *page) memoryToDecode() int64 {
	if p.codec == format.Uncompressed {
		return p.compressedSize
	}
	return p.compressedSize + p.expandedSize
}

// memoryToRead returns the bytes that reading a value needs now, which are none unless the whole page must be decoded.
// It waits for a first decoding that has begun.
func (p *page) memoryToRead() int64 {
	p.mu.Lock()
	readsAlone := p.verbatim && (p.codec == format.Uncompressed || p.codec == format.Snappy)
	p.mu.Unlock()
	// A page in the cache of decoded pages (tree.pages) needs no further memory.
	if readsAlone || p.chunk.tree.pages.holds(p) {
		return 0
	}
	return p.memoryToDecode()
}

// locate returns where value n of a page lies, counted from 0. The first call decodes the page, and keeps the positions of all its values.
func (p *page) locate(n int) (span, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spans != nil {
		return p.spans[n], nil
	}
	if p.isIndexed() { // Such a page is small, and must not push its dictionary out of the cache.
		var d decoded
		err := p.decode(&d)
		if err != nil {
			return span{}, err
		}
		p.spans = d.spans
		return p.spans[n], nil
	}
	// pages is the tree's cache of decoded pages. It decodes p unless it has it, and lends it to the function.
	// The spans may be kept, since decode allocates them anew each time. The buffers of d may not.
	err := p.chunk.tree.pages.use(p, func(d *decoded) {
		p.spans = d.spans
		p.verbatim = d.verbatim
		if p.codec == format.Snappy {
			p.restarts = snappyRestarts(d.stored[p.levelBytes:])
		}
	})
	if err != nil {
		return span{}, err
	}
	return p.spans[n], nil
}

// decode reads a page into d, and finds its values. It reuses the buffers of d, and does not change p.
func (p *page) decode(d *decoded) error {
	data, err := p.decompress(d)
	if err != nil {
		return err
	}
	// The definition levels say which values are null. A version 2 page stores them before the compressed part, and a version 1
	// page at the beginning of that part.
	levels := d.stored[:p.levelBytes]
	start := 0 // where the values begin in data
	// presentLevel is the level of a value that is not null. If it is 0, the column has no nulls and no levels.
	if p.kind == format.DataPage && p.chunk.presentLevel > 0 {
		at := lengthPrefixed(data, 0)
		levels = data[at.lo:at.hi]
		start = int(at.hi)
	}
	// The levels are run-length encoded. Decoded, they are one byte for each row.
	levels, err = (&rle.Encoding{BitWidth: bits.Len(uint(p.chunk.presentLevel))}).DecodeLevels(nil, levels)
	if err != nil {
		return err
	}
	present, err := p.findValues(d, data, start)
	if err != nil {
		return err
	}
	// A null has no entry in present, so the rows that are not null take its entries in order.
	spans := make([]span, p.rows)
	for i := range spans {
		if isNull := len(levels) > 0 && int(levels[i]) < p.chunk.presentLevel; isNull {
			spans[i].lo = -1
			continue
		}
		spans[i] = present[0]
		present = present[1:]
	}
	d.spans = spans
	return nil
}

// decompress reads a page into the buffers of d, and returns its compressed part after decompression.
func (p *page) decompress(d *decoded) ([]byte, error) {
	d.stored = resized(d.stored, p.levelBytes+p.compressedSize)
	_, err := p.chunk.file.ReadAt(d.stored, p.offset-p.levelBytes)
	if err != nil {
		return nil, err
	}
	data := d.stored[p.levelBytes:]
	// Snappy data begins with its decoded size, which must be the one that the header states.
	snappySize, _ := binary.Uvarint(data)
	wrongSize := p.codec == format.Snappy && snappySize != uint64(p.expandedSize)
	if wrongSize || p.crc != 0 && p.crc != crc32.ChecksumIEEE(d.stored) {
		return nil, errors.New("a page has the wrong size or checksum")
	}
	if p.codec != format.Uncompressed {
		// The spare byte lets a streaming decoder reach the end of its input without growing the buffer.
		d.buffer = resized(d.buffer, p.expandedSize+1)
		data, err = parquet.LookupCompressionCodec(p.codec).Decode(d.buffer[:0], data)
	}
	// Without spare capacity, a damaged length causes a panic, and cannot reach the old bytes of a reused buffer.
	return slices.Clip(data), err
}

// resized returns a buffer of n bytes. A new one has room to spare, since the pages of a dataset differ a little in size.
func resized(buffer []byte, n int64) []byte {
	if int64(cap(buffer)) < n {
		return make([]byte, n, n+n/4)
	}
	return buffer[:n]
}

// findValues returns the spans of the values that are not null, which begin at data[start]. It sets d.values and d.verbatim.
func (p *page) findValues(d *decoded, data []byte, start int) (present []span, err error) {
	d.values = data
	d.verbatim = true
	// A page without values has only nulls. An indexed page has positions in the dictionary. In the plain encoding, each value
	// follows its length in 4 bytes.
	switch {
	case start == len(data):
		return nil, nil
	case p.isIndexed():
		indices, err := new(rle.DictionaryEncoding).DecodeInt32(nil, data[start:])
		for _, index := range indices {
			present = append(present, span{lo: index})
		}
		return present, err
	case p.encoding == format.Plain:
		for at := start; at+4 <= len(data) && len(present) < p.rows; {
			v := lengthPrefixed(data, at)
			present = append(present, v)
			at = int(v.hi)
		}
		return present, nil
	}
	return p.findWithLibrary(d, data, start)
}

// findWithLibrary is findValues for all other encodings, which the Parquet module decodes. If the values lie unchanged at the end of
// the page, as with DELTA_LENGTH_BYTE_ARRAY, they can later be read from there.
func (p *page) findWithLibrary(d *decoded, data []byte, start int) (present []span, err error) {
	encoding := parquet.LookupEncoding(p.encoding)
	if int64(encoding.EstimateDecodeByteArraySize(data[start:])) > p.maxExpandedSize() {
		return nil, damagedError{fmt.Errorf("a page expands beyond the limit of %d MiB; write the file with smaller row groups", p.maxExpandedSize()>>20)}
	}
	values, offsets, err := encoding.DecodeByteArray(nil, data[start:], nil)
	if err != nil {
		return nil, err
	}
	shift := int32(len(data) - len(values)) // where the values begin in d.values
	// Values that the encoding has changed exist only in the decoder's output, so the spans must point into that.
	if !bytes.HasSuffix(data, values) {
		d.values = slices.Clip(values)
		d.verbatim = false
		shift = 0
	}
	// Value i-1 lies between offsets[i-1] and offsets[i] in values.
	for i := 1; i < len(offsets); i++ {
		present = append(present, span{shift + int32(offsets[i-1]), shift + int32(offsets[i])})
	}
	return present, nil
}

// lengthPrefixed returns the span of the value whose length is stored in the 4 bytes at data[at]. It panics if data is too short.
func lengthPrefixed(data []byte, at int) span {
	value := data[at+4:][:binary.LittleEndian.Uint32(data[at:])]
	return span{int32(at + 4), int32(at + 4 + len(value))}
}
