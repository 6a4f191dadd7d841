//go:build unix && !solaris && !illumos && !aix

package flock

import (
	"errors"
	"os"
	"syscall"
)

// Try takes an exclusive lock on f. busy says that somebody else has a lock. If both results are false, the file system has no
// locks.
func Try(f *os.File) (locked, busy bool) { return try(f, syscall.LOCK_EX) }

// TryShared is like Try, but takes a shared lock.
func TryShared(f *os.File) (locked, busy bool) { return try(f, syscall.LOCK_SH) }

func try(f *os.File, kind int) (locked, busy bool) {
	err := syscall.Flock(int(f.Fd()), kind|syscall.LOCK_NB)
	return err == nil, errors.Is(err, syscall.EWOULDBLOCK) || errors.Is(err, syscall.EINTR)
}
