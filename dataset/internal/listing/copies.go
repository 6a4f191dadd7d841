package listing

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// CopyToCache returns a local folder with copies of some files of a bucket. It fetches only the files whose current version this machine
// lacks. The folder's name is a hash of the copies and of others, the names of the files that are not copied.
func (f *Place) CopyToCache(ctx context.Context, files []File, others []string) (string, error) {
	limit, err := bucket.CacheLimit()
	if err != nil {
		return "", err
	}
	if TotalBytes(files) > limit {
		return "", fmt.Errorf("%s holds %s of shards, more than the %s that METRIX_CACHE lets this machine keep; run `metrix data pack %s PACK`, and give the pack",
			f.Address, usertext.Bytes(TotalBytes(files)), usertext.Bytes(limit), usertext.Quote(f.Address))
	}
	store := f.folder.Store()
	// This keeps the cleaning of the cache from deleting the copies while this process lives.
	scratch.HoldShards(store.Copies())
	copies := make([]string, len(files))
	countFetched := progress.Logged("files of "+usertext.Line(f.Address)+" fetched", len(files))
	const downloads = 4 // files that are fetched at once
	err = parallel.Each(ctx, downloads, len(files), func(i int) (err error) {
		defer countFetched(1)
		copies[i], err = store.Keep(ctx, files[i].Name)
		if err != nil {
			return err
		}
		// The tasks of a job identify a file by its size and its time, so the time must follow from the version, and not from the download.
		return os.Chtimes(copies[i], time.Time{}, timeOfVersion(files[i].Version))
	})
	if scratch.Full(err) {
		err = fmt.Errorf("the cache has no room for the %s of shards in %s: %w; set XDG_CACHE_HOME to a larger disk", usertext.Bytes(TotalBytes(files)), f.Address, err)
	}
	if err != nil {
		return "", err
	}
	dir := filepath.Join(store.Copies(), fmt.Sprintf("%s%.8x", scratch.ShardsPrefix, sha256.Sum256(fmt.Append(nil, copies, others))), path.Base(f.Address))
	err = WriteFolder(dir, func(temp string) error { return linkFiles(temp, files, copies) })
	// WriteFolder fails if dir exists already. That is no error, since this or another process has then made the same folder.
	if _, missing := os.Stat(dir); missing != nil {
		return "", errors.Join(err, missing)
	}
	return dir, nil
}

// timeOfVersion returns a time that depends only on the version of a file. It has 30 bits of seconds, so it lies in the past.
func timeOfVersion(version string) time.Time {
	checksum := crc32.Checksum([]byte(version), crc32.MakeTable(crc32.Castagnoli))
	return time.Unix(int64(checksum>>2), 0)
}

// linkFiles fills a folder with links to the copies of some files.
func linkFiles(dir string, files []File, copies []string) error {
	for i, file := range files {
		link := filepath.Join(dir, filepath.FromSlash(file.Name))
		if err := os.MkdirAll(filepath.Dir(link), 0o777); err != nil {
			return err
		}
		if err := os.Symlink(Absolute(copies[i]), link); err != nil {
			return err
		}
	}
	return nil
}
