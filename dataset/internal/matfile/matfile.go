package matfile

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf16"
)

// Limits of a file. The index of Cars196 has 8 MB unpacked.
const (
	maxBytes = 32 << 20 // size of the file, and total size that its variables unpack to
	maxDepth = 8        // nesting depth of arrays
)

// The header ends with the version, and with the letters MI as a number, which show the order of bytes.
const (
	headerBytes   = 128
	versionOffset = 124
	orderOffset   = 126
	version5      = 0x0100
)

// The types of elements.
const (
	typeInt8       = 1
	typeUint8      = 2
	typeInt16      = 3
	typeUint16     = 4
	typeInt32      = 5
	typeUint32     = 6
	typeSingle     = 7
	typeDouble     = 9
	typeInt64      = 12
	typeUint64     = 13
	typeMatrix     = 14
	typeCompressed = 15
	typeUTF8       = 16
	typeUTF16      = 17
)

// Classes of matrices. The class is a matrix's type in MATLAB, whereas the type of an element says how its bytes are stored.
const (
	classCell   = 1
	classStruct = 2
	classChar   = 4
	classDouble = 6  // the first numeric class
	classUint64 = 15 // the last numeric class
)

var errDamaged = errors.New("it is damaged, or no file of MATLAB 5 to 7; unpack the whole archive again")

// Read returns the variables of a file by their names. A single number is a float64, any other numeric array a []float64 in
// column-major order, a line of text a string, a cell array a []any, a struct array a []map[string]any, and everything else nil.
func Read(r io.Reader) (vars map[string]any, err error) {
	b, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	switch {
	case err != nil:
		return nil, err
	case bytes.HasPrefix(b, []byte("MATLAB 7.3")):
		return nil, errors.New("it is a MATLAB 7.3 file; save it again in MATLAB with the option -v7")
	case len(b) < headerBytes || len(b) > maxBytes:
		return nil, errDamaged
	}
	p := &parser{order: binary.LittleEndian, bytesLeft: maxBytes}
	if b[orderOffset] == 'M' {
		p.order = binary.BigEndian
	}
	if p.order.Uint16(b[versionOffset:]) != version5 || p.order.Uint16(b[orderOffset:]) != 'M'<<8|'I' {
		return nil, errDamaged
	}
	defer func() {
		// The parser relies on Go's bounds checks: it panics at a length that leads out of the data, or at too few parts.
		if recover() != nil {
			vars, err = nil, errDamaged
		}
		// unpack also panics at the limit of bytes, which gets a more exact error.
		if p.bytesLeft < 0 {
			vars, err = nil, fmt.Errorf("it unpacks to more than %d bytes; this is no index", maxBytes)
		}
	}()
	vars = map[string]any{}
	for _, e := range p.splitElements(b[headerBytes:]) {
		if e.typ == typeCompressed {
			e = p.unpack(e.data)
		}
		name, value := p.matrix(e, 0)
		vars[name] = value
	}
	return vars, nil
}

// parser reads one file. Its methods panic where the file contradicts itself.
type parser struct {
	order     binary.ByteOrder
	bytesLeft int // bytes that may still be unpacked
}

// element is one tagged piece of data.
type element struct {
	typ  uint32
	data []byte
}

// splitElements cuts data into its elements, which share its memory.
func (p *parser) splitElements(b []byte) (elements []element) {
	for len(b) > 0 {
		// A tag has two words of 4 bytes: the type and the length n. The data is b[begin:begin+n], and the next tag starts at end.
		typ, begin, n := p.order.Uint32(b), 8, int(p.order.Uint32(b[4:]))
		end := begin + n
		// In a small element, the length is the upper half of the first word, and the second word has up to 4 bytes of data.
		if small := int(typ >> 16); small != 0 {
			typ &= 0xffff
			begin, n, end = 4, small, 8
		} else if typ != typeCompressed {
			end = begin + (n+7)&^7 // Data that is not compressed is padded to a multiple of 8 bytes.
		}
		// The slice expressions panic if the data of a small element is longer than its word.
		elements = append(elements, element{typ, b[:end][begin : begin+n : end]})
		b = b[end:]
	}
	return elements
}

