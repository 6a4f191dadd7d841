// Package scratch manages the local disk space that holds no results: the cache and the temporary folders.
//
// Whatever metrix keeps by name in TMPDIR lies in one folder for each user, which only that user can enter. The cache is closed to
// other users too, unless a team shares it (see isTeamFolder). The cache gives way to results: it leaves a reserve of free space on its
// disk (Budget), and is emptied when a result does not fit (WithRoom).
//
// The cache holds features of images, programs that XLA has compiled, and copies of objects in buckets. Among those objects are
// packs, which are datasets in one indexed file, and shards, which are the tar or Parquet files of a dataset.
package scratch

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/storage/owner"
)

// The cache is in the first of these places that can be used, shown here as on Linux:
//
//	~/.cache/metrix                       usualCache
//	/tmp/metrix-user-1000/cache/metrix    below Fallback, in the user's private folder
//
// If something else has taken the name metrix-user-1000, the private folder gets a random suffix.

// These are the folders of the cache whose files can be fetched or computed again.
const (
	Features = "features" // features of images
	Objects  = "objects"  // copies of objects in buckets
	Programs = "xla"      // programs that XLA has compiled
)

// fallbackName is the folder of the cache in the user's private folder.
const fallbackName = "cache"

// Cache returns the folder for data that can be computed or downloaded again. It is the folder metrix in the user's cache, or in
// Fallback if the usual folder cannot be written or belongs to another user. Cache creates the folder.
func Cache() string {
	dir := usualCache()
	if dir != "" && makeCache(dir) == nil && restrictCache(dir) && owner.CanWrite(dir) {
		return dir
	}
	dir = filepath.Join(Fallback(), "metrix")
	_ = os.Mkdir(dir, 0o700) // If this fails, the first write into the cache reports the error.
	return dir
}

// Cached returns the path of a file in Cache, given the elements of its relative path. The file need not exist.
// If the user's usual cache has the file, Cached returns that path even if the cache is read-only, as on some compute nodes.
func Cached(name ...string) string {
	if dir := usualCache(); dir != "" {
		path := filepath.Join(dir, filepath.Join(name...))
		if _, err := os.Stat(path); err == nil {
			restrictCache(dir) // The cache is closed to others if possible, but the file is used either way.
			return path
		}
	}
	return filepath.Join(Cache(), filepath.Join(name...))
}

// makeCache makes the cache unless it is there. Its parent follows the umask, since other programs have their caches in it.
func makeCache(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o777); err != nil {
		return err
	}
	if isTeamFolder(dir) { // The umask decides what the team may do.
		return os.MkdirAll(dir, 0o777)
	}
	return os.MkdirAll(dir, 0o700)
}

// restrictCache removes the permissions of other users from the cache, since it has copies of images. A team's folder stays
// as it is. The cache is unusable if it is no folder, or if it is open to others and belongs to another user.
func restrictCache(dir string) (usable bool) {
	target, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return false
	}
	info, err := os.Stat(target)
	if err != nil || !info.IsDir() {
		return false
	}
	const groupAndOthers = 0o077
	if info.Mode()&groupAndOthers == 0 || isTeamFolder(target) {
		return true
	}
	if !owner.Mine(target) {
		return false
	}
	_ = os.Chmod(target, info.Mode()&^groupAndOthers) // Some file systems have no permissions.
	return true
}

// isTeamFolder reports whether a folder is shared by a team, which the setgid bit on it or on its parent indicates.
func isTeamFolder(dir string) bool {
	return slices.ContainsFunc([]string{dir, filepath.Dir(dir)}, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode()&fs.ModeSetgid != 0
	})
}

// usualCache returns the path of metrix's folder in the user's cache, or "" if the user has no home. It creates nothing.
func usualCache() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "metrix")
}

// caches returns the folders that Cache can return, without creating any.
func caches() (dirs []string) {
	if dir := usualCache(); dir != "" {
		dirs = append(dirs, dir)
	}
	for _, private := range existingPrivateFolders() {
		dirs = append(dirs, filepath.Join(private, fallbackName, "metrix"))
	}
	return dirs
}

// Fallback returns the folder that takes the place of ~/.cache, and creates it. If that fails, as when TMPDIR cannot be written, it
// returns a path that does not exist. Nobody can guess that path, so no other user can have prepared files there.
func Fallback() string {
	dir, err := makePrivateSubfolder(fallbackName)
	if err != nil {
		return filepath.Join(usualPrivatePath()+"-"+rand.Text(), fallbackName)
	}
	return dir
}

// usualPrivatePath returns the usual path of the user's private folder, such as /tmp/metrix-user-1000.
func usualPrivatePath() string {
	name := filepath.Join(os.TempDir(), fmt.Sprint("metrix-user-", os.Geteuid()))
	if absolute, err := filepath.Abs(name); err == nil {
		return absolute
	}
	return name
}

// existingPrivateFolders returns the user's private folders in TMPDIR. That is the folder with the usual name or, if something else
// has taken that name, those with a random suffix. A folder is private (owner.Private) if it is this user's, is no link, and is closed
// to others. Where it is safe, that check also closes a folder of this user that has been opened.
func existingPrivateFolders() []string {
	usual := usualPrivatePath()
	if _, err := os.Lstat(usual); err != nil {
		return nil
	}
	if owner.Private(usual) {
		return []string{usual}
	}
	parent := filepath.Dir(usual)
	suffixed, _ := fs.Glob(os.DirFS(parent), filepath.Base(usual)+"-*") // the pattern is valid
	for i, name := range suffixed {
		suffixed[i] = filepath.Join(parent, name)
	}
	return slices.DeleteFunc(suffixed, func(dir string) bool { return !owner.Private(dir) })
}

// makePrivateSubfolder makes a folder in the user's private folder, unless it exists, and returns its path.
//
// The private folder is removed when it becomes empty, and another user could then take its name. So its owner is checked again
// once it has the new folder.
func makePrivateSubfolder(name string) (path string, err error) {
	const tries = 10
	for range tries {
		private, err := ensurePrivateFolder()
		if err != nil {
			return "", err
		}
		path = filepath.Join(private, name)
		err = os.Mkdir(path, 0o700)
		if errors.Is(err, fs.ErrExist) {
			err = nil
		}
		if err == nil && owner.Private(private) && owner.Private(path) {
			return path, nil
		}
		// The loop repeats if the private folder has just been removed, or if either folder is not private to this user.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return "", fmt.Errorf("%s does not stay a private folder of this user", path)
}

// ensurePrivateFolder returns the user's private folder in TMPDIR, and makes it if there is none. If something else has the usual
// name, it uses or makes one with a random suffix.
func ensurePrivateFolder() (string, error) {
	usual := usualPrivatePath()
	if err := os.MkdirAll(filepath.Dir(usual), 0o777); err != nil {
		return "", err
	}
	err := os.Mkdir(usual, 0o700)
	if !errors.Is(err, fs.ErrExist) { // The folder is new, or cannot be made.
		return usual, err
	}
	if found := existingPrivateFolders(); len(found) > 0 {
		return found[0], nil
	}
	// Another process of the user may just have removed the folder, or made it anew. If it is gone, the caller fails to use it and retries.
	if _, err := os.Lstat(usual); err != nil || owner.Private(usual) {
		return usual, nil
	}
	// Something else has the usual name, and there is no folder with a suffix yet.
	return os.MkdirTemp(filepath.Dir(usual), filepath.Base(usual)+"-")
}
