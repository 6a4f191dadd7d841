//go:build unix

package scratch

import (
	"io/fs"
	"syscall"
)

// allocatedBytes is how many bytes of its disk a file takes. A cached pack has holes.
func allocatedBytes(info fs.FileInfo) int64 {
	const block = 512
	blocks := info.Sys().(*syscall.Stat_t).Blocks
	if blocks == 0 { // Some file systems do not count blocks.
		return info.Size()
	}
	return min(info.Size(), blocks*block)
}

// HasOtherNames reports whether a file has several hard links.
func HasOtherNames(info fs.FileInfo) bool { return info.Sys().(*syscall.Stat_t).Nlink > 1 }
