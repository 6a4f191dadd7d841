//go:build unix && !solaris && !illumos && !aix

package disk

import (
	"errors"
	"os"
	"syscall"
)

// tryLock locks f until it is closed. It returns false only if somebody else has the lock.
func tryLock(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// Lockable reports whether the file system of a folder has file locks. Lustre and NFS can be mounted without.
func Lockable(folder string) bool {
	f, err := os.CreateTemp(folder, unfinished+"*.tmp")
	if err != nil {
		return true // whoever writes there next says what is wrong
	}
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
}
