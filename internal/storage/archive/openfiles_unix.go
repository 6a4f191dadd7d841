//go:build unix

package archive

import "syscall"

// maxOpenFiles returns how many archives a Tree keeps open: a quarter of the files that the process may open.
func maxOpenFiles() int64 {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	if err != nil {
		return 64
	}
	return int64(uint64(limit.Cur) / 4)
}
