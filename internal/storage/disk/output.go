package disk

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/metrixml/metrix/internal/storage/owner"
)

// mostLinks is how many symbolic links Linux follows in a path.
const mostLinks = 40

// WriteOutput is like Rewrite, for a file that the user has named. A symbolic link stays, and its target is replaced. If the target
// is read-only, as in a store of DVC or git-annex, the link is replaced, and the default log says so.
func WriteOutput(path string, fill func(f *os.File) error) error {
	if isStream(path) {
		return Write(path, fill)
	}
	file, spared, err := outputOf(path)
	if err != nil {
		return err
	}
	err = Rewrite(file, fill)
	if err == nil && spared != "" {
		slog.Info(fmt.Sprintf("%q was a link to the read-only file %q, which is unchanged; the new file has replaced the link", path, spared))
	}
	return err
}

// WriteOutputFile is like WriteOutput for a byte slice.
func WriteOutputFile(path string, data []byte) error { return WriteOutput(path, writing(data)) }

// outputOf returns the file that WriteOutput replaces, and the read-only target of a link that it spares, or "".
func outputOf(path string) (file, spared string, err error) {
	target, err := followLinks(path)
	if err == nil && target != path && isReadOnly(target) {
		return path, target, nil
	}
	return target, "", err
}

// isReadOnly reports whether there is a file that this user may not write or replace. A file without any write bit counts as
// read-only even for root.
func isReadOnly(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	return info.Mode()&0o222 == 0 || !owner.CanWrite(path) || !owner.CanWrite(filepath.Dir(path))
}

// followLinks returns the file that a path stands for, which need not exist, or the entry of an open descriptor. Like Linux with
// fs.protected_symlinks, it does not follow another user's link in a shared temporary folder.
func followLinks(path string) (string, error) {
	for range mostLinks {
		to, err := os.Readlink(path)
		// The walk ends at what is no link, at another user's link in a shared folder, and at a descriptor such as /proc/123/fd/1.
		if err != nil || owner.Stranger(path) || descriptorAt(path) != nil {
			return path, nil
		}
		if !filepath.IsAbs(to) {
			dir, _ := filepath.Split(path)
			to = dir + to // Join would drop a linked folder before ".."
		}
		dir, name := filepath.Split(to)
		dir, err = filepath.EvalSymlinks(dir + ".")
		if err != nil {
			return "", err
		}
		path = filepath.Join(dir, name)
	}
	return "", &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}
