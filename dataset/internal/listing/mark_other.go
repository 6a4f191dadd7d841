//go:build !linux

package listing

import "io/fs"

// MarkOf returns the mark of a file. Without an inode, it shows when a file has changed, but not which file it is. So machines must
// compare the contents.
func MarkOf(info fs.FileInfo) Mark {
	return Mark{Size: info.Size(), Modified: info.ModTime().UnixNano()}
}
