package vfs

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// LargeFile is an input file that stays open for a whole run, and is read in any order. It is safe for concurrent use.
// In a bucket it is a *bucket.Reader, which can also prefetch and cache.
type LargeFile interface {
	io.ReaderAt
	io.Closer
	// Name returns the address of the file, for messages.
	Name() string
}

// OpenLarge opens a file of the folder at an address, and returns its size.
func OpenLarge(ctx context.Context, address, name string) (_ LargeFile, size int64, err error) {
	if !bucket.Is(address) {
		return disk.Open(filepath.Join(address, name))
	}
	folder, err := bucket.Open(ctx, address)
	if err != nil {
		return nil, 0, err
	}
	r, err := folder.NewReader(ctx, name)
	if err != nil {
		return nil, 0, errors.Join(err, folder.Close())
	}
	return r, r.Size(), nil
}

// Parts describes a large file that is stored in several files of one folder. These are never replaced.
type Parts struct {
	// Files has the names of the files, in order. The first Sizes[i] bytes of Files[i] belong to the large file.
	Files []string
	Sizes []int64
	// NameOnDisk and NameInBucket stand for the whole in messages. The latter also names its cache file.
	NameOnDisk, NameInBucket string
}

// OpenJoined opens the parts in the folder at an address as one file.
func OpenJoined(ctx context.Context, address string, parts Parts) (LargeFile, error) {
	if !bucket.Is(address) {
		return joinOnDisk(address, parts)
	}
	folder, err := bucket.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	r, err := folder.NewJoinedReader(ctx, parts.NameInBucket, parts.Files, parts.Sizes)
	if err != nil {
		return nil, errors.Join(err, folder.Close())
	}
	return r, nil
}

func joinOnDisk(dir string, parts Parts) (LargeFile, error) {
	prefix := dir + string(os.PathSeparator) // filepath.Join would drop a linked folder before "..".
	paths := make([]string, len(parts.Files))
	for i, name := range parts.Files {
		paths[i] = prefix + name
	}
	joined, err := archive.Join(paths, parts.Sizes)
	if err != nil {
		return nil, err
	}
	return joinedFiles{joined, prefix + parts.NameOnDisk}, nil
}

// joinedFiles is the LargeFile of parts on a disk.
type joinedFiles struct {
	*archive.Joined
	name string
}

func (j joinedFiles) Name() string { return j.name }
