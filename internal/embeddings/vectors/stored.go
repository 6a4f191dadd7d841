package vectors

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/parts"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// readAt reads the index at a path or a bucket address. If visit is not nil, the vectors go to it instead of into Set.X.
func readAt(ctx context.Context, address string, visit visitor) (*Set, error) {
	address = Clean(address)
	if isDir(address) {
		return readFolder(ctx, address, visit)
	}
	s, fileErr := readFile(ctx, address, visit)
	if !errors.Is(fileErr, fs.ErrNotExist) {
		return s, fileErr
	}
	// In a bucket, a .parquet address that is no object may be a folder of parts.
	if bucket.Is(address) && path.Ext(address) == PartExtension {
		if s, err := readFolder(ctx, address, visit); !errors.Is(err, fs.ErrNotExist) {
			return s, err
		}
		// The parts may have become a file just now.
		if s, err := readFile(ctx, address, visit); err == nil {
			return s, nil
		}
	}
	// While a file replaces a folder of parts, the parts have a hidden name.
	if isDir(asideOf(address)) {
		return readFolder(ctx, asideOf(address), visit)
	}
	if err := checkNotBegun(ctx, address); err != nil {
		return nil, err
	}
	return nil, fileErr
}

// checkNotBegun returns a parts.ErrUnfinished if a missing index has been begun. Its work folders show that: they hold parts that wait
// to be joined (stagedSuffix), or the embeddings of shards (scansSuffix). Other errors are ignored.
func checkNotBegun(ctx context.Context, address string) error {
	for _, suffix := range []string{stagedSuffix, scansSuffix} {
		_, err := manifestAt(ctx, vfs.WorkName(address, suffix))
		if err == nil {
			return fmt.Errorf("%s is %w: its parts are not joined yet; wait for the command that writes it, or repeat that command", address, parts.ErrUnfinished)
		}
		if errors.Is(err, parts.ErrUnfinished) {
			return err
		}
	}
	return nil
}

// Clean drops the slash with which a shell completes the name of an index in parts.
func Clean(address string) string {
	if trimmed := strings.TrimRight(address, "/"); path.Ext(trimmed) == PartExtension {
		return trimmed
	}
	return address
}

func isDir(address string) bool {
	info, err := os.Stat(disk.Fresh(address))
	return err == nil && info.IsDir()
}

// readFile reads an index that is one file. An object in a bucket is read from a temporary copy, so that a server does not
// accumulate a copy of each version.
func readFile(ctx context.Context, address string, visit visitor) (s *Set, err error) {
	if _, err := formatOf(address); err != nil {
		return nil, err
	}
	folder, name, err := vfs.OpenParent(ctx, address)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	err = folder.Local(ctx, name, vfs.InCache, func(path string) (err error) {
		s, err = read(path, address, visit)
		return err
	})
	return s, err
}
