package archive

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// Parquet readers decode whole pages, which hold up to a thousand images, but training wants one image of a page at a time.
// So a page is decoded once, to learn where its values lie. After that, an image is read alone if the page is uncompressed or
// uses Snappy, as the pages of pyarrow and Hugging Face do. With other codecs, each read decodes the page, unless the pageCache
// still has it.
//
// A Parquet file is cut into row groups, and each column of a group into pages. A page's definition levels say which of its values are
// null. An indexed page holds positions in the chunk's dictionary page in place of images. p.locate(n) returns where value n of the page p
// lies, and decodes the page on its first call. A damaged page can make it panic, and a deferred asDamage turns that, like any error of
// the parser, into an ErrDamaged.

// chunk is the image column of a row group. Its methods take and return row numbers of the whole file.
type chunk struct {
	tree         *Tree   // tree has the cache of decoded pages, tree.pages.
	file         *mount  // file is the open Parquet file.
	firstRow     int     // firstRow is the number of the group's first row in the file.
	presentLevel int     // presentLevel is the definition level of a value that is not null.
	hasNulls     bool    // hasNulls says that the chunk's statistics count at least one null.
	dictionary   *page   // dictionary is nil if the chunk has none.
	pages        []*page // pages are the data pages, in the order of their rows.
}

// readPageHeaders reads the headers of the pages of a row group with the given number of rows, and sets hasNulls, dictionary and pages.
func (c *chunk) readPageHeaders(meta *format.ColumnMetaData, rows int) error {
	c.hasNulls = meta.Statistics.NullCount > 0
	// The chunk begins with its dictionary page, if it has one. An offset of 0 means that it has none.
	at := meta.DataPageOffset
	if meta.DictionaryPageOffset != 0 {
		at = min(at, meta.DictionaryPageOffset)
	}
	end := c.firstRow + rows
	for row := c.firstRow; row < end; {
		p, err := c.readHeader(at, meta.Codec)
		if err != nil {
			return err
		}
		at = p.offset + p.compressedSize // The next header follows the page's data.
		switch {
		case p.kind == format.DictionaryPage: // A dictionary may have values that no row of this group uses.
			c.dictionary = p
		case p.rows > end-row:
			return errors.New("a page does not fit its row group")
		case p.isIndexed() && c.dictionary == nil:
			return errors.New("a dictionary page is missing")
		default:
			p.firstRow = row
			c.pages = append(c.pages, p)
			row += p.rows
		}
	}
	return nil
}

// readHeader returns the page that begins at an offset of the file. It reads only the header, and checks the sizes that this states.
func (c *chunk) readHeader(at int64, codec format.CompressionCodec) (*page, error) {
	var h format.PageHeader
	rest := io.NewSectionReader(c.file, at, c.file.info.Size()-at)
	in := bufio.NewReaderSize(rest, 512)
	err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(in)).Decode(&h)
	if err != nil {
		return nil, err
	}
	// The header does not state its own length. That is what the buffer has read from the file, less what the decoder has left in it.
	read, _ := rest.Seek(0, io.SeekCurrent) // The position is valid.
	headerBytes := read - int64(in.Buffered())
	// A page has only one of the headers, and the others are zero, so max picks the one that is there.
	v1, v2 := h.DataPageHeader.V, h.DataPageHeaderV2.V
	// A version 2 page begins with its definition levels, uncompressed. The fields offset, compressedSize and expandedSize describe what follows them.
	levels := int64(v2.DefinitionLevelsByteLength)
	p := &page{
		chunk:          c,
		kind:           h.Type,
		codec:          codec,
		encoding:       max(v1.Encoding, v2.Encoding),
		rows:           int(max(v1.NumValues, v2.NumValues, h.DictionaryPageHeader.V.NumValues)),
		nulls:          int(v2.NumNulls),
		offset:         at + headerBytes + levels,
		compressedSize: int64(h.CompressedPageSize) - levels,
		expandedSize:   int64(h.UncompressedPageSize) - levels,
		levelBytes:     levels,
		crc:            uint32(h.CRC),
	}
	// A version 2 page may say that it is not compressed, whatever the chunk's codec is. Valid says that the field is present.
	if v2.IsCompressed.Valid && !v2.IsCompressed.V {
		p.codec = format.Uncompressed
	}
	switch {
	case min(p.levelBytes, p.compressedSize, p.expandedSize) < 0 || p.offset+p.compressedSize > c.file.info.Size():
		return nil, errors.New("a page does not fit its file")
	// Each value of a dictionary takes at least the 4 bytes of its length.
	case p.kind == format.DictionaryPage && int64(p.rows) > p.expandedSize/4:
		return nil, errors.New("a dictionary has more values than fit its page")
	// The limit keeps a small file from taking much memory. Images hardly compress, so a page that is large on disk may stay large.
	case p.expandedSize > p.maxExpandedSize():
		return nil, damagedError{fmt.Errorf("a page expands to %d MiB, and the limit is %d MiB; write the file with smaller row groups", p.expandedSize>>20, p.maxExpandedSize()>>20)}
	}
	return p, nil
}

