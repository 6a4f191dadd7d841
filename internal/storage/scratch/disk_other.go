//go:build !linux

package scratch

// Systems other than Linux keep no reserve of free space, and empty the cache whichever disk is full.

func spaceOf(string) (_ space, known bool) { return space{}, false }

func sameDisk(_, _ string) bool { return true }

func onLocalDisk(string) bool { return false }
