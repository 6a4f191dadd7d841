package scratch

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// PackFile is the name of the files below Objects that hold parts of a pack. Their readers check all that they find there.
const PackFile = "images.pack"

// Free deletes what this user can fetch or compute again from the cache, if that is on the file system of a path. Running commands
// do not depend on any of it. Pretrained models, generated datasets, the oneDNN shim and the notes of metrix job stay.
// It first removes the temporary folders of dead processes (Tidy).
func Free(path string) {
	path = nearestExisting(path)
	Tidy()
	const why = "a disk or quota is full"
	for _, cache := range caches() {
		if features := filepath.Join(cache, Features); sameDisk(features, path) {
			SayFreed(removeOwn(FeatureFiles(features)), "features", features, why)
		}
		if programs := filepath.Join(cache, Programs); sameDisk(programs, path) {
			SayFreed(removeOwn(entriesNamed(programs, programName, 0)), "compiled programs", programs, why)
		}
		objects := filepath.Join(cache, Objects)
		var bytes int64
		// Each bucket folder has one folder of copies. Its packs are emptied, and its shards are deleted unless a process reads them.
		for _, copies := range entriesNamed(objects, bucketName, fs.ModeDir) {
			if sameDisk(copies, path) {
				bytes += emptyPacks(copies) + freeUnread(copies)
			}
		}
		SayFreed(bytes, "packs and shards", objects, why)
	}
}

// removeOwn deletes the given files that belong to this user, and returns the bytes that it has freed.
func removeOwn(files []string) (bytes int64) {
	for _, file := range files {
		info, err := os.Lstat(file)
		if err == nil && owner.Mine(file) && os.Remove(file) == nil { // A file that stays only means that less is freed.
			bytes += allocatedBytes(info)
		}
	}
	return bytes
}

// emptyPacks truncates the user's packs among the copies of a bucket's folder, and returns their bytes. A removal would free nothing
// while a reader has the file open.
func emptyPacks(copies string) (bytes int64) {
	_ = filepath.WalkDir(copies, func(file string, d fs.DirEntry, err error) error { // The callback returns no error.
		if err != nil || d.Name() != PackFile || !d.Type().IsRegular() || !owner.Mine(file) {
			return nil
		}
		info, err := d.Info()
		// A file with other hard links is left alone, since truncating it would empty those too.
		if err == nil && !HasOtherNames(info) && os.Truncate(file, 0) == nil {
			bytes += allocatedBytes(info)
		}
		return nil
	})
	return bytes
}

// SayFreed writes to the default log how much was deleted from a folder of the cache, if anything was.
func SayFreed(bytes int64, what, folder, why string) {
	if bytes == 0 {
		return
	}
	slog.Info(fmt.Sprintf("the cache has freed %s of %s in %q, since %s", usertext.Bytes(bytes), what, folder, why), event.CacheFreed.QuietAttr(""))
}
