package vectors

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// Partial collects the vectors of an index while it is built, in the file PATH.partial. The file has a hash of the network, and then
// a row for each image whose vector is known, in any order. A row is the image's key, the vector and their checksum.
//
// Rows that were added survive a crash of the process and, once synced, of the machine. Only one process at a time may write the
// file, which disk.Claim ensures; its goroutines may add rows concurrently. On a file system without locks, Finish notices rows
// that another process has overwritten.
//
// Begin makes a Partial, Add fills it, and either Finish or Close ends it. Target.Scratch makes a temporary one instead, which
// cannot be resumed.
type Partial struct {
	indexPath   string            // path of the index that Finish writes
	partialPath string            // path of the file that collects the rows
	maker       Maker             // identifies the network and the preprocessing
	indexFormat format            // NumPy or Parquet, by the extension of indexPath
	dim         int               // number of values of a vector
	file        *os.File          // the open partial file
	id          [sha256.Size]byte // hash at the start of the file; see partialID

	nameless bool // the file is temporary, has no name and cannot be resumed; see Target.Scratch
	// Outdated says that an earlier release has begun the file. That release laid all transparent images over white, so some vectors
	// may be those of blank images (see Table.BlackGrounds).
	Outdated bool

	mu       sync.Mutex  // guards the fields below; methods that read rows back do not lock, and must not overlap with Add
	rowOfKey map[Key]int // index in the file of each key's row
	nextRow  int         // index of the next row; above len(rowOfKey) if a key is in the file twice, or was forgotten
}

// Begin creates the partial file for the index at path, or resumes an existing one of the same network and precision.
func Begin(path string, m Maker, dim int, precision string) (*Partial, error) {
	p, err := newPartial(path, m, dim, precision)
	if err != nil {
		return nil, err
	}
	// If the disk is full, WithRoom empties metrix's cache and calls open once more.
	if err := scratch.WithRoom(p.partialPath, p.open); err != nil {
		return nil, err
	}
	return p, nil
}

// open opens the partial file. It is readable by no more users than the index that it will replace.
func (p *Partial) open() (err error) {
	mode := fs.FileMode(0o666)
	if old, err := os.Stat(p.indexPath); err == nil {
		mode = old.Mode()&mode | 0o600 // The owner can always read and write.
	}
	// The file is written in place. So a link is first replaced by a private copy, which spares the file that it was linked from.
	err = disk.Unshare(p.partialPath)
	if err == nil {
		p.file, err = os.OpenFile(p.partialPath, os.O_RDWR|os.O_CREATE, mode)
	}
	if err != nil {
		return fmt.Errorf("%w; choose another file with --out", err)
	}
	// A file that an earlier release began has an ID without the precision, and is resumed under that ID.
	if earlierID := partialID(p.maker, p.dim); p.checkID(earlierID) == nil {
		p.id = earlierID
		p.Outdated = true
	}
	if err := p.loadKeys(); err != nil {
		return errors.Join(err, p.file.Close())
	}
	return nil
}

// CanResume reports whether Begin would resume the partial file of path.
func CanResume(path string, m Maker, dim int, precision string) bool {
	file, _, err := disk.Open(vfs.WorkName(path, partialSuffix))
	if err != nil {
		return false
	}
	defer file.Close()
	var id [sha256.Size]byte
	_, err = io.ReadFull(file, id[:])
	return err == nil && (id == partialID(m, dim, precision) || id == partialID(m, dim))
}

const partialSuffix = ".partial"

// newPartial returns a Partial whose file is not open yet. It fails if the extension of path is not that of an index.
func newPartial(path string, m Maker, dim int, precision string) (*Partial, error) {
	kind, err := formatOf(path)
	id := partialID(m, dim, precision)
	return &Partial{indexPath: path, partialPath: vfs.WorkName(path, partialSuffix), maker: m, indexFormat: kind, dim: dim, id: id, rowOfKey: map[Key]int{}}, err
}

// partialID hashes what decides the vectors: the Maker, the dimension and the precision, in that order. Earlier releases left out
// the precision; see Partial.Outdated.
func partialID(about ...any) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendln(nil, append([]any{"metrix partial", Format}, about...)...))
}

// rowSize is the number of bytes of a row: its key, the vector as float32 values, and a checksum of both.
func (p *Partial) rowSize() int { return len(Key{}) + 4*p.dim + crc32.Size }

// offset is the position of a row in the file, after the hash at its start.
func (p *Partial) offset(row int) int64 { return sha256.Size + int64(row)*int64(p.rowSize()) }

