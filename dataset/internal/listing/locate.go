package listing

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// This file finds the images that a table of labels names. The receiver t is the tree of files, on a disk or in a bucket, in which a path
// may also lead into an archive.

// Locate returns the absolute path, with forward slashes, of the file that a table means by name. A relative name begins in the folder
// base. If no file has exactly this name, it tries Windows separators, the other Unicode normal form of accents (macOS decomposes them),
// and the escapes of disk.Text, such as M%FCnchen.jpg. If nothing is found, it returns the path as the name spells it.
func (t FS) Locate(base, name string) string {
	abs := func(p string) string {
		p = filepath.ToSlash(p)
		if !path.IsAbs(p) {
			p = path.Join(filepath.ToSlash(base), p)
		}
		return path.Clean(p)
	}
	plain := abs(name)
	// A name with only one spelling needs no look at the disk.
	hasOneSpelling := !strings.ContainsAny(name, `\%`) && norm.NFC.IsNormalString(name) && norm.NFD.IsNormalString(name)
	if hasOneSpelling || t.IsFile(plain) {
		return plain
	}
	slashed := strings.ReplaceAll(name, `\`, "/")
	for _, other := range []string{slashed, norm.NFC.String(slashed), norm.NFD.String(slashed)} {
		if p := abs(other); t.IsFile(p) {
			return p
		}
	}
	return disk.Find(plain) // Find undoes the escapes if that leads to a file, and otherwise returns plain.
}

// CompletePaths completes paths that are ids without an extension, or that begin in a folder of images beside the table, such as
// train_images for train.csv. Files that are not found keep their paths, and are missing later. base is the table's folder, and table
// is its name without the extension. The paths are changed in place.
func (t FS) CompletePaths(paths []*string, base, table string) {
	c := newCompleter(t, base, table)
	const sampleSize = 8 // A sample keeps a table of complete paths, or of missing files, to a few disk accesses.
	sample := paths[:min(sampleSize, len(paths))]
	// The paths stay as they are if any of the sample exists already, or if none of it can be completed.
	exists := func(p *string) bool { return t.IsFile(t.Locate(base, *p)) }
	if slices.ContainsFunc(sample, exists) {
		return
	}
	canBeCompleted := func(p *string) bool { return c.complete(*p) != "" }
	if !slices.ContainsFunc(sample, canBeCompleted) {
		return
	}
	// complete has just moved the folder that worked to the front. ListTogether caches its listing, which then answers
	// for all rows.
	t.ListTogether(base, c.folders[:1])
	for _, p := range paths {
		*p = cmp.Or(c.complete(*p), *p)
	}
}

// completer tries combinations of a folder, levels of subfolders and an extension around the name of a file.
type completer struct {
	tree                FS
	base                string   // folder of the table
	folders, extensions []string // the candidates, in the order in which they are tried; "" stands for none
	depths              []int    // levels of folders named after an id's first characters, as in Google Landmarks: a/b/c/abc123.jpg
}

// newCompleter returns the completer for a table in the folder base. table is its name without the extension.
func newCompleter(t FS, base, table string) *completer {
	return &completer{
		tree: t, base: base, depths: []int{0, 3},
		folders: []string{"", table, table + "_images", "images", "img", "train", "train_images", "test", "test_images",
			table + ".zip", table + ".zip/" + table, "images.zip", "images.zip/images"},
		extensions: []string{"", ".jpg", ".png", ".jpeg", ".JPG", ".PNG", ".JPEG", ".webp", ".bmp", ".tif", ".tiff"},
	}
}

// complete returns the completed path of a name, or "". It moves the combination that worked to the front of the three lists, since
// the next file is probably beside this one.
func (c *completer) complete(name string) string {
	for d, depth := range c.depths {
		if len(name) <= depth {
			continue
		}
		subfolders := strings.Join(strings.Split(name[:depth], ""), "/") // "a/b/c" for abc123 at the depth 3
		for f, folder := range c.folders {
			for e, extension := range c.extensions {
				candidate := path.Join(folder, subfolders, name) + extension
				if c.tree.IsFile(c.tree.Locate(c.base, candidate)) {
					c.folders[0], c.folders[f] = folder, c.folders[0]
					c.extensions[0], c.extensions[e] = extension, c.extensions[0]
					c.depths[0], c.depths[d] = depth, c.depths[0]
					return candidate
				}
			}
		}
	}
	return ""
}

// Finds reports whether a path in a table leads to a file, as it is or as CompletePaths completes it. tableFile is the table's own path.
func (t FS) Finds(tableFile, name string) bool {
	dir := Absolute(filepath.Dir(tableFile))
	t.CompletePaths([]*string{&name}, dir, strings.TrimSuffix(filepath.Base(tableFile), filepath.Ext(tableFile)))
	return t.IsFile(t.Locate(dir, name))
}

// CommonFolder makes the paths of the rows relative to the deepest folder that holds every image, and returns that folder, or "" without
// rows. It becomes the dataset's root, so the table may lie anywhere, and no path leads out of the root. Relative paths begin in base.
func (t FS) CommonFolder(items []rows.Row, base string) string {
	root := ""
	for i := range items {
		items[i].Path = t.Locate(base, items[i].Path)
		root = rows.FolderAbove(root, items[i].Path) // the deepest folder that holds both root and the file
	}
	for i := range items {
		items[i].Path = strings.Clone(strings.TrimPrefix(items[i].Path[len(root):], "/")) // A clone lets the memory of the long path be freed.
	}
	return filepath.FromSlash(root)
}
