package hub

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// lock waits until no other process, Python's libraries included, holds the lock file, and then holds it until release is
// called. release is nil if locking is impossible, as on Lustre that is mounted without locks or for another user's file.
func lock(ctx context.Context, path string) (release func(), err error) {
	if os.MkdirAll(filepath.Dir(path), folderMode) != nil {
		return nil, nil
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, nil
	}
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		locked, heldByOther := disk.TryLock(f)
		if locked {
			return func() { _ = f.Close() }, nil
		}
		if !heldByOther { // The file system has no locks.
			break
		}
	}
	_ = f.Close()
	return nil, ctx.Err()
}
