package listing

import (
	"io/fs"
	"syscall"
)

// MarkOf returns the mark of a file. On Linux, it includes the inode, and the time of the last status change, which no program can set.
func MarkOf(info fs.FileInfo) Mark {
	m := Mark{Size: info.Size(), Modified: info.ModTime().UnixNano()}
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		m.Changed, m.Inode = s.Ctim.Nano(), int64(s.Ino)
	}
	return m
}