// pageOf returns the data page that has a row.
func (c *chunk) pageOf(row int) *page {
	next := sort.Search(len(c.pages), func(i int) bool { return c.pages[i].firstRow > row })
	return c.pages[next-1]
}

// holder returns the page that has the bytes of a row's image: its own, or the dictionary.
func (c *chunk) holder(row int) *page {
	p := c.pageOf(row)
	if p.isIndexed() {
		return c.dictionary
	}
	return p
}

// value returns the image of a row, which must not be written to. It is empty for null.
func (c *chunk) value(row int) (data []byte, err error) {
	defer asDamage(&err)
	p := c.pageOf(row)
	v, err := p.locate(row - p.firstRow)
	// An indexed page holds only positions in the dictionary, which has the bytes. It returns such a position as v.lo.
	if err == nil && !v.isNull() && p.isIndexed() {
		position := int(v.lo)
		p = c.dictionary
		v, err = p.locate(position)
	}
	// From here on, p is the page with the image's bytes, and v is their range [lo, hi) in the decoded page.
	if err != nil || v.isNull() || v.lo == v.hi {
		return nil, err
	}
	// If the image lies unchanged in the decompressed page (verbatim), and the page is not cached, only the image is read. If Snappy cannot
	// decode it alone, the whole page is decoded below.
	if p.verbatim && !c.tree.pages.holds(p) {
		switch p.codec {
		case format.Uncompressed:
			return c.read(p.offset+int64(v.lo), int64(v.hi-v.lo))
		case format.Snappy:
			data, err = p.snappyValue(v)
			if err == nil {
				return data, nil
			}
		}
	}
	// use decodes the page unless it is cached. Its memory is valid only during the call, so the image is copied.
	err = c.tree.pages.use(p, func(d *decoded) {
		data = bytes.Clone(d.values[v.lo:v.hi])
	})
	return data, err
}

// read returns n bytes of the file from the offset at.
func (c *chunk) read(at, n int64) ([]byte, error) {
	data := make([]byte, n)
	_, err := c.file.ReadAt(data, at)
	return data, err
}

// nullRows returns the rows without an image. It decodes a page of images only if the file says that it may have such rows.
func (c *chunk) nullRows() (rows []int, err error) {
	defer asDamage(&err)
	for _, p := range c.pages {
		// The header of a version 2 page counts its nulls. A version 1 page (DataPage) has no such count, so it is searched if the
		// chunk's statistics count nulls, or if it holds only positions in the dictionary and is therefore small.
		mayHaveNulls := p.nulls > 0 || p.kind == format.DataPage && (c.hasNulls || p.isIndexed())
		if !mayHaveNulls {
			continue
		}
		for n := range p.rows {
			v, err := p.locate(n)
			if err != nil {
				return nil, err
			}
			if v.isNull() {
				rows = append(rows, p.firstRow+n)
			}
		}
	}
	return rows, nil
}
