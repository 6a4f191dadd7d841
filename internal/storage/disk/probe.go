package disk

import (
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// Probe writes and deletes a small file in a folder. If the disk is full, it frees space in the cache and retries.
func Probe(dir string) error {
	return scratch.WithRoom(dir, func() error { return scratch.Probe(dir) })
}
