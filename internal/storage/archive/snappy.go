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

// snappyRestarts returns the restarts of a valid block by walking its elements. The last restart is the end of the block.
func snappyRestarts(block []byte) (all []restart) {
	_, in := binary.Uvarint(block)
	out := 0
	for in < len(block) {
		if out%(64<<10) == 0 {
			all = append(all, restart{int32(in), int32(out)})
		}
		switch kind, n := int(block[in]&3), int(block[in]>>2); kind {
		case 0: // a literal, whose length follows the tag if it is large
			if n >= 60 {
				var length [4]byte
				in += copy(length[:n-59], block[in+1:])
				n = int(binary.LittleEndian.Uint32(length[:]))
			}
			in, out = in+n+2, out+n+1
		case 1: // copies, with an offset of 1, 2 or 4 bytes
			in, out = in+2, out+4+n&7
		default:
			in, out = in+2*kind-1, out+n+1
		}
	}
	return append(all, restart{int32(in), int32(out)})
}

// fragment is a part of a page after decompression.
type fragment struct {
	page *page
	from int32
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
	data, err := p.chunk.read(p.at+int64(from.in), int64(to.in-from.in))
	if err == nil {
		data, err = parquet.Snappy.Decode(nil, append(binary.AppendUvarint(nil, uint64(to.out-from.out)), data...))
	}
	if err != nil {
		return nil, err
	}
	p.chunk.tree.fragment.Store(&fragment{p, from.out, data})
	return data[v.lo-from.out : v.hi-from.out], nil
}