// loadKeys loads the keys of the file's rows, up to the first damaged row. If the file does not begin with p.id, it starts an
// empty file.
func (p *Partial) loadKeys() error {
	id := p.id[:]
	in := bufio.NewReaderSize(p.file, 1<<20)
	storedID := make([]byte, len(id))
	if _, err := io.ReadFull(in, storedID); err != nil || !bytes.Equal(storedID, id) {
		if err := p.file.Truncate(0); err != nil {
			return err
		}
		_, err = p.file.WriteAt(id, 0)
		return err
	}
	row := make([]byte, p.rowSize())
	for {
		_, err := io.ReadFull(in, row)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !hasValidChecksum(row) {
			return nil // Add will overwrite the file from this row on.
		}
		p.rowOfKey[Key(row)] = p.nextRow // The conversion takes the first bytes of the row. A later row replaces an earlier one of its key.
		p.nextRow++
	}
}

// hasValidChecksum reports whether a row ends in the checksum of its key and vector.
func hasValidChecksum(row []byte) bool {
	end := len(row) - crc32.Size
	return binary.LittleEndian.Uint32(row[end:]) == crc32.ChecksumIEEE(row[:end])
}

// Len is the number of images whose vectors p has.
func (p *Partial) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.rowOfKey)
}

// Clear forgets all rows. It is only for a Partial from Target.Scratch.
func (p *Partial) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.rowOfKey)
	p.nextRow = 0
}

// Forget drops the vector of an image, so that Add accepts a new one.
func (p *Partial) Forget(k Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.rowOfKey, k)
}

// Has reports whether p has the vector of an image.
func (p *Partial) Has(k Key) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.rowOfKey[k]
	return ok
}

// Add stores vectors under their keys. x has p.dim values for each key. Add skips the keys that p has already.
func (p *Partial) Add(keys []Key, x []float32) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	// scratch.Writer empties metrix's cache and retries if the disk is full.
	atNextRow := io.NewOffsetWriter(scratch.Writer{File: p.file}, p.offset(p.nextRow))
	out := bufio.NewWriterSize(atNextRow, min(len(keys), rowsPerCopy)*p.rowSize())
	var row []byte
	for i, k := range keys {
		if _, ok := p.rowOfKey[k]; ok {
			continue
		}
		p.rowOfKey[k] = p.nextRow
		p.nextRow++
		row = append(append(row[:0], k[:]...), dtype.Bytes(x[i*p.dim:(i+1)*p.dim])...)
		row = binary.LittleEndian.AppendUint32(row, crc32.ChecksumIEEE(row))
		if _, err := out.Write(row); err != nil {
			return err
		}
	}
	return out.Flush()
}

// Drain writes the rows to out, and forgets them. It is only for a Partial from Target.Scratch. No row may be added meanwhile.
func (p *Partial) Drain(out io.Writer) error {
	defer p.Clear()
	_, err := io.Copy(out, io.NewSectionReader(p.file, p.offset(0), p.offset(p.nextRow)-p.offset(0)))
	return err
}

// AddDrained adds the rows that Drain has written, of which it reads size bytes from in.
func (p *Partial) AddDrained(in io.Reader, size int64) error {
	const bufferBytes = 4 << 20 // rounded up to whole rows
	bufferRows := bufferBytes/p.rowSize() + 1
	buffer := make([]byte, min(size, int64(bufferRows*p.rowSize())))
	for ; size > 0; size -= int64(len(buffer)) {
		buffer = buffer[:min(size, int64(len(buffer)))]
		if _, err := io.ReadFull(in, buffer); err != nil {
			return err
		}
		var keys []Key
		x := make([]float32, len(buffer)/p.rowSize()*p.dim)
		for row := range slices.Chunk(buffer, p.rowSize()) {
			if len(row) < p.rowSize() || !hasValidChecksum(row) {
				return errors.New("an embedding has the wrong checksum")
			}
			// dtype.Bytes is a view of the floats, so this copies the vector into its place in x.
			copy(dtype.Bytes(x[len(keys)*p.dim:][:p.dim]), row[len(Key{}):])
			keys = append(keys, Key(row))
		}
		if err := p.Add(keys, x); err != nil {
			return err
		}
	}
	return nil
}

// AddOld adds the rows of the index that p will replace, a few at a time. It calls reportAdded with the number of rows of each step.
func (p *Partial) AddOld(ctx context.Context, reportAdded func(rows int)) error {
	old, err := p.addAll(reportAdded, func(visit visitor) (*Set, error) { return readAt(ctx, p.indexPath, visit) })
	if err != nil {
		return err
	}
	return p.maker.Check(p.indexPath, old.Maker) // Another command may have replaced the index.
}

