//go:build unix

package disk

import (
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// inodeOf returns the number of a file's inode, or 0 if it has none.
func inodeOf(info fs.FileInfo) uint64 {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0
	}
	return stat.Ino
}

// changeTimeOf returns a file's ctime in nanoseconds. Unlike the modification time, no program can set it.
func changeTimeOf(f *os.File) (int64, error) {
	var stat unix.Stat_t
	err := unix.Fstat(int(f.Fd()), &stat)
	return stat.Ctim.Nano(), err
}
