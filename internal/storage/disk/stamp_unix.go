//go:build unix

package disk

import (
	"io/fs"
	"syscall"
)

// inodeOf returns the number of a file's inode, or 0 if it has none.
func inodeOf(info fs.FileInfo) uint64 {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0
	}
	return stat.Ino
}
