//go:build !unix || solaris || illumos || aix

package disk

import "os"

// tryLock keeps nobody out on systems without flock.
func tryLock(*os.File) bool { return true }

// Lockable reports whether the file system of a folder has file locks.
func Lockable(string) bool { return false }
