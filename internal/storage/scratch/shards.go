package scratch

import (
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/storage/flock"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// ShardsPrefix begins the name of a dataset's folder among the cached copies of a bucket's folder. The dataset's folder has
// symbolic links to the copies of its shards.
const ShardsPrefix = "shards-"

// readerPrefix begins the name of a lock file among the cached copies, and a host's name follows. That host's readers hold shared
// locks on the file.
const readerPrefix = ".read-on-"

// heldLocks has the lock files of HoldShards, by path. The locks last as long as the process, since a dataset's files are opened at
// any time.
var heldLocks sync.Map

// HoldShards keeps Free from deleting the shards among the copies of a bucket's folder, for as long as this process lives.
func HoldShards(copies string) {
	path := filepath.Join(copies, readerName())
	if _, isHeld := heldLocks.Load(path); isHeld {
		return
	}
	if err := os.MkdirAll(copies, 0o777); err != nil {
		return
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if os.IsPermission(err) { // The file belongs to another user.
		f, err = os.Open(path)
	}
	if err != nil {
		return
	}
	for range 600 { // Wait up to a minute, since Free may hold the lock.
		if _, busy := flock.TryShared(f); !busy {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	if _, isHeld := heldLocks.LoadOrStore(path, f); isHeld {
		_ = f.Close() // nothing was written
	}
}

func readerName() string { return readerPrefix + url.PathEscape(hostName()) }

// freeUnread deletes the datasets that certainly nobody reads among the copies of a bucket's folder, and returns their bytes. Only the
// locks of this host are certain to be seen.
func freeUnread(copies string) (bytes int64) {
	readers, _ := fs.Glob(os.DirFS(copies), readerPrefix+"*") // the pattern is valid
	// Another host's lock file means that it may be reading. Without any lock file, nothing proves that nobody reads.
	if len(readers) != 1 || readers[0] != readerName() || !owner.Mine(copies) {
		return 0
	}
	f, err := os.OpenFile(filepath.Join(copies, readerName()), os.O_RDWR, 0)
	if err != nil {
		return 0
	}
	defer f.Close()
	// The exclusive lock succeeds only if no process of this host holds the shared one.
	if locked, _ := flock.Try(f); !locked {
		return 0
	}
	// Each dataset's folder has links to its shards. The targets are deleted if they lie among the copies, and then the folder.
	for _, dataset := range entriesNamed(copies, shardsName, fs.ModeDir) {
		_ = filepath.WalkDir(dataset, func(link string, _ fs.DirEntry, _ error) error { // The callback returns no error.
			shard, err := os.Readlink(link)
			if err == nil && strings.HasPrefix(shard, copies+string(filepath.Separator)) {
				bytes += removeOwn([]string{shard})
			}
			return nil
		})
		_ = os.RemoveAll(dataset)
	}
	return bytes
}
