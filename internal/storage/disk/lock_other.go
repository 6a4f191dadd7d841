//go:build !unix || solaris || illumos || aix

package disk

import "os"

// TryLock has no lock to give on systems without flock.
func TryLock(*os.File) (locked, busy bool) { return false, false }
