//go:build unix

package dircache

import (
	"io/fs"
	"syscall"
)

// onlyFolders is the flag that keeps the opening of a pipe from blocking.
const onlyFolders = syscall.O_DIRECTORY

func idOf(info fs.FileInfo) ID {
	s, known := info.Sys().(*syscall.Stat_t)
	if !known {
		return ID{}
	}
	return ID{uint64(s.Dev), s.Ino}
}
