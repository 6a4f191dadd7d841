package disk

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"

	"github.com/metrixml/metrix/internal/storage/flock"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// Unshare replaces a symbolic link, or a file with other hard links, by a private copy. Call it before a write in place, which
// would otherwise also change the run or the index from which the file was linked. A file that a process has locked stays
// shared, so that the lock goes on keeping others out.
func Unshare(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // whoever opens the path meets the error, too
	}
	linked := isLink(path) || info.Mode().IsRegular() && scratch.HasOtherNames(info)
	if !linked || isStream(path) {
		return nil
	}
	shared, _, err := Open(path)
	if errors.Is(err, fs.ErrNotExist) { // the write would create the link's target
		return os.Remove(path)
	}
	if err != nil {
		return err
	}
	defer shared.Close()
	if _, busy := flock.TryShared(shared); busy {
		return nil
	}
	return Rewrite(path, func(f *os.File) error {
		if _, err := io.Copy(f, io.NewSectionReader(shared, 0, math.MaxInt64)); err != nil {
			return err
		}
		return f.Sync()
	})
}
