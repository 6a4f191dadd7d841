package vectors

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// The header of a NumPy array has the magic string, the version, the length of the rest, and a Python literal that is padded with
// spaces to numpyHeader bytes.
const (
	numpyMagic  = "\x93NUMPY\x01\x00"
	numpyHeader = 128
)

// numpyHead is the header of an array with rows of dim values; a dim of 0 stands for an array of one dimension.
func numpyHead(kind string, rows, dim int) []byte {
	columns := ""
	if dim > 0 {
		columns = strconv.Itoa(dim)
	}
	const prefixBytes = len(numpyMagic) + 2 // The length counts neither the magic string nor its own two bytes.
	b := binary.LittleEndian.AppendUint16([]byte(numpyMagic), uint16(numpyHeader-prefixBytes))
	b = fmt.Appendf(b, "{'descr': '%s', 'fortran_order': False, 'shape': (%d, %s), }", kind, rows, columns)
	return append(fmt.Appendf(b, "%*s", numpyHeader-1-len(b), ""), '\n')
}

// NumPy's names for little-endian float32 and for uint8.
const (
	numpyFloat = "<f4"
	numpyByte  = "|u1"
)

// numpy is the sink of a .npy file, which holds two arrays: the vectors, and then the bytes of the table's JSON. The header of the
// vectors is written last, when the number of rows is known.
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

// write appends vectors. The format does not need the index of their first row.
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
