package disk

import (
	"fmt"
	"io/fs"
	"time"
)

// Stamp returns a text that changes when a file is written or replaced. It includes the inode, since two files that are written
// within one tick of the kernel's clock get the same time.
func Stamp(info fs.FileInfo) string {
	return fmt.Sprintf("%d-%d-%d", inodeOf(info), info.Size(), info.ModTime().UnixNano())
}

// coarsestTick is the resolution of the times on FAT. A younger file can be written again without getting other times.
const coarsestTick = 2 * time.Second

// ContentStamp is a stricter Stamp, which can spare the caller from hashing a plain file again. It also changes if a writer restores
// the modification time. It is empty, and proves nothing, for a file younger than coarsestTick.
//
// ContentStamp opens the file, so it fails without permission, and NFS asks its server instead of its cache.
func ContentStamp(path string) (string, error) {
	f, _, err := Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	info, err := f.Stat()
	if err != nil || time.Since(info.ModTime()) <= coarsestTick {
		return "", err
	}
	changed, err := changeTimeOf(f)
	return fmt.Sprintf("%s-%d", Stamp(info), changed), err
}
