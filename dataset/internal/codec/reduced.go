package codec

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/color"
)

// This file decodes a JPEG file at an eighth of its size. JPEG stores each block of 8 x 8 samples as 64 frequency coefficients. The first,
// the DC coefficient, gives the block's mean, and the other 63, the AC coefficients, are skipped. A file is a list of segments, each with
// a marker. A frame header gives the size and the colour components, and a scan has the coded blocks. The blocks are coded in minimum
// coded units (MCUs), each of which has the blocks of all components for one rectangle of the image.

// BlockSide is the side of a block of a JPEG file, in pixels.
const BlockSide = 8

// The markers of a JPEG file (ITU-T T.81, table B.1).
const (
	markBaseline    = 0xc0 // This marker and the next two begin a frame header.
	markExtended    = 0xc1
	markProgressive = 0xc2
	markHuffman     = 0xc4
	markRestart     = 0xd0 // The next seven are restart markers too.
	markScan        = 0xda
	markQuantizers  = 0xdb // quantisation tables
	markInterval    = 0xdd // the restart interval
	markApplication = 0xe0
	markAdobe       = 0xee
)

// component is a colour component of a JPEG file.
type component struct {
	id, quantizer uint8    // the ID by which a scan names the component, and the number of its quantisation table
	across, down  int      // numbers of the component's blocks in a minimum coded unit (MCU)
	dc, ac        *huffman // the Huffman tables of the DC and of the AC coefficients
	means         []uint8  // means has a value for each block, row by row.
	stride        int      // the number of blocks in a row of means
}

// frame is what the segments before the first scan say.
type frame struct {
	size            image.Point
	progressive     bool
	components      []component
	quantizers      [4]int         // step of the DC coefficient in each quantisation table
	tables          [2][4]*huffman // by kind (0 for DC and 1 for AC coefficients), and by number
	restartInterval int            // restartInterval counts the MCUs between two restart markers, or is 0.
}

// DecodeBlockMeans decodes a JPEG file to one pixel for each block, from the DC coefficients alone, and returns the file's own size too.
// It computes with integers. It returns nil for other formats, for rare kinds of JPEG such as CMYK, for a file whose shorter side is below
// leastSide, and for most damage.
func DecodeBlockMeans(data []byte, leastSide int) (*image.RGBA, image.Point) {
	var f frame
	data, isJPEG := bytes.CutPrefix(data, []byte("\xff\xd8")) // the marker "start of image"
	// A segment has 0xff, its marker, and two bytes with its length, which counts these two and the content.
	for isJPEG && len(data) >= 4 && data[0] == 0xff {
		marker, end := data[1], 2+int(binary.BigEndian.Uint16(data[2:]))
		if end < 4 || end > len(data) {
			break
		}
		segment, rest := data[4:end], data[end:]
		if marker == markScan { // Only the first scan is decoded.
			if f.components == nil || !f.decodeFirstScan(segment, rest) {
				break
			}
			return f.pixels(), f.size
		}
		if !f.readSegment(marker, segment) {
			break
		}
		// A small file is given up as soon as its size is known, which saves building its Huffman tables.
		if f.components != nil && min(f.size.X, f.size.Y) < max(1, leastSide) {
			break
		}
		data = rest
	}
	return nil, image.Point{}
}

// readSegment reads a segment that precedes the first scan, and reports whether decoding can go on.
func (f *frame) readSegment(marker byte, segment []byte) bool {
	switch marker {
	case markBaseline, markExtended, markProgressive:
		f.progressive = marker == markProgressive
		return f.components == nil && f.readComponents(segment) // A second frame is refused.
	case markHuffman:
		return f.readTables(segment)
	case markQuantizers:
		const tableBytes = 1 + BlockSide*BlockSide
		// A table begins with a byte that is its number, from 0 to 3, if its steps have 8 bits. Only such tables are accepted.
		// The first step is that of the DC coefficient.
		for ; len(segment) >= tableBytes && segment[0] < 4; segment = segment[tableBytes:] {
			f.quantizers[segment[0]] = int(segment[1])
		}
		return len(segment) == 0
	case markInterval:
		if len(segment) == 2 {
			f.restartInterval = int(binary.BigEndian.Uint16(segment))
		}
		return len(segment) == 2
	case markAdobe:
		const transform = 11 // This byte is 0 if the components are not YCbCr.
		return len(segment) <= transform || segment[transform] != 0
	}
	// Application segments and comments are skipped. Any other marker belongs to a kind of JPEG that is not supported.
	return marker >= markApplication && marker != 0xff
}

// readComponents reads the header of a frame: the precision, which must be 8 bits, the height, the width, the number of components,
// and three bytes for each. It accepts grey and YCbCr files with sampling factors of 1 or 2.
func (f *frame) readComponents(segment []byte) bool {
	if len(segment) < 6 || segment[0] != 8 || len(segment) != 6+3*int(segment[5]) {
		return false
	}
	f.size = image.Pt(int(binary.BigEndian.Uint16(segment[3:])), int(binary.BigEndian.Uint16(segment[1:])))
	// A component's bytes are its ID, its horizontal and vertical sampling factors in 4 bits each, and its quantisation table.
	for rest := segment[6:]; len(rest) > 0; rest = rest[3:] {
		c := component{id: rest[0], across: int(rest[1] >> 4), down: int(rest[1] & 15), quantizer: rest[2]}
		if min(c.across, c.down) < 1 || max(c.across, c.down) > 2 || c.quantizer > 3 {
			return false
		}
		f.components = append(f.components, c)
	}
	if int64(f.size.X)*int64(f.size.Y) > maxPixels {
		return false
	}
	if len(f.components) == 1 { // A single component is not interleaved.
		f.components[0].across = 1
		f.components[0].down = 1
		return true
	}
	// Components with the IDs R, G and B are not YCbCr.
	return len(f.components) == 3 && f.components[0].id != 'R'
}

