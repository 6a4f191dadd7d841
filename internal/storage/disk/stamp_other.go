//go:build !unix

package disk

import "io/fs"

// inodeOf returns 0, since this system has no inodes.
func inodeOf(fs.FileInfo) uint64 { return 0 }
