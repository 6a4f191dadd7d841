package disk

import (
	"fmt"
	"io/fs"
)

// Stamp returns a text that changes when a file is written or replaced. It includes the inode, since two files that are written
// within one tick of the kernel's clock get the same time.
func Stamp(info fs.FileInfo) string {
	return fmt.Sprintf("%d-%d-%d", inodeOf(info), info.Size(), info.ModTime().UnixNano())
}
