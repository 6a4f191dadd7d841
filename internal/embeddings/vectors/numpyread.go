package vectors

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"unicode/utf8"

	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// This file reads an index, which is a file of embeddings, in NumPy's format. It holds two arrays, one behind the other, each with a
// header: the vectors, and the JSON text of their Table. The "it" of the errors is that file.

// The entries of an array's header, as any program may spell them. NumPy writes it as
//
//	{'descr': '<f4', 'fortran_order': False, 'shape': (1000, 128), }
//
// The groups of numpyType are the byte order, the kind and its number. Big-endian types (>) do not match. The groups of numpyShape
// are the two extents, which may be empty.
var (
	numpyType    = regexp.MustCompile(`['"]descr['"]\s*:\s*['"]([<|=]?)([a-zA-Z])(\d{1,12})['"]`)
	numpyFortran = regexp.MustCompile(`['"]fortran_order['"]\s*:\s*True`)
	numpyShape   = regexp.MustCompile(`['"]shape['"]\s*:\s*\(\s*(\d{0,18})\s*,?\s*(\d{0,9})\s*,?\s*\)`)
)

// array is where and how a file holds an array of up to two dimensions.
type array struct {
	kind       string // NumPy's letter for the element type, such as f
	typeNumber int64  // number after that letter: the bytes of a number, or the characters of a string
	fortran    bool   // whether the columns are contiguous instead of the rows
	rows, dim  int64  // 1 and 0 where the array has fewer dimensions
	start      int64  // offset of the values in the file
}

// readArrayHeader reads the header of the array at an offset, in any version of NumPy's format.
func readArrayHeader(f io.ReaderAt, offset int64) (a array, err error) {
	const magic, maxHeaderBytes = "\x93NUMPY", 1 << 16
	var prefix [12]byte
	if _, err := f.ReadAt(prefix[:], offset); err != nil {
		return a, fmt.Errorf("it ends before its arrays do: %w", err)
	}
	// The magic string is followed by two bytes of version and by the header's length, which has 2 bytes in version 1, and 4 later.
	prefixBytes, length := int64(10), int64(binary.LittleEndian.Uint16(prefix[8:]))
	if majorVersion := prefix[len(magic)]; majorVersion > 1 {
		prefixBytes, length = 12, int64(binary.LittleEndian.Uint32(prefix[8:]))
	}
	if string(prefix[:len(magic)]) != magic || length > maxHeaderBytes {
		return a, errors.New("it does not hold an array of NumPy where it should")
	}
	header := make([]byte, length)
	if _, err := f.ReadAt(header, offset+prefixBytes); err != nil {
		return a, fmt.Errorf("it ends before its arrays do: %w", err)
	}
	typeMatch, shape := numpyType.FindSubmatch(header), numpyShape.FindSubmatch(header)
	if typeMatch == nil || shape == nil {
		return a, fmt.Errorf("it holds an array that metrix cannot read, %.100q; save the embeddings as float32 and the JSON as uint8", bytes.TrimSpace(header))
	}
	number := func(digits []byte, fallback int64) int64 {
		n, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil {
			return fallback
		}
		return n
	}
	return array{
		kind: string(typeMatch[2]), typeNumber: number(typeMatch[3], 0), fortran: numpyFortran.Match(header),
		rows: number(shape[1], 1), dim: number(shape[2], 0), start: offset + prefixBytes + length,
	}, nil
}

// floatsPerBlock is how many values are read, or given to a visitor, at a time.
const floatsPerBlock = 1 << 18

// readNumPy reads an index from a .npy file of size bytes, and returns it with its number of vectors. If visit is not nil, the vectors
// go to it in blocks instead of into Set.X, with their keys, which are the content hashes of their images (Set.Contents).
func readNumPy(f io.ReaderAt, size int64, visit visitor) (*Set, int, error) {
	a, err := readArrayHeader(f, 0)
	if err != nil {
		return nil, 0, err
	}
	if isFloat := a.kind == "f" && (a.typeNumber == 2 || a.typeNumber == 4 || a.typeNumber == 8); !isFloat {
		return nil, 0, fmt.Errorf("its embeddings have the type %s%d; save them as float32", a.kind, a.typeNumber)
	}
	if a.rows < 1 || a.dim < 1 || a.rows > size/(a.typeNumber*a.dim) {
		return nil, 0, fmt.Errorf("it says that it has %d embeddings of %d values, and it has %d bytes", a.rows, a.dim, size)
	}
	s, n := &Set{Dim: int(a.dim)}, int(a.rows)
	// The second array begins where the values of the first end.
	err = readNumPyTable(&s.Table, f, a.start+a.typeNumber*a.rows*a.dim, size)
	// check fails unless the table names a model and has n entries in each column. The vectors then stay unread, but its error is
	// not returned: the caller must check the table itself.
	if err != nil || s.check(n) != nil {
		return s, n, err
	}
	if visit != nil {
		return s, n, a.visitRows(f, s.Contents, visit)
	}
	s.X = make([]float32, n*s.Dim)
	block := a.blockRows()
	for lo := 0; lo < n && err == nil; lo += block {
		err = a.readRows(s.X[lo*s.Dim:min(lo+block, n)*s.Dim], f, lo)
	}
	return s, n, err
}

