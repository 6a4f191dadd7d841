package owner

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// copyACL gives f the POSIX access control list of a path. With such a list, the group bits of a mode are only its mask, so the mode
// alone could open a file to its whole group.
func copyACL(f *os.File, path string) {
	const name = "system.posix_acl_access"
	size, err := unix.Getxattr(path, name, nil)
	if errors.Is(err, unix.ENODATA) {
		_ = unix.Fremovexattr(int(f.Fd()), name) // f may have the default list of its folder
	}
	if err != nil {
		return
	}
	list := make([]byte, size)
	size, err = unix.Getxattr(path, name, list)
	if err == nil && size <= len(list) {
		_ = unix.Fsetxattr(int(f.Fd()), name, list[:size], 0) // The caller sets the mode in any case.
	}
}
