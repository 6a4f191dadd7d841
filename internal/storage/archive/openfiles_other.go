//go:build !unix

package archive

// maxOpenFiles returns how many archives a Tree keeps open.
func maxOpenFiles() int64 { return 4096 }
