// Package listing shows the files of a disk or a bucket as one kind of tree, and finds the images in it.
//
// While a dataset is opened, the tree is in a scan (archive.Tree.BeginScan), during which it lists each folder only once. Folders
// returns the cache of that scan, or nil outside one.
package listing

import (
	"bufio"
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// FS has the files of a disk or of a folder in a bucket. A path may lead into an archive.
type FS struct{ *archive.Tree }

// InArchive reports whether a path is that of an archive, or leads into one.
func (t FS) InArchive(name string) bool {
	_, inside, _, _ := t.Holder(name)
	return inside != ""
}

// IsFile reports whether a path leads to a plain file.
func (t FS) IsFile(path string) bool {
	kind, err := t.Type(path)
	return err == nil && kind.IsRegular()
}

// IsFolder reports whether a path leads to a folder.
func (t FS) IsFolder(path string) bool {
	kind, err := t.Type(path)
	return err == nil && kind.IsDir()
}

// Hidden reports whether a name begins with a dot, or is one that file managers, archivers, servers and disks leave behind.
func Hidden(name string) bool {
	switch strings.ToLower(name) {
	case "__macosx", "@eadir", "#recycle", "#snapshot", "@recycle", "@recently-snapshot", "$recycle.bin", "system volume information",
		"lost+found", "lost.dir", "network trash folder", "temporary items":
		return true
	}
	return strings.HasPrefix(name, ".")
}

// Walk visits the files below dir in order until visit returns false, and reports whether it has visited all. It follows no links.
func (t FS) Walk(dir string, visit func(file string) bool) bool {
	entries, _ := t.ReadDir(dir) // A folder that cannot be read counts as empty.
	for _, e := range entries {
		if Hidden(e.Name()) {
			continue
		}
		file := filepath.Join(dir, e.Name())
		var goesOn bool
		if e.IsDir() {
			goesOn = t.Walk(file, visit)
		} else {
			goesOn = visit(file)
		}
		if !goesOn {
			return false
		}
	}
	return true
}

// HoldsImages reports whether there is an image at or below a path, as far as names tell.
func (t FS) HoldsImages(file string) bool {
	if !t.IsFolder(file) || isLink(file) {
		return codec.IsImageName(file)
	}
	return !t.Walk(file, func(file string) bool { return !codec.IsImageName(file) })
}

// CountImages counts the images at or below a path, as far as names tell, and follows links. It gives up after a thousand folders, so that
// a large folder beside a dataset does not delay its opening.
func (t FS) CountImages(name string) (images int, archives []string, complete bool) {
	const mostFolders = 1000
	pending := []string{name}
	for folders := 0; len(pending) > 0; pending = pending[1:] {
		file := pending[0]
		if !t.IsFolder(file) {
			if codec.Named(file) != nil {
				images++
			} else if IsImageArchive(file) {
				archives = append(archives, file)
			}
			continue
		}
		folders++
		entries, err := t.ReadDir(file)
		if err != nil || folders > mostFolders {
			return 0, nil, false
		}
		for _, e := range entries {
			if !Hidden(e.Name()) {
				pending = append(pending, filepath.Join(file, e.Name()))
			}
		}
	}
	return images, archives, true
}

// IsForeignArchive reports whether a name is that of an archive in an unsupported format.
var IsForeignArchive = regexp.MustCompile(`(?i)\.(7z|rar|tar\.(xz|bz2|zst)|t(xz|bz2))$`).MatchString

// IsImageArchive reports whether a name is that of an archive that may hold image files.
func IsImageArchive(name string) bool {
	return archive.Is(name) && !archive.IsParquet(name) || IsForeignArchive(name)
}

// isLink reports whether a path that leads to a folder is itself something else, that is a link.
func isLink(file string) bool {
	info, err := os.Lstat(file)
	return err == nil && !info.IsDir()
}

// Head returns the first bytes of a file, enough to tell its format. It returns nil if the file cannot be opened.
func (t FS) Head(file string) []byte {
	f, _, err := t.Open(file)
	if err != nil {
		return nil
	}
	defer f.Close()
	head, _ := bufio.NewReaderSize(f, 512).Peek(512) // A shorter file gives fewer bytes.
	return head
}

// Absolute returns the absolute path of a file, or the path unchanged if there is no working folder.
func Absolute(file string) string {
	abs, _ := filepath.Abs(file)
	return cmp.Or(abs, file)
}

// BaseName names a set after its folder, also where path is "." or ends in "..".
func BaseName(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return filepath.Base(path)
}

// WriteFolder creates dir atomically: write fills a hidden folder beside it, which is then renamed to dir.
func WriteFolder(dir string, write func(temp string) error) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if err := os.MkdirAll(parent, 0o777); err != nil {
		return err
	}
	temp, err := disk.MkdirTemp(parent, "."+BaseName(dir)+"-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	if err := write(temp); err != nil {
		return err
	}
	if info, err := os.Stat(dir); err != nil || info.IsDir() {
		_ = os.Remove(dir) // an empty folder may be in the way; anything else stays and makes the rename fail
	}
	return os.Rename(temp, dir)
}
