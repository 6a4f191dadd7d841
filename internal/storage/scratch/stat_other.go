//go:build !unix

package scratch

import "io/fs"

func allocatedBytes(info fs.FileInfo) int64 { return info.Size() }

// HasOtherNames reports whether a file has several hard links, which this system does not tell.
func HasOtherNames(fs.FileInfo) bool { return false }
