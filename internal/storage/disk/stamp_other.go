//go:build !unix

package disk

import (
	"io/fs"
	"os"
)

// inodeOf returns 0, since this system has no inodes.
func inodeOf(fs.FileInfo) uint64 { return 0 }

// changeTimeOf returns 0, since this system has no ctime.
func changeTimeOf(*os.File) (int64, error) { return 0, nil }
