//go:build !linux

package owner

import "os"

// copyACL does nothing, since only the access control lists of Linux are supported.
func copyACL(*os.File, string) {}
