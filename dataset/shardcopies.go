package dataset

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/usertext"
)

// openBucket opens a pack in a bucket. For OpenImages, shards there will do too: they are copied to this machine, if they fit its cache.
func (r opener) openBucket(address string, all bool) (*Set, error) {
	set, err := openPack(address, all)
	if !all || r.Layout == LayoutPack || !errors.Is(err, errShardsInBucket) {
		return set, err
	}
	ctx := context.Background()
	shards, failed := r.findShards(ctx, address)
	if failed != nil {
		return nil, fmt.Errorf("dataset: %w", failed)
	}
	if shards == nil {
		return nil, err
	}
	defer shards.Close()
	copies, err := shards.copyToCache(ctx)
	if err != nil {
		return nil, fmt.Errorf("dataset: %w", err)
	}
	set, err = r.openImages(filepath.Join(copies, shards.single))
	if err != nil {
		return nil, renamed{err, copies, shards.address}
	}
	set.note("the shards are read from copies in %s; a pack needs none, and its tasks each read only their share", copies)
	return set, nil
}

// copyToCache returns a folder with the files of f. It fetches only those that this machine lacks in their present version.
func (f *shardFolder) copyToCache(ctx context.Context) (string, error) {
	limit, err := bucket.CacheLimit()
	if err != nil {
		return "", err
	}
	if f.bytes() > limit {
		return "", fmt.Errorf("%s holds %s of shards, more than the %s that METRIX_CACHE lets this machine keep; run `metrix data pack %s PACK`, and give the pack",
			f.address, byteCount(f.bytes()), byteCount(limit), usertext.Quote(f.address))
	}
	files := slices.Concat(f.shards, f.notes)
	kept := make([]string, len(files))
	fetched := progress.Logged("files of "+usertext.Line(f.address)+" fetched", len(files))
	err = parallel.Each(ctx, 4, len(files), func(i int) (err error) {
		defer fetched(1)
		kept[i], err = f.store.Keep(ctx, files[i].name)
		if err != nil {
			return err
		}
		// The tasks of a job know a file by its size and its time, so that must follow from the version, and not from the download.
		return os.Chtimes(kept[i], time.Time{}, time.Unix(int64(checksum([]byte(files[i].Version))>>2), 0))
	})
	if err != nil {
		return "", err
	}
	dir := filepath.Join(f.store.Copies(), fmt.Sprintf("shards-%.8x", sha256.Sum256(fmt.Append(nil, kept, f.others))), f.name())
	err = writeFolder(dir, func(temp string) error { return linkFiles(temp, files, kept, f.others) })
	if _, missing := os.Stat(dir); missing != nil { // Otherwise this or another process has made it.
		return "", errors.Join(err, missing)
	}
	return dir, nil
}

// linkFiles fills a folder with links to the copies of some files, and with empty files for others.
func linkFiles(dir string, files []sourceFile, copies, empty []string) error {
	for _, name := range empty {
		if err := create(dir, name, strings.NewReader("")); err != nil {
			return err
		}
	}
	for i, file := range files {
		link := filepath.Join(dir, filepath.FromSlash(file.name))
		if err := os.MkdirAll(filepath.Dir(link), 0o777); err != nil {
			return err
		}
		if err := os.Symlink(absolute(copies[i]), link); err != nil {
			return err
		}
	}
	return nil
}