// unpack returns the first element in compressed data.
func (p *parser) unpack(b []byte) element {
	z, err := zlib.NewReader(bytes.NewReader(b))
	if err != nil {
		panic(errDamaged)
	}
	data, err := io.ReadAll(io.LimitReader(z, int64(p.bytesLeft)+1))
	p.bytesLeft -= len(data)
	if err != nil || p.bytesLeft < 0 {
		panic(errDamaged)
	}
	return p.splitElements(data)[0]
}

// matrix reads a matrix. Its parts are the flags (0), the dimensions (1) and the name (2), and then its content. The flags have 8 bytes,
// and the lowest byte of their first word is the class. depth is the number of cells and structs around the matrix.
func (p *parser) matrix(e element, depth int) (name string, value any) {
	if e.typ != typeMatrix || depth > maxDepth {
		panic(errDamaged)
	}
	parts := p.splitElements(e.data)
	if len(parts) < 4 || len(parts[0].data) != 8 {
		return "", nil // empty, or of a class with other parts
	}
	// The first dimension counts the rows. Only text of at most one row is read.
	dimensions, content := p.numbers(parts[1]), parts[3:]
	switch class := p.order.Uint32(parts[0].data) & 0xff; {
	case class == classCell:
		value = p.matrices(content, depth)
	case class == classStruct && len(content) >= 2:
		value = p.structs(content, depth)
	case class == classChar && len(dimensions) > 0 && dimensions[0] <= 1:
		value = p.text(content[0])
	case class >= classDouble && class <= classUint64:
		numbers := p.numbers(content[0]) // imaginary parts may follow
		value = numbers
		if len(numbers) == 1 {
			value = numbers[0]
		}
	}
	return string(parts[2].data), value
}

// matrices returns the values of the matrices inside a cell or struct array, which has the given depth. It drops their names.
func (p *parser) matrices(elements []element, depth int) []any {
	values := make([]any, len(elements))
	for i, e := range elements {
		_, values[i] = p.matrix(e, depth+1)
	}
	return values
}

// structs reads a struct array. content[0] has the number of bytes of each field name, and content[1] the names, padded with zeros to
// that length. A matrix for each field follows: first for all fields of the first struct, then for those of the second, and so on.
func (p *parser) structs(content []element, depth int) []map[string]any {
	var fields []string
	for name := range slices.Chunk(content[1].data, int(p.numbers(content[0])[0])) {
		name, _, _ = bytes.Cut(name, []byte{0})
		fields = append(fields, string(name))
	}
	values := p.matrices(content[2:], depth)
	list := make([]map[string]any, len(values)/len(fields))
	for i := range list {
		list[i] = map[string]any{}
		for k, name := range fields {
			list[i][name] = values[i*len(fields)+k]
		}
	}
	return list
}

// text decodes characters. Unless they are UTF-8, they are stored as numbers, each of which is a code unit of UTF-16.
func (p *parser) text(e element) string {
	if e.typ == typeUTF8 {
		return string(e.data)
	}
	var units []uint16
	for _, v := range p.numbers(e) {
		units = append(units, uint16(int(v)))
	}
	return string(utf16.Decode(units))
}

// numbers returns the numbers of an element, which may have a smaller type than their matrix; nil if it has none.
func (p *parser) numbers(e element) []float64 {
	switch e.typ {
	case typeInt8:
		return decode[int8](p.order, e.data)
	case typeUint8:
		return decode[uint8](p.order, e.data)
	case typeInt16:
		return decode[int16](p.order, e.data)
	case typeUint16, typeUTF16:
		return decode[uint16](p.order, e.data)
	case typeInt32:
		return decode[int32](p.order, e.data)
	case typeUint32:
		return decode[uint32](p.order, e.data)
	case typeSingle:
		return decode[float32](p.order, e.data)
	case typeDouble:
		return decode[float64](p.order, e.data)
	case typeInt64:
		return decode[int64](p.order, e.data)
	case typeUint64:
		return decode[uint64](p.order, e.data)
	}
	return nil
}

// decode reads data as numbers of the type T, and converts them. Bytes that are left over at the end are ignored.
func decode[T int8 | uint8 | int16 | uint16 | int32 | uint32 | int64 | uint64 | float32 | float64](order binary.ByteOrder, data []byte) []float64 {
	values := make([]T, len(data)/binary.Size(T(0)))
	if _, err := binary.Decode(data, order, values); err != nil {
		return nil
	}
	numbers := make([]float64, len(values))
	for i, v := range values {
		numbers[i] = float64(v)
	}
	return numbers
}
