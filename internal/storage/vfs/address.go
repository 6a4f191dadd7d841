package vfs

import (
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
