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

// A plain file is here a regular file or a member of an archive, as opposed to a folder, a pipe or a device. A file is damaged
// (ErrDamaged) if its own content is at fault, and not the disk or this machine.

// Open opens a plain file, on disk or in an archive, and returns its size. A member's checksum is compared when it is read to its end.
func (t *Tree) Open(name string) (io.ReadCloser, int64, error) {
	f, size, _, err := t.open(name, anyFits)
	return f, size, err
}

// anyFits is the memory check of callers that have no limit on their memory.
func anyFits(int64) bool { return true }

// open is like Open, but also returns the metadata of a file on disk (nil for a member). If that is not nil, the reader is an *os.File.
// A Parquet file is compressed in pages, and a member's whole page must be decoded. open first asks fits whether there is memory for it.
func (t *Tree) open(name string, fits func(bytes int64) bool) (io.ReadCloser, int64, fs.FileInfo, error) {
	// A path that may lead into an archive is looked up. If it turns out to be no member, it is opened on disk below.
	if !t.isOnDisk(name) {
		info, err := t.Stat(name)
		if err != nil {
			return nil, 0, nil, err
		}
		if m, ok := info.(*member); ok && !m.IsDir() {
			if needed := m.workingMemory(); needed > 0 && !fits(needed) { // needed is 0 unless a page must be decoded.
				return nil, 0, nil, ErrNoRoom
			}
			f, size, err := m.open()
			return f, size, nil, err
		}
	}
	// While a dataset is searched for, the tree caches the listings of folders (BeginScan). knownError fails without asking the disk if
	// these show that the file is missing, or if the search was cancelled. "open" names the operation in that error.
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

// openPlain is like disk.Open, but skips the stat of the path, which costs a request to a file server. It checks that the file is
// regular only after opening it. So the flags keep the opening of a pipe from blocking, and a terminal from becoming the process's own.
func openPlain(name string) (*os.File, fs.FileInfo, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if errors.Is(err, syscall.EAGAIN) { // Another program, such as Samba, must first give up its lease. disk.Open waits for that.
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
	var flagErr error
	err = conn.Control(func(fd uintptr) { flagErr = syscall.SetNonblock(int(fd), false) })
	return errors.Join(err, flagErr)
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
		return nil, nil, damagedError{fmt.Errorf("it has %d bytes, more than the limit of %d", size, limit)}
	case !fits(size):
		return nil, nil, ErrNoRoom
	// Only a member of an archive has no info.
	case info == nil:
		data, err := readToChecksum(f, size)
		return data, nil, err
	}
	data := make([]byte, size)
	// The gauge learns from the time of each read whether the storage is slow enough for prefetching. Observe takes the start of the
	// read, which is evaluated here: it is set back by the time of the opening, so that only the allocation is left out.
	defer t.Gauge().Observe(time.Now().Add(-openingTime), len(data))
	// A file that is shorter by now is not reported as damaged, since another worker may read it whole.
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, nil, err
	}
	// The metadata is read again, so that the caller can tell if the file has changed during the read.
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
	return nil, damaged(err) // This marks the error as ErrDamaged, unless the disk has caused it.
}

// Gauge returns the gauge that observes the tree's disk reads. It returns nil for a nil Tree.
func (t *Tree) Gauge() *prefetch.Gauge {
	if t == nil {
		return nil
	}
	return &t.gauge
}

// Readers returns how many files may be prefetched at a time, in addition to the archives that stay open. Both are limited by
// maxOpenFiles, a share of the files that the process may open.
func Readers() int { return int(min(prefetch.Readers, maxOpenFiles())) }
