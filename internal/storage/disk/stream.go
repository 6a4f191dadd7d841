package disk

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// A stream is a device, a pipe or an open descriptor, such as /dev/stdout. It is written to, and never replaced.

// descriptor is a file descriptor of a process, as named by a path such as /proc/123/fd/1.
type descriptor struct {
	path   string
	number int
	own    bool // own says that the descriptor belongs to this process.
}

// descriptorFolder matches the folders that list descriptors, with links resolved. Linux has such a folder for each process and
// thread.
var descriptorFolder = regexp.MustCompile(`^(/proc/[0-9]+)(/task/[0-9]+)?/fd$|^/dev/fd$`)

// descriptorAt returns the descriptor that a path names directly, or nil.
func descriptorAt(path string) *descriptor {
	dir, name := filepath.Split(path)
	number, err := strconv.Atoi(name)
	if err != nil || number < 0 {
		return nil
	}
	dir, _ = filepath.EvalSymlinks(dir + ".") // A missing folder lists no descriptors.
	dir, _ = filepath.Abs(dir)
	match := descriptorFolder.FindStringSubmatch(dir)
	if match == nil {
		return nil
	}
	self, _ := filepath.EvalSymlinks("/proc/self") // This gives the process ID in the namespace of /proc.
	process := match[1]                            // It is empty for /dev/fd, which always lists the caller's descriptors.
	return &descriptor{path: path, number: number, own: process == "" || process == self}
}

// descriptorOf is like descriptorAt, but follows symbolic links first.
func descriptorOf(path string) *descriptor {
	target, err := followLinks(path)
	if err != nil {
		return nil
	}
	return descriptorAt(target)
}

func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&(fs.ModeDevice|fs.ModeNamedPipe) != 0 || descriptorOf(path) != nil
}

// openStream opens a stream for writing. A descriptor of this process is duplicated, so that both share one offset: the lines that
// follow in a job's log then do not overwrite what is written now.
func openStream(path string) (*os.File, error) {
	d := descriptorOf(path)
	switch {
	case d == nil:
		return os.OpenFile(path, os.O_WRONLY, 0)
	case d.own:
		return duplicate(d.number, path)
	}
	return os.OpenFile(d.path, os.O_WRONLY|os.O_APPEND, 0)
}

// writeStream sends what fill writes to a stream. fill may seek and sync, which a pipe or a log does not allow, so it writes to an
// unnamed temporary file if one can be made.
func writeStream(path string, fill func(f *os.File) error) error {
	stream, err := openStream(path)
	if err != nil {
		return err
	}
	spool, err := os.CreateTemp("", unfinishedPrefix+"*.tmp")
	if err != nil {
		return errors.Join(fill(stream), stream.Close())
	}
	defer spool.Close()
	err = os.Remove(spool.Name())
	if err == nil {
		err = fill(spool)
	}
	if err == nil {
		_, err = io.Copy(stream, io.NewSectionReader(spool, 0, math.MaxInt64))
	}
	return errors.Join(err, stream.Close())
}
