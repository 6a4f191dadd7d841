package archive

import (
	"encoding/binary"
	"sort"

	"github.com/parquet-go/parquet-go"
)

// restart is a point in a Snappy block at which decoding can begin, as offsets before (in) and after (out) decompression. The
// reference compressor works on fragments of 64 KiB that do not refer to each other. The format does not promise that, but a
// reference to an earlier fragment makes the decoder fail, and never gives a wrong result.
type restart struct{ in, out int32 }

const snappyFragmentBytes = 64 << 10

// snappyRestarts returns the restarts of a valid block by walking its elements. The last restart is the end of the block.
func snappyRestarts(block []byte) (all []restart) {
	_, in := binary.Uvarint(block)
	out := 0
	for in < len(block) {
		if out%snappyFragmentBytes == 0 {
			all = append(all, restart{int32(in), int32(out)})
		}
		encoded, decoded := snappyElement(block[in:])
		in += encoded
		out += decoded
	}
	return append(all, restart{int32(in), int32(out)})
}

// snappyElement returns the sizes of the element at the beginning of b, before and after decompression. An element is a literal, or
// a copy of earlier output. Its first byte is a tag, with the kind in the low 2 bits and a length in the others.
func snappyElement(b []byte) (encoded, decoded int) {
	const literal, copyWith1ByteOffset, copyWith2ByteOffset = 0, 1, 2
	kind, length := b[0]&3, int(b[0]>>2)
	switch kind {
	case literal:
		const longestInTag = 59 // A larger number says in how many bytes after the tag the length is.
		lengthBytes := 0
		if length > longestInTag {
			var word [4]byte
			lengthBytes = copy(word[:length-longestInTag], b[1:])
			length = int(binary.LittleEndian.Uint32(word[:]))
		}
		decoded = length + 1
		return 1 + lengthBytes + decoded, decoded
	case copyWith1ByteOffset:
		return 2, 4 + length&7 // The other 3 bits belong to the offset.
	case copyWith2ByteOffset:
		return 3, length + 1
	}
	return 5, length + 1 // The offset has 4 bytes.
}

// fragment is a part of a page after decompression.
type fragment struct {
	page *page
	from int32 // from is the offset of data in the decompressed page.
	data []byte
}

// snappyValue decodes only the fragments that hold a value. The tree caches the last result, since it may hold many small images.
func (p *page) snappyValue(v span) ([]byte, error) {
	last := p.chunk.tree.fragment.Load()
	if last != nil && last.page == p && last.from <= v.lo && int(v.hi-last.from) <= len(last.data) {
		return last.data[v.lo-last.from : v.hi-last.from], nil
	}
	from := p.restarts[sort.Search(len(p.restarts), func(i int) bool { return p.restarts[i].out > v.lo })-1]
	to := p.restarts[sort.Search(len(p.restarts), func(i int) bool { return p.restarts[i].out >= v.hi })]
	data, err := p.chunk.read(p.offset+int64(from.in), int64(to.in-from.in))
	if err == nil {
		// A Snappy block begins with its decoded size.
		data, err = parquet.Snappy.Decode(nil, append(binary.AppendUvarint(nil, uint64(to.out-from.out)), data...))
	}
	if err != nil {
		return nil, err
	}
	p.chunk.tree.fragment.Store(&fragment{p, from.out, data})
	return data[v.lo-from.out : v.hi-from.out], nil
}