// addAll adds all vectors of an index, and returns its table. read reads that index, and passes its keys and vectors to a visitor,
// some at a time.
func (p *Partial) addAll(reportAdded func(rows int), read func(visitor) (*Set, error)) (*Table, error) {
	var addErr error // It is returned without the advice that read adds to errors of the file.
	index, err := read(func(keys []Key, x []float32) error {
		if len(keys) == 0 {
			return nil
		}
		if len(x) != len(keys)*p.dim {
			return fmt.Errorf("its embeddings have %d values and not %d", len(x)/len(keys), p.dim)
		}
		addErr = p.Add(keys, x)
		reportAdded(len(keys))
		return addErr
	})
	return tableOf(index, cmp.Or(addErr, err))
}

// Close keeps the partial file for a later Begin if it has rows, and deletes it otherwise.
func (p *Partial) Close() error {
	if p.nameless {
		return p.file.Close()
	}
	if p.Len() == 0 {
		return errors.Join(p.file.Close(), os.Remove(p.partialPath))
	}
	return errors.Join(p.file.Sync(), p.file.Close())
}

// rowsPerCopy is how many rows are copied at a time.
const rowsPerCopy = 1024

// Finish writes the index atomically, and removes and closes the partial file. The index has the images of t in their order,
// except for the images without a vector, whose paths Finish returns.
func (p *Partial) Finish(t Table) (missing []string, err error) {
	defer p.file.Close()
	// WriteOutput replaces the index with the new file only if the function succeeds.
	err = disk.WriteOutput(p.indexPath, func(f *os.File) (err error) {
		missing, err = p.writeEmbedded(f, t)
		if err == nil && len(missing) == t.Len() {
			err = fmt.Errorf("none of the %s can be read", usertext.Count(t.Len(), "image", "images"))
		}
		return errors.Join(err, f.Sync())
	})
	// After a failure, the partial file stays for a resume, unless no image has a vector.
	mayHaveVectors := len(missing) < t.Len()
	if err != nil && mayHaveVectors {
		return nil, err
	}
	return missing, errors.Join(err, os.Remove(p.partialPath))
}

// writeEmbedded writes to f an index of the images that have a vector, and returns the paths of the others.
func (p *Partial) writeEmbedded(f *os.File, all Table) (missing []string, err error) {
	embedded := all.withoutRows()      // This is the header alone.
	embedded.Format = Format           // Format is the version of the files that this package writes.
	for i, key := range all.Contents { // Contents has the key of each image.
		if _, ok := p.rowOfKey[key]; ok {
			embedded.Append(all.Row(i))
		} else {
			missing = append(missing, all.Paths[i])
		}
	}
	return missing, p.write(f, p.indexFormat, &embedded)
}

// write writes an index with the rows of t to f, and takes their vectors from the partial file, which must have them all.
func (p *Partial) write(f *os.File, fileFormat format, t *Table) error {
	out, err := fileFormat.create(f, t, p.dim)
	if err != nil {
		return err
	}
	pending := make([]float32, 0, rowsPerCopy*p.dim) // the vectors that wait to be written
	row := make([]byte, p.rowSize())
	written := 0 // the number of rows in out, and so the row of t at which pending begins
	for i, key := range t.Contents {
		if err := p.reread(row, p.offset(p.rowOfKey[key]), key[:]); err != nil {
			return err
		}
		if !hasValidChecksum(row) {
			return p.overwrittenError()
		}
		pending = pending[:len(pending)+p.dim]
		// dtype.Bytes is a view of the floats, so this fills the new end of pending. The checksum does not fit, and is left out.
		copy(dtype.Bytes(pending[len(pending)-p.dim:]), row[len(Key{}):])
		if len(pending) == cap(pending) {
			if err := out.write(pending, written); err != nil {
				return err
			}
			pending = pending[:0]
			written = i + 1
		}
	}
	if err := out.write(pending, written); err != nil {
		return err
	}
	if err := p.checkID(p.id); err != nil { // the rows could be those of another network
		return err
	}
	return out.close()
}

// checkID fails unless the file begins with id.
func (p *Partial) checkID(id [sha256.Size]byte) error {
	return p.reread(make([]byte, len(id)), 0, id[:])
}

// reread fills dst with bytes that were written before. It fails unless they still start with prefix.
func (p *Partial) reread(dst []byte, offset int64, prefix []byte) error {
	_, err := p.file.ReadAt(dst, offset)
	if errors.Is(err, io.EOF) || err == nil && !bytes.HasPrefix(dst, prefix) {
		return p.overwrittenError()
	}
	return err
}

// overwrittenError returns the error for a partial file that no longer has what this process wrote.
func (p *Partial) overwrittenError() error {
	return fmt.Errorf("%s was damaged or changed by another command, so %s is left as it was; repeat this one when no other writes it", p.partialPath, p.indexPath)
}
