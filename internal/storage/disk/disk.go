// Package disk opens local files safely when only their names are known, and writes files atomically: whole or not at all.
// It also handles pipes and devices as outputs, lock files, and the caches of network file systems.
package disk

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/metrixml/metrix/internal/storage/owner"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

var errNotPlain = errors.New("it is not a plain file")

// Open opens a plain file for reading and returns its size. It refuses everything else: opening a pipe would wait for
// its writer.
func Open(path string) (*os.File, int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	if !info.Mode().IsRegular() {
		return nil, 0, &fs.PathError{Op: "open", Path: path, Err: errNotPlain}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	info, err = f.Stat() // The file may have been replaced just now.
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// unfinishedPrefix begins the name of the temporary file that Write fills. The name ends in .tmp.
const unfinishedPrefix = ".new-"

// Unfinished reports whether a path names a temporary file of Write, or a lock file of Claim.
func Unfinished(path string) bool {
	name := filepath.Base(path)
	return strings.HasPrefix(name, unfinishedPrefix) && strings.HasSuffix(name, ".tmp")
}

// Write atomically creates or replaces a file with what fill writes. After an error, everything is as it was. A stream, such as
// /dev/null or /dev/stdout, is written to and not replaced. A symbolic link is replaced, and its target stays as it is: WriteOutput
// is for files that the user names. A replaced file keeps its permissions (owner.Inherit), and a new file's follow the umask.
//
// fill must not close the file. The folder must exist, and the file is not synced; see WriteDurably.
//
// The cache has what metrix can fetch or compute again (package scratch). If the disk is full, Write fails, but first frees space in
// the cache, so that the next try can succeed.
func Write(path string, fill func(f *os.File) error) error { return WriteLike(path, path, fill) }

// WriteLike is like Write, but the file gets the permissions of the file at the path template, if that exists.
func WriteLike(path, template string, fill func(f *os.File) error) error {
	if isStream(path) {
		return writeStream(path, fill)
	}
	// There is nothing to inherit if template is missing, a link, or another user's file in a shared folder such as /tmp. The mode is
	// then 0o666 before the umask, except that whoever could not read a link's target cannot read the new file.
	if !passesOnPermissions(template) {
		return write(path, modeInPlaceOf(template), fill)
	}
	// The file is created private, and gets the permissions of template before it is filled.
	return write(path, 0o600, func(f *os.File) error {
		owner.Inherit(f, template)
		return fill(f)
	})
}

// WritePrivate is like Write, but only the user may read the file, whatever it replaces.
func WritePrivate(path string, fill func(f *os.File) error) error { return write(path, 0o600, fill) }

// write fills a temporary file with the given mode beside path, and renames it to path. Its errors name path, since the
// temporary name would mean nothing to the user.
func write(path string, mode fs.FileMode, fill func(f *os.File) error) (err error) {
	defer func() {
		var pathErr *fs.PathError
		if errors.As(err, &pathErr) && strings.HasPrefix(filepath.Base(pathErr.Path), unfinishedPrefix) {
			pathErr.Path = path
		}
		if scratch.Full(err) {
			scratch.Free(filepath.Dir(path))
		}
	}()
	f, err := os.OpenFile(filepath.Join(filepath.Dir(path), unfinishedPrefix+rand.Text()[:16]+".tmp"), os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // After the rename, there is nothing to remove.
	if err := errors.Join(fill(f), f.Close()); err != nil {
		return err
	}
	return replace(os.Rename, f.Name(), path) // replace retries the rename, which a reader on an SMB share can make fail.
}

// Rewrite is like Write, for a fill that can be called again. If the disk is full, it retries once after freeing space in the
// cache.
func Rewrite(path string, fill func(f *os.File) error) error {
	err := Write(path, fill)
	if scratch.Full(err) && !isStream(path) { // Write has freed the space. A stream cannot take back what it has received.
		err = Write(path, fill)
	}
	return err
}

// WriteFile is like Rewrite for a byte slice.
func WriteFile(path string, data []byte) error { return Rewrite(path, writing(data)) }

// writing returns a fill function that writes data.
func writing(data []byte) func(f *os.File) error {
	return func(f *os.File) error {
		_, err := f.Write(data)
		return err
	}
}

// WriteDurably is like WriteFile, but syncs the file, so that a power cut cannot leave it empty.
func WriteDurably(path string, data []byte) error {
	return Rewrite(path, func(f *os.File) error {
		if _, err := f.Write(data); err != nil {
			return err
		}
		return f.Sync()
	})
}

// WriteCached is like WriteFile for a file of the cache, and creates its folder. It refuses to cut into the disk's reserve of
// free space.
func WriteCached(path string, data []byte) error {
	if err := scratch.CheckRoom(filepath.Dir(path), int64(len(data))); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return WriteFile(path, data)
}

// Discarded is the prefix of a folder that Discard is deleting.
const Discarded = ".old-"

// Discard deletes a folder. It is renamed first, so that it is never seen half deleted. A missing folder is an error.
//
// NFS and SMB keep files that are open. Those files stay in the renamed folder, which is not an error.
func Discard(path string) error {
	aside := filepath.Join(filepath.Dir(path), Discarded+filepath.Base(path))
	// An earlier deletion may have left a folder of that name. If it cannot be removed, another name is used.
	if os.RemoveAll(aside) != nil {
		aside += "-" + rand.Text()
	}
	if _, err := os.Lstat(path); err != nil { // On a read-only file system, the rename would not report a missing folder.
		return err
	}
	if err := os.Rename(path, aside); err != nil {
		return err
	}
	err := os.RemoveAll(aside)
	if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.ENOTEMPTY) {
		return nil
	}
	return err
}

// MkdirTemp is os.MkdirTemp for a folder that will be renamed and kept: its permissions follow the umask. If the disk is full,
// it retries once after freeing space in the cache.
func MkdirTemp(parent, prefix string) (string, error) {
	path := filepath.Join(parent, prefix+rand.Text()[:16])
	return path, scratch.WithRoom(parent, func() error { return os.Mkdir(path, 0o777) })
}

// Sync makes the content of a file, or the names in a folder, outlast a power cut.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
