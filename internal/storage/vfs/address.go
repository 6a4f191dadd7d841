package vfs

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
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
