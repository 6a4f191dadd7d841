package vectors

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Partial is a file of vectors in the making: PATH.partial, with a hash of the network and then a row for each image
// whose vector is known: its key, the vector and their checksum, in any order. Rows that were added survive the process
// and, once synced, the machine. One process at a time may make a file; its goroutines may add rows at once.
type Partial struct {
	path string
	kind format
	dim  int
	file *os.File

	mu   sync.Mutex
	rows map[Key]int
}

// Begin makes the partial file of path, or goes on with the one that is there if it is of the same network.
func Begin(path string, m Maker, dim int) (*Partial, error) {
	p := &Partial{path: path, dim: dim, rows: map[Key]int{}}
	var err error
	if p.kind, err = formatOf(path); err != nil {
		return nil, err
	}
	id := sha256.Sum256(fmt.Appendln(nil, "metrix partial", Format, m, dim))
	if p.file, err = os.OpenFile(p.name(), os.O_RDWR|os.O_CREATE, 0o644); err != nil {
		return nil, fmt.Errorf("%w; choose another file with --out", err)
	}
	if err := p.find(id[:]); err != nil {
		return nil, errors.Join(err, p.file.Close())
	}
	return p, nil
}

func (p *Partial) name() string { return p.path + ".partial" }

// The parts of a row: its key, the vector and a checksum of both.
func (p *Partial) rowSize() int { return len(Key{}) + 4*p.dim + crc32.Size }

func (p *Partial) offset(row int) int64 { return sha256.Size + int64(row)*int64(p.rowSize()) }

// find reads which rows are there, up to the first that was not written whole, or begins anew.
func (p *Partial) find(id []byte) error {
	in, row := bufio.NewReaderSize(p.file, 1<<20), make([]byte, max(p.rowSize(), len(id)))
	if _, err := io.ReadFull(in, row[:len(id)]); err != nil || !bytes.Equal(row[:len(id)], id) {
		if err := p.file.Truncate(0); err != nil {
			return err
		}
		_, err = p.file.WriteAt(id, 0)
		return err
	}
	row = row[:p.rowSize()]
	for {
		_, err := io.ReadFull(in, row)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || err == nil && !whole(row) {
			return nil
		}
		if err != nil {
			return err
		}
		p.rows[Key(row)] = len(p.rows)
	}
}

func whole(row []byte) bool {
	end := len(row) - crc32.Size
	return binary.LittleEndian.Uint32(row[end:]) == crc32.ChecksumIEEE(row[:end])
}

// Len is the number of images whose vectors are there.
func (p *Partial) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.rows)
}

// Has reports whether the vector of an image is there.
func (p *Partial) Has(k Key) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.rows[k]
	return ok
}

// Add keeps the vectors of images that are not there yet.
func (p *Partial) Add(keys []Key, x []float32) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var b []byte
	first := len(p.rows)
	for i, k := range keys {
		if _, ok := p.rows[k]; ok {
			continue
		}
		p.rows[k] = len(p.rows)
		begin := len(b)
		b = append(append(b, k[:]...), dtype.Bytes(x[i*p.dim:(i+1)*p.dim])...)
		b = binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b[begin:]))
	}
	_, err := p.file.WriteAt(b, p.offset(first))
	return err
}

// Close leaves the partial file for another Begin.
func (p *Partial) Close() error { return errors.Join(p.file.Sync(), p.file.Close()) }

// finishRows is how many rows are copied at a time.
const finishRows = 1024

// Finish writes the file, whole or not at all, removes the partial one and closes it. The file has the images of t, in
// their order, but for those without a vector, whose paths it returns.
func (p *Partial) Finish(t Table) (missing []string, err error) {
	defer p.file.Close()
	err = disk.Write(p.path, func(f *os.File) (err error) {
		if missing, err = p.copyTo(f, t); err == nil && len(missing) == t.Len() {
			err = fmt.Errorf("none of the %d images can be read", t.Len())
		}
		return errors.Join(err, f.Sync())
	})
	if err != nil && len(missing) < t.Len() {
		return nil, err
	}
	return missing, errors.Join(err, os.Remove(p.name()))
}

// copyTo writes the rows of the images that have a vector.
func (p *Partial) copyTo(f *os.File, all Table) (missing []string, err error) {
	t := all
	t.Format, t.Paths, t.Labels, t.Splits, t.Contents = Format, nil, nil, nil, nil
	out, err := p.kind.create(f, &t, p.dim)
	if err != nil {
		return nil, err
	}
	x, row, written := make([]float32, 0, finishRows*p.dim), make([]byte, p.rowSize()), 0
	for i, key := range all.Contents {
		at, ok := p.rows[key]
		if !ok {
			missing = append(missing, all.Paths[i])
			continue
		}
		if _, err := p.file.ReadAt(row, p.offset(at)); err != nil {
			return nil, err
		}
		x = x[:len(x)+p.dim]
		copy(dtype.Bytes(x[len(x)-p.dim:]), row[len(Key{}):])
		t.Paths, t.Labels = append(t.Paths, all.Paths[i]), append(t.Labels, all.Labels[i])
		t.Splits, t.Contents = append(t.Splits, all.Splits[i]), append(t.Contents, key)
		if len(x) == cap(x) {
			if err := out.write(x, written); err != nil {
				return nil, err
			}
			x, written = x[:0], t.Len()
		}
	}
	if err := out.write(x, written); err != nil {
		return nil, err
	}
	return missing, out.close()
}
