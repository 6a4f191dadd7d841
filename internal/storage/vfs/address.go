package vfs

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// Join returns the address of a name in the folder at an address.
func Join(address, name string) string {
	if bucket.Is(address) {
		return strings.TrimSuffix(address, "/") + "/" + name
	}
	return filepath.Join(address, name)
}

// Abs returns an address that other processes can use, whatever their working directory is. An empty address stays empty.
func Abs(address string) string {
	if address == "" || bucket.Is(address) {
		return address
	}
	absolute, err := filepath.Abs(address)
	if err != nil { // The working directory is gone, which whoever uses the path finds out.
		return address
	}
	return absolute
}

// IsAbs reports whether an address is a URL or an absolute path.
func IsAbs(address string) bool { return bucket.Is(address) || filepath.IsAbs(address) }

// IsFile reports whether an address names a file and not a folder. In a bucket, one name can be both, so the address counts as
// that of a file if it has one of the given extensions, such as ".npy".
func IsFile(address string, extensions ...string) bool {
	if bucket.Is(address) {
		return slices.Contains(extensions, path.Ext(address))
	}
	info, err := os.Stat(disk.Fresh(address))
	return err == nil && !info.IsDir()
}

// WorkName returns the address, beside the given one and ending in suffix, at which this user keeps unfinished work. On a disk,
// it avoids the name of a file that another user has left.
func WorkName(address, suffix string) string {
	if bucket.Is(address) {
		return address + suffix
	}
	return owner.Name(address, suffix)
}

// Clean returns the shortest form of a path. A URL stays as it is.
func Clean(address string) string {
	if bucket.Is(address) {
		return address
	}
	return filepath.Clean(address)
}

// Same reports whether two addresses name one file or folder.
func Same(a, b string) bool {
	if bucket.Is(a) || bucket.Is(b) {
		return strings.TrimRight(a, "/") == strings.TrimRight(b, "/")
	}
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	if errFirst == nil && errSecond == nil {
		return os.SameFile(first, second)
	}
	a, errFirst = filepath.Abs(a) // The paths may lead into an archive.
	b, errSecond = filepath.Abs(b)
	return errFirst == nil && errSecond == nil && a == b
}
