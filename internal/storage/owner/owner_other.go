//go:build !unix

package owner

import (
	"io/fs"
	"os"
)

// ids attributes every file to this user, on systems without numeric owners.
func ids(fs.FileInfo) (user, group int) { return os.Geteuid(), os.Getegid() }

// CanWrite always reports true, on systems without access(2).
func CanWrite(string) bool { return true }
