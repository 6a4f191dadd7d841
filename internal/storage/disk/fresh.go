package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Fresh returns path unchanged, after making this machine see whether another machine has created, replaced or deleted the file.
// Every read of what another node writes goes through Fresh, as in os.ReadFile(disk.Fresh(path)).
//
// An NFS client caches names, also missing ones, for up to a minute. It asks the server when their folder is opened (nfs(5),
// "Close-to-open cache consistency"). The size of a file that grows is current only once that file is opened too.
func Fresh(path string) string {
	whole, err := filepath.Abs(path) // opening "." asks no server
	if err == nil {
		revalidate(openFolder, filepath.Dir(whole))
	}
	return path
}

// revalidate opens a folder, so that an NFS client refreshes the names in it. If the folder seems to be missing, that answer may be
// cached too, so its parent is revalidated first. Other errors are left to the read that follows.
func revalidate(open func(folder string) error, folder string) {
	parent := filepath.Dir(folder)
	if errors.Is(open(folder), fs.ErrNotExist) && parent != folder {
		revalidate(open, parent)
		_ = open(folder)
	}
}

func openFolder(folder string) error {
	f, err := os.Open(folder + string(filepath.Separator)) // With the separator, a pipe is refused instead of blocking.
	if err != nil {
		return err
	}
	return f.Close()
}
