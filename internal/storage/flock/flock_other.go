//go:build !unix || solaris || illumos || aix

package flock

import "os"

// Try always reports that there are no locks, on systems without flock.
func Try(*os.File) (locked, busy bool) { return false, false }

// TryShared always reports that there are no locks, on systems without flock.
func TryShared(*os.File) (locked, busy bool) { return false, false }
