package codec

import (
	"bytes"
	"encoding/binary"
)

const (
	longestCode = 16 // bits
	shortCode   = 10 // Codes up to this length are looked up at once.
)

// huffman is a Huffman table of a JPEG file. The low four bits of a symbol count the bits of the value that follows its code.
type huffman struct {
	// short has the code that begins each possible value of the next shortCode bits.
	short   [1 << shortCode]code
	ends    [longestCode + 1]int // ends has the number after the last code of each length.
	offsets [longestCode + 1]int // offsets has, for each length, what to add to a code to get the index of its symbol.
	symbols []uint8
}

// code is a decoded Huffman code: its length in bits and its symbol. The length is 0 if the code is not in the table.
type code struct{ length, symbol uint8 }

// readHuffman reads the counts and the symbols of a table. It returns nil if they are invalid. data begins with 16 bytes, which count
// the codes of 1 to 16 bits, and then has the symbol of each code. rest is what follows the symbols.
func readHuffman(data []byte) (h *huffman, rest []byte) {
	if len(data) < longestCode {
		return nil, nil
	}
	h = &huffman{symbols: data[longestCode:]}
	// The codes are canonical: firstCode is the first code of the current length, and firstSymbol the index of its symbol.
	firstCode, firstSymbol := 0, 0
	for length := 1; length <= longestCode; length++ {
		count := int(data[length-1])
		if firstCode+count > 1<<length || firstSymbol+count > len(h.symbols) {
			return nil, nil
		}
		h.offsets[length] = firstSymbol - firstCode
		h.ends[length] = firstCode + count
		// A short code fills all entries that begin with its bits, whatever their remaining bits are.
		for k := 0; k < count && length <= shortCode; k++ {
			for tail := range 1 << (shortCode - length) {
				h.short[(firstCode+k)<<(shortCode-length)+tail] = code{uint8(length), h.symbols[firstSymbol+k]}
			}
		}
		firstCode = 2 * (firstCode + count)
		firstSymbol += count
	}
	return h, h.symbols[firstSymbol:]
}

// long decodes the code in the top bits of window, given that it is longer than shortCode.
func (h *huffman) long(window uint64) code {
	for length := shortCode + 1; length <= longestCode; length++ {
		if number := int(window >> (64 - length)); number < h.ends[length] {
			return code{uint8(length), h.symbols[number+h.offsets[length]]}
		}
	}
	return code{}
}

// bits reads the entropy-coded data of a scan. An MCU, or minimum coded unit, is the group of blocks that is coded together.
type bits struct {
	data []byte // data is padded, so that an MCU which begins within it can be read without checks.
	// at is the position and end the length of the data, both in bits.
	at, end uint
	invalid bool // whether a code was missing from its table
}

// newBits returns a reader of the coded data up to the next segment, without stuffed bytes and restart markers.
func newBits(coded []byte) *bits {
	const padding = 12*64*4 + 8 // An MCU has up to 12 blocks of 64 coefficients, each in under 4 bytes.
	data := make([]byte, 0, len(coded)+padding)
	for len(coded) > 0 {
		plain, rest, _ := bytes.Cut(coded, []byte{0xff})
		data = append(data, plain...)
		// After 0xff, a 0 stands for the byte 0xff itself, and a restart marker is dropped. Any other marker ends the data.
		if len(rest) == 0 {
			break
		}
		isStuffed := rest[0] == 0
		isRestart := rest[0]&^7 == markRestart // There are eight restart markers.
		if !isStuffed && !isRestart {
			break
		}
		if isStuffed {
			data = append(data, 0xff)
		}
		coded = rest[1:]
	}
	return &bits{data: data[:len(data)+padding], end: 8 * uint(len(data))}
}

func (b *bits) failed() bool { return b.invalid || b.at > b.end }

// align skips the bits that pad the data before a restart marker.
func (b *bits) align() { b.at = (b.at + 7) &^ 7 }

// window returns at least the next 57 bits, from the top.
func (b *bits) window() uint64 { return binary.BigEndian.Uint64(b.data[b.at/8:]) << (b.at % 8) }

// difference reads by how much a DC coefficient differs from the last one.
func (b *bits) difference(h *huffman) int64 {
	window := b.window()
	c := h.short[window>>(64-shortCode)]
	if c.length == 0 {
		c = h.long(window)
	}
	size := c.symbol & 15
	b.invalid = b.invalid || c.length == 0
	b.at += uint(c.length + size)
	value := int64(window << c.length >> (64 - size)) // These are the size bits after the code.
	// As JPEG codes values, one whose top bit is 0 is negative. With 2 bits, 00 is -3, 01 is -2, 10 is 2 and 11 is 3.
	if 2*value < 1<<size {
		value -= 1<<size - 1
	}
	return value
}

// skipAC passes over the AC coefficients of a block.
func (b *bits) skipAC(h *huffman) {
	const (
		endOfBlock = 0
		windowBits = 57               // window returns at least this many valid bits.
		mostBits   = longestCode + 15 // This is the length of the longest code with its value.
	)
	window, used := b.window(), uint(0) // used counts the bits that have left the window, and are not yet added to b.at.
	for k := 1; k < BlockSide*BlockSide; k++ {
		// The window is refilled if it may lack the bits of one more code with its value.
		if used > windowBits-mostBits {
			b.at += used
			window = b.window()
			used = 0
		}
		c := h.short[window>>(64-shortCode)]
		if c.length == 0 {
			c = h.long(window)
			b.invalid = b.invalid || c.length == 0
		}
		// The mask changes nothing, but spares the shift a check of its range.
		length := uint(c.length+c.symbol&15) & 63
		window <<= length
		used += length
		if c.symbol == endOfBlock {
			break
		}
		// The high four bits of the symbol count the zero coefficients that are skipped.
		k += int(c.symbol >> 4)
	}
	b.at += used
}
