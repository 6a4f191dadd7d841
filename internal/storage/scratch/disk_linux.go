package scratch

import (
	"slices"

	"golang.org/x/sys/unix"
)

// spaceOf returns the free and total space of the file system of a path. Some FUSE file systems report no size.
func spaceOf(path string) (_ space, known bool) {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil || s.Blocks == 0 {
		return space{}, false
	}
	return space{free: int64(s.Bavail) * int64(s.Frsize), total: int64(s.Blocks) * int64(s.Frsize)}, true
}

// sameDisk reports whether two paths are on one file system.
func sameDisk(a, b string) bool {
	var first, second unix.Stat_t
	return unix.Stat(a, &first) == nil && unix.Stat(b, &second) == nil && first.Dev == second.Dev
}

// onLocalDisk reports whether a path is on a kind of file system that only one host can mount.
func onLocalDisk(path string) bool {
	const zfs = 0x2fc12fc1
	local := []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, zfs}
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && slices.Contains(local, uint32(s.Type))
}
