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

// StatReadable is os.Stat for a plain file that is about to be read. It opens the file, so it fails without permission, and NFS asks
// its server instead of its cache.
func StatReadable(path string) (fs.FileInfo, error) {
	f, _, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	return f.Stat()
}