// blockRows is the number of rows that are read at a time.
func (a array) blockRows() int { return max(1, floatsPerBlock/int(a.dim)) }

// visitRows gives the rows of an array of floats to visit, with their keys. An index without keys has nothing to visit.
// All blocks share one buffer, so visit must copy what it keeps.
func (a array) visitRows(f io.ReaderAt, keys []Key, visit visitor) error {
	block, dim := a.blockRows(), int(a.dim)
	buffer := make([]float32, block*dim)
	for lo := 0; lo < len(keys); lo += block {
		hi := min(lo+block, len(keys))
		x := buffer[:(hi-lo)*dim]
		if err := a.readRows(x, f, lo); err != nil {
			return err
		}
		if err := visit(keys[lo:hi], x); err != nil {
			return err
		}
	}
	return nil
}

// readRows fills dst with consecutive rows of an array of floats, beginning with row first.
func (a array) readRows(dst []float32, f io.ReaderAt, first int) error {
	if !a.fortran {
		return a.readValues(dst, f, int64(first)*a.dim)
	}
	// In Fortran order, the wanted rows are one stretch of each column, which is read and then spread over dst.
	dim := int(a.dim)
	column := make([]float32, len(dst)/dim)
	for k := range dim {
		if err := a.readValues(column, f, int64(k)*a.rows+int64(first)); err != nil {
			return err
		}
		for i, v := range column {
			dst[i*dim+k] = v
		}
	}
	return nil
}

// readValues fills dst with consecutive values of an array of floats. first counts values, in the order of the file.
func (a array) readValues(dst []float32, f io.ReaderAt, first int64) error {
	offset := a.start + first*a.typeNumber
	if a.typeNumber == 4 {
		_, err := f.ReadAt(dtype.Bytes(dst), offset) // Bytes views dst as bytes, so float32 is read in place.
		return err
	}
	valueBytes, decode := dtype.Of(fmt.Sprint("F", 8*a.typeNumber)) // F16 or F64
	raw := make([]byte, len(dst)*valueBytes)
	if _, err := f.ReadAt(raw, offset); err != nil {
		return err
	}
	for i := range dst {
		dst[i] = decode(raw[i*valueBytes:])
	}
	return nil
}

// readNumPyTable decodes the JSON of the second array into t. That array begins at offset, in a file of size bytes, and has bytes or
// one string.
func readNumPyTable(t *Table, f io.ReaderAt, offset, size int64) error {
	if offset == size {
		return errors.New("it has only embeddings, and lacks the second array, which names their images and their model (metrix help docs/reference/outputs.md)")
	}
	a, err := readArrayHeader(f, offset)
	if err != nil {
		return err
	}
	// Integers (the kinds u and i) must have one byte. The characters of a string have one byte in the kind S, and four in the kind U.
	elementBytes := map[string]int64{"u": 1, "i": 1, "S": a.typeNumber, "U": 4 * a.typeNumber}[a.kind] // 0 for any other kind
	hasWideIntegers, isMatrix := elementBytes < a.typeNumber, a.dim != 0
	if elementBytes == 0 || hasWideIntegers || isMatrix || a.rows > size/elementBytes {
		return errors.New("its second array is no JSON text; save that as uint8")
	}
	text := make([]byte, a.rows*elementBytes)
	if _, err := f.ReadAt(text, a.start); err != nil {
		return fmt.Errorf("it ends before its arrays do: %w", err)
	}
	if a.kind == "U" {
		text = fromUTF32(text)
	}
	if err := json.Unmarshal(text, t); err != nil {
		return err
	}
	t.fillMissingColumns() // Other programs may leave out the labels and the splits, which then get empty entries.
	return nil
}

// fromUTF32 converts the characters of a NumPy string to UTF-8.
func fromUTF32(wide []byte) (text []byte) {
	for i := 0; i < len(wide); i += 4 {
		text = utf8.AppendRune(text, rune(binary.LittleEndian.Uint32(wide[i:])))
	}
	return text
}
