// Package owner tells the user's files from those of other users, and passes a file's permissions on to its replacement.
package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ids returns the numeric owner and group of a file. It, CanWrite and copyACL have a version for each platform. The functions of this
// file that report something return false if a path cannot be examined.

// Mine reports whether this user owns what is at a path. It does not follow a symbolic link.
//
// Some file systems record another owner than the user's ID, as NFS does for root and SMB for everybody. There, a file counts as
// the user's if it has the same owner as a folder that the user creates beside it.
func Mine(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	user, _ := ids(info)
	if user == os.Geteuid() {
		return true
	}
	probe := probeFolder(filepath.Dir(path))
	if probe == nil {
		return false
	}
	probeUser, _ := ids(probe)
	return user == probeUser
}

// probeFolder creates and removes a private folder in parent, and returns its metadata. It returns nil if no folder can be made.
func probeFolder(parent string) fs.FileInfo {
	dir, err := os.MkdirTemp(parent, ".owner-")
	if err != nil {
		return nil
	}
	defer os.Remove(dir)
	info, _ := os.Lstat(dir) // info is nil after an error.
	return info
}

// Private reports whether a path is a folder of this user, not a link, and as closed to others as its file system allows.
//
// Private may change the folder's mode. With a pod's setting fsGroup, Kubernetes opens all files of a volume to a group at each mount,
// and chmod -R may have let everybody read them. Private restores the mode 0700 of such a folder, unless another user has put something
// into it, or everybody could write to it.
func Private(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || !info.IsDir() || !Mine(path) {
		return false
	}
	if info.Mode().Perm() == 0o700 {
		return true
	}
	// Some file systems give every folder the same mode. The folder is as closed as it can be if a new private one has its mode.
	probe := probeFolder(filepath.Dir(path))
	if probe != nil && probe.Mode().Perm() == info.Mode().Perm() {
		return true
	}
	// All bits of the group are cleared, and those by which others read and enter. If others may write, that bit stays, and the
	// folder is refused.
	closedMode := info.Mode() &^ 0o075
	if closedMode.Perm() != 0o700 || !hasOneOwner(path) || os.Chmod(path, closedMode) != nil {
		return false
	}
	info, err = os.Lstat(path) // some file systems ignore a chmod
	return err == nil && info.Mode().Perm() == 0o700
}

// hasOneOwner reports whether all that is in a folder has the folder's owner. Other processes may remove files meanwhile.
func hasOneOwner(folder string) bool {
	top, err := os.Lstat(folder)
	if err != nil {
		return false
	}
	owner, _ := ids(top)
	return filepath.Walk(folder, func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		if user, _ := ids(info); user != owner {
			return fs.ErrPermission // Any error would do: it ends the walk.
		}
		return nil
	}) == nil
}

// Shared reports whether a folder is a temporary one in which other users can put files, such as /tmp. Its group or others must be
// able to write to it, and it must have the sticky bit or be the system's temporary folder.
func Shared(folder string) bool {
	info, err := os.Stat(folder)
	if err != nil || info.Mode()&0o022 == 0 { // 0o022 has the write bits of the group and of others.
		return false
	}
	temporary, err := os.Stat(os.TempDir())
	return info.Mode()&fs.ModeSticky != 0 || err == nil && os.SameFile(info, temporary)
}

// Stranger reports whether a path lies in a Shared folder, and belongs to neither this user nor root.
func Stranger(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	user, _ := ids(info)
	return user != 0 && Shared(filepath.Dir(path)) && !Mine(path)
}

// Same reports whether two paths have one owner.
func Same(a, b string) bool {
	first, errA := os.Lstat(a)
	second, errB := os.Lstat(b)
	if errA != nil || errB != nil {
		return false
	}
	userA, _ := ids(first)
	userB, _ := ids(second)
	return userA == userB
}

// Name returns the path for work in progress. It is base+suffix, or base.UID+suffix if another user has left base+suffix and this
// user cannot take it over. Once base.UID+suffix exists, it stays the answer, so that a repeated command finds its work.
func Name(base, suffix string) string {
	usual := base + suffix
	own := fmt.Sprintf("%s.%d%s", base, os.Geteuid(), suffix)
	if Mine(own) {
		return own
	}
	if _, err := os.Lstat(usual); err != nil {
		return usual
	}
	// The usual path exists. It cannot be taken over if a stranger has put it into a shared folder, or if it is another user's and
	// this user may not write it.
	if Stranger(usual) || !CanWrite(usual) && !Mine(usual) {
		return own
	}
	return usual
}

// Inherit gives an open file or folder the mode and the access control list of what is at a path, and also its owner and group
// where this user may set them. f is meant to replace that. It stays as it is if nothing is there, if only one of the two is a folder,
// or if the file system has no permissions. The setuid bit is not passed on.
func Inherit(f *os.File, path string) {
	old, errOld := os.Stat(path)
	current, errCurrent := f.Stat()
	if errors.Join(errOld, errCurrent) != nil || old.IsDir() != current.IsDir() {
		return
	}
	oldUser, oldGroup := ids(old)
	currentUser, currentGroup := ids(current)
	// Each step is only attempted, so its error is ignored. An ID of -1 leaves the owner or the group as it is.
	// The owner comes last, since only a file's owner and root may change the rest.
	if oldGroup != currentGroup {
		_ = f.Chown(-1, oldGroup) // Only a member of the group may do this.
	}
	copyACL(f, path)
	_ = f.Chmod(old.Mode() &^ fs.ModeSetuid)
	if oldUser != currentUser {
		_ = f.Chown(oldUser, -1) // Only root may do this.
	}
}
