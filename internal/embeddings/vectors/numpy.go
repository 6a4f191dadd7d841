package vectors

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"

	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// The header of an array: magic, version, the length of the rest, and a literal of Python that blanks fill up
// to numpyHeader bytes.
const (
	numpyMagic  = "\x93NUMPY\x01\x00"
	numpyHeader = 128
)

var numpyArray = regexp.MustCompile(`^\{'descr': '([<|][fu][14])', 'fortran_order': False, 'shape': \((\d{1,18}), (\d{0,9})\), \} *\n$`)

// numpyHead is the header of an array with rows of dim values; a dim of 0 stands for an array of one dimension.
func numpyHead(kind string, rows, dim int) []byte {
	columns := ""
	if dim > 0 {
		columns = strconv.Itoa(dim)
	}
	b := binary.LittleEndian.AppendUint16([]byte(numpyMagic), numpyHeader-10)
	b = fmt.Appendf(b, "{'descr': '%s', 'fortran_order': False, 'shape': (%d, %s), }", kind, rows, columns)
	return append(fmt.Appendf(b, "%*s", numpyHeader-1-len(b), ""), '\n')
}

// readNumPyHead reads a header that numpyHead has made.
func readNumPyHead(r io.Reader, kind string) (rows, dim int64, err error) {
	b := make([]byte, numpyHeader)
	if _, err := io.ReadFull(r, b); err != nil {
		return 0, 0, fmt.Errorf("it ends before its arrays do: %w", err)
	}
	found := numpyArray.FindSubmatch(b[10:])
	if string(b[:len(numpyMagic)]) != numpyMagic || found == nil || string(found[1]) != kind {
		return 0, 0, fmt.Errorf("it does not hold an array of type %s where it should", kind)
	}
	rows, _ = strconv.ParseInt(string(found[2]), 10, 64) // digits, and few enough
	dim, _ = strconv.ParseInt(string(found[3]), 10, 64)
	return rows, dim, nil
}

const (
	numpyFloat = "<f4"
	numpyByte  = "|u1"
)

// numpy writes a file; the header comes last, when the number of rows is known.
type numpy struct {
	file  *os.File
	buf   *bufio.Writer
	table *Table
	dim   int
}

func createNumPy(f *os.File, t *Table, dim int) (sink, error) {
	_, err := f.Seek(numpyHeader, io.SeekStart)
	return &numpy{file: f, buf: bufio.NewWriterSize(f, 1<<20), table: t, dim: dim}, err
}

func (n *numpy) write(x []float32, _ int) error {
	_, err := n.buf.Write(dtype.Bytes(x))
	return err
}

func (n *numpy) close() error {
	about, err := json.Marshal(n.table)
	if err != nil {
		return err
	}
	_, _ = n.buf.Write(numpyHead(numpyByte, len(about), 0)) // an error stays until Flush
	_, _ = n.buf.Write(about)
	if err := n.buf.Flush(); err != nil {
		return err
	}
	_, err = n.file.WriteAt(numpyHead(numpyFloat, n.table.Len(), n.dim), 0)
	return err
}

func readNumPy(f readerAt, size int64, visit visitor) (*Set, int, error) {
	rows, dim, err := readNumPyHead(f, numpyFloat)
	if err != nil {
		return nil, 0, err
	}
	if rows < 1 || dim < 1 || rows > size/(4*dim) {
		return nil, 0, fmt.Errorf("it says that it has %d embeddings of %d values, and it has %d bytes", rows, dim, size)
	}
	s, n := &Set{Dim: int(dim)}, int(rows)
	if err := readNumPyTable(&s.Table, io.NewSectionReader(f, numpyHeader+4*rows*dim, size), size); err != nil || s.check(n) != nil {
		return s, n, err
	}
	if visit == nil {
		s.X = make([]float32, rows*dim)
		_, err = io.ReadFull(f, dtype.Bytes(s.X))
		return s, n, err
	}
	block := max(1, visitFloats/s.Dim)
	x := make([]float32, block*s.Dim)
	for lo := 0; lo < len(s.Contents) && lo < n && err == nil; lo += block {
		keys := s.Contents[lo:min(lo+block, len(s.Contents), n)]
		if _, err = io.ReadFull(f, dtype.Bytes(x[:len(keys)*s.Dim])); err == nil {
			err = visit(keys, x[:len(keys)*s.Dim])
		}
	}
	return s, n, err
}

// visitFloats is how many values a visitor gets at a time.
const visitFloats = 1 << 18

func readNumPyTable(t *Table, r io.Reader, size int64) error {
	length, none, err := readNumPyHead(r, numpyByte)
	if err != nil {
		return err
	}
	if none != 0 || length > size {
		return errors.New("it says nothing about its embeddings")
	}
	text := make([]byte, length)
	if _, err := io.ReadFull(r, text); err != nil {
		return err
	}
	return json.Unmarshal(text, t)
}
