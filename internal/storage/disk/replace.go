package disk

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/metrixml/metrix/internal/storage/owner"
)

// passesOnPermissions reports whether there is a file at a path whose permissions its replacement should have.
// A stranger's file passes none on: it lies in a shared folder such as /tmp, and belongs to neither this user nor root.
func passesOnPermissions(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular() && !owner.Stranger(path)
}

// modeInPlaceOf is the mode, before the umask, of a file that replaces a link or nothing. Whoever could not read the link's target
// cannot read the file.
func modeInPlaceOf(path string) fs.FileMode {
	target, err := os.Stat(path)
	if err != nil || !target.Mode().IsRegular() || owner.Stranger(path) {
		return 0o666
	}
	readers := target.Mode() & 0o044
	writers := readers >> 1 // Whoever may read may also write, unless the umask says otherwise.
	return 0o600 | readers | writers
}

// Replace renames a file over another, which readers may have open. As with Write, the new file inherits the permissions of the
// old one. A link is replaced and not followed, and the new file is then no more readable than the link's target.
func Replace(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	if passesOnPermissions(to) {
		owner.Inherit(f, to)
	} else if info, err := f.Stat(); err == nil && isLink(to) {
		_ = f.Chmod(info.Mode() & modeInPlaceOf(to)) // not every file system has modes
	}
	_ = f.Close() // nothing was written
	return replace(os.Rename, from, to)
}

// replaceTries bounds the renames of replace, whose pauses add up to 2.5 s.
const replaceTries = 9

// replace renames a file over another. On an SMB share, if a reader has the target open, Linux before 6.17 fails with "does not
// exist" and deletes the target. The name is free once the reader has closed the file, so the rename is retried.
func replace(rename func(from, to string) error, from, to string) error {
	err := rename(from, to)
	for try := 1; try < replaceTries && errors.Is(err, fs.ErrNotExist); try++ {
		if _, statErr := os.Lstat(from); statErr != nil {
			break
		}
		time.Sleep(5 * time.Millisecond << try)
		err = rename(from, to)
	}
	return err
}
