package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Fresh returns its path, once this machine sees whether another has created, replaced or deleted what is there. Every read of what
// another node writes goes through it, as in os.ReadFile(disk.Fresh(path)).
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

// revalidate opens a folder. If that seems to be missing, its own name may be cached. Other errors are left to the read that follows.
func revalidate(open func(folder string) error, folder string) {
	parent := filepath.Dir(folder)
	if errors.Is(open(folder), fs.ErrNotExist) && parent != folder {
		revalidate(open, parent)
		_ = open(folder)
	}
}

func openFolder(folder string) error {
	f, err := os.Open(folder + string(filepath.Separator)) // a pipe is then refused, and not waited for
	if err != nil {
		return err
	}
	return f.Close()
}
