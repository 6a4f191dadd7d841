package archive

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/prefetch"
)

// Open opens a plain file, on disk or in an archive, and returns its size. A member's checksum is compared when it is read to its end.
func (t *Tree) Open(name string) (io.ReadCloser, int64, error) {
	f, size, _, err := t.open(name, anyFits)
	return f, size, err
}

func anyFits(int64) bool { return true }

// open is like Open, but also returns the metadata of a file on disk (nil for a member). If it must decode a Parquet page, it
// first asks fits whether the page fits in memory.
func (t *Tree) open(name string, fits func(bytes int64) bool) (io.ReadCloser, int64, fs.FileInfo, error) {
	// A path that may lead into an archive is looked up. If it turns out to be no member, it is opened on disk below.
	if !t.isOnDisk(name) {
		info, err := t.Stat(name)
		if err != nil {
			return nil, 0, nil, err
		}
		if m, ok := info.(*member); ok && !m.IsDir() {
			if needed := m.workingMemory(); needed > 0 && !fits(needed) {
				return nil, 0, nil, ErrNoRoom
			}
			f, size, err := m.open()
			return f, size, nil, err
		}
	}
	// While folders are being scanned, their cached listings may show that the file is missing, or the scan may be cancelled.
	if err := t.knownError("open", name); err != nil {
		return nil, 0, nil, err
	}
	f, info, err := openPlain(name)
	if err != nil {
		return nil, 0, nil, err
	}
	return f, info.Size(), info, nil
}

// isOnDisk reports whether a path's text already shows that it leads neither to an archive nor into one. It is false for
// every path of a tree in a bucket (remote), and of a view of merged archives.
func (t *Tree) isOnDisk(name string) bool {
	for end := range len(name) + 1 {
		endsElement := end == len(name) || os.IsPathSeparator(name[end])
		if endsElement && Is(name[:end]) { // The path up to here has the extension of an archive.
			return false
		}
	}
	return t == nil || (t.remote == nil && t.merged == nil)
}

// openPlain is like disk.Open, but skips the stat of the path, which costs a request to a file server. The flags keep the
// opening of a pipe from blocking.
func openPlain(name string) (*os.File, fs.FileInfo, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if errors.Is(err, syscall.EAGAIN) { // Another program, such as Samba, must first give up its lease.
		f, _, err = disk.Open(name)
	}
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = &fs.PathError{Op: "open", Path: name, Err: errors.New("it is not a plain file")}
	}
	if err == nil {
		err = setBlocking(f)
	}
	if err != nil {
		_ = f.Close() // Nothing was written.
		return nil, nil, err
	}
	return f, info, nil
}

// setBlocking clears O_NONBLOCK, with which a read of a plain file may fail instead of waiting.
func setBlocking(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = conn.Control(func(fd uintptr) { failure = syscall.SetNonblock(int(fd), false) })
	return errors.Join(err, failure)
}

// ErrNoRoom says that a file was not read, because its reader has no memory for it.
var ErrNoRoom = errors.New("there is no room for it in memory")

// ReadFile reads a plain file of at most limit bytes; a larger one counts as damaged.
func (t *Tree) ReadFile(name string, limit int64) ([]byte, error) {
	data, _, err := t.ReadIfFits(name, limit, anyFits)
	return data, err
}

// ReadIfFits is like ReadFile, but asks fits before it allocates: first for any Parquet page that it must decode, and then for
// the file's bytes. If fits refuses, the error is ErrNoRoom. ReadIfFits also returns the metadata that a file on disk has after
// the read (nil for a member).
func (t *Tree) ReadIfFits(name string, limit int64, fits func(bytes int64) bool) ([]byte, fs.FileInfo, error) {
	began := time.Now()
	f, size, info, err := t.open(name, fits)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	openingTime := time.Since(began)
	switch {
	case size > limit:
		return nil, nil, damage{fmt.Errorf("it has %d bytes, more than the limit of %d", size, limit)}
	case !fits(size):
		return nil, nil, ErrNoRoom
	// Only a member of an archive has no info.
	case info == nil:
		data, err := readToChecksum(f, size)
		return data, nil, err
	}
	data := make([]byte, size)
	// The gauge gets the time of the opening and of the read, without that of the allocation.
	defer t.Gauge().Observe(time.Now().Add(-openingTime), len(data))
	// A file that is shorter by now is not reported as damaged, since another worker may read it whole.
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, nil, err
	}
	info, err = statAgain(f.(*os.File), info)
	return data, info, err
}

// readToChecksum reads a whole member, and has its checksum verified if it has one.
func readToChecksum(f io.Reader, size int64) ([]byte, error) {
	data := make([]byte, size+1)
	n, err := io.ReadFull(f, data) // Asking for one more byte makes the reader verify the checksum.
	// That byte does not exist, so reaching the end of the file is no error.
	readCleanly := err == nil || err == io.EOF || err == io.ErrUnexpectedEOF
	if int64(n) >= size && readCleanly {
		return data[:size], nil
	}
	return nil, damaged(err)
}

// Gauge returns the gauge that observes the tree's disk reads. It returns nil for a nil Tree.
func (t *Tree) Gauge() *prefetch.Gauge {
	if t == nil {
		return nil
	}
	return &t.gauge
}

// Readers returns how many files may be prefetched at a time, in addition to the archives that stay open.
func Readers() int { return int(min(prefetch.Readers, maxOpenFiles())) }