// readTables reads a segment of Huffman tables. Kind 0 is for DC coefficients, and kind 1 for AC coefficients.
func (f *frame) readTables(segment []byte) bool {
	for len(segment) > 0 {
		// A table begins with a byte that has its kind and its number. readHuffman returns nil for an invalid table.
		kind, number := segment[0]>>4, segment[0]&15
		table, rest := readHuffman(segment[1:])
		if table == nil || kind > 1 || number > 3 {
			return false
		}
		f.tables[kind][number] = table
		segment = rest
	}
	return true
}

// blocksPerUnit returns the size of an MCU in each direction, in blocks of the component with the finest sampling.
func (f *frame) blocksPerUnit() (across, down int) {
	for _, c := range f.components {
		across = max(across, c.across)
		down = max(down, c.down)
	}
	return across, down
}

// decodeFirstScan decodes the first scan, which must have all components, and reports whether it has succeeded. coded is the rest of
// the file. In a progressive file, the scan has only the high bits of the DC coefficients.
func (f *frame) decodeFirstScan(header, coded []byte) bool {
	// The header has the number of components, an ID and the table numbers for each, the first and the last coefficient of the scan,
	// and the number of low bits that it leaves out.
	n := len(f.components)
	if len(header) != 4+2*n || int(header[0]) != n {
		return false
	}
	firstCoefficient, lowBits := header[1+2*n], header[3+2*n]
	// The scan must begin with the DC coefficient. If it lacks more than 3 bits, the means would be too coarse.
	if firstCoefficient != 0 || lowBits > 3 {
		return false
	}
	across, down := f.blocksPerUnit()
	columns, rows := ceilDiv(f.size.X, BlockSide*across), ceilDiv(f.size.Y, BlockSide*down) // of MCUs
	// An MCU takes at least one bit, so this test keeps a short file from causing a large allocation.
	if columns*rows > 8*len(coded) {
		return false
	}
	for k := range f.components {
		c := &f.components[k]
		id, tables := header[1+2*k], header[2+2*k]
		// The high 4 bits of tables have the number of the DC table, and the low ones that of the AC table.
		c.dc = f.tables[0][tables>>4&3]
		c.ac = f.tables[1][tables&3]
		// The first scan of a progressive file has no AC coefficients.
		lacksTable := c.dc == nil || (c.ac == nil && !f.progressive)
		if id != c.id || lacksTable {
			return false
		}
		c.stride = columns * c.across
		c.means = make([]uint8, c.stride*rows*c.down)
	}
	return f.decodeUnits(newBits(coded), columns, rows, lowBits)
}

// decodeUnits fills the means of all components. lowBits is the number of bits that the coefficients lack. in is the scan's
// coded data, without restart markers, and columns and rows count MCUs. It returns false if the data is invalid or too short.
func (f *frame) decodeUnits(in *bits, columns, rows int, lowBits uint8) bool {
	// lastDC has the previous DC coefficient of each component, since the file codes differences. A restart marker resets it.
	var lastDC [3]int64
	for unit := range columns * rows {
		if f.restartInterval > 0 && unit%f.restartInterval == 0 {
			in.align() // The data before a restart marker is padded to a whole byte.
			lastDC = [3]int64{}
		}
		column, row := unit%columns, unit/columns
		for k := range f.components {
			c := &f.components[k]
			for y := range c.down {
				for x := range c.across {
					lastDC[k] += in.difference(c.dc)
					if !f.progressive {
						in.skipAC(c.ac)
					}
					// With the high bits h, the coefficient is from h<<lowBits to (h+1)<<lowBits - 1. doubled is the sum of these
					// ends, which is twice their middle.
					doubled := (2*lastDC[k]+1)<<lowBits - 1
					// The mean of a block is an eighth of its DC coefficient, plus 128. The shift by 4 also undoes the doubling, with rounding.
					mean := 128 + (doubled*int64(f.quantizers[c.quantizer])+BlockSide)>>4
					c.means[(row*c.down+y)*c.stride+column*c.across+x] = uint8(min(max(mean, 0), 255))
				}
			}
		}
		if in.failed() { // The reads above return no errors, so they are checked once for each MCU.
			return false
		}
	}
	return true
}

// pixels converts the means to RGB, with one pixel for each block. Subsampled components are repeated.
func (f *frame) pixels() *image.RGBA {
	img := image.NewRGBA(image.Rect(0, 0, ceilDiv(f.size.X, BlockSide), ceilDiv(f.size.Y, BlockSide)))
	across, down := f.blocksPerUnit()
	out := img.Pix
	for y := range img.Rect.Dy() {
		for x := range img.Rect.Dx() {
			yCbCr := [3]uint8{0, 128, 128} // A grey file keeps these neutral values of Cb and Cr.
			for k := range f.components {
				c := &f.components[k]
				// across and down are 1 or 2, so the shifts divide by them.
				row, column := (y*c.down)>>(down-1), (x*c.across)>>(across-1)
				yCbCr[k] = c.means[row*c.stride+column]
			}
			out[0], out[1], out[2] = color.YCbCrToRGB(yCbCr[0], yCbCr[1], yCbCr[2])
			out[3] = 0xff
			out = out[4:]
		}
	}
	return img
}

// ceilDiv returns length divided by size, rounded up.
func ceilDiv(length, size int) int { return (length + size - 1) / size }
