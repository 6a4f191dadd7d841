package archive

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// merged is a folder that shows files from other places in place of its own.
type merged struct {
	base    *Tree
	dir     string
	members members
	origins map[string][]string // origins has the paths in base of each file of members.
}

// Merged returns a view of t in which the folder dir, an absolute path, holds only the files that Place adds. Several archives
// can thus be read as if they were unpacked into that folder. The view need not be closed. Place must not run concurrently
// with reads of the view.
func (t *Tree) Merged(dir string) *Tree {
	return &Tree{ZipNames: t.ZipNames, merged: &merged{base: t, dir: dir, members: newMembers(), origins: map[string][]string{}}}
}

// Place shows the file origin in the merged folder, under a slash-separated name. Of files with one name, the first is read.
func (t *Tree) Place(origin, name string) error {
	m := t.merged
	m.origins[name] = append(m.origins[name], origin)
	if len(m.origins[name]) > 1 {
		return nil
	}
	err := m.members.add(name, 0, func() (io.ReadCloser, int64, error) { return m.base.Open(origin) })
	if err != nil {
		return fmt.Errorf("%s cannot be merged with the other archives, in which a file and a folder have one name; unpack and rename them", origin)
	}
	m.members[name].size = unknownSize
	return nil
}

// Origins returns the files that were placed at a path of a merged view; a path at which none was placed is its own origin.
func (t *Tree) Origins(name string) []string {
	found, _ := t.merged.find(name)
	if found == nil || found.IsDir() {
		return []string{name}
	}
	return t.merged.origins[found.path]
}

// Repeated returns the names under which several files were placed in a merged view, sorted.
func (t *Tree) Repeated() []string {
	names := slices.Sorted(maps.Keys(t.merged.origins))
	return slices.DeleteFunc(names, func(name string) bool { return len(t.merged.origins[name]) == 1 })
}

// find returns the member at a path, or nil, and reports whether the path lies in the merged folder.
func (m *merged) find(name string) (found *member, inside bool) {
	rel, err := filepath.Rel(m.dir, name)
	rel = path.Clean(filepath.ToSlash(rel))
	if err != nil || rel == ".." || strings.HasPrefix(rel, "../") {
		return nil, false
	}
	return m.members.find(rel), true
}

// stat is Tree.stat for a merged view. With enter, an archive outside the merged folder counts as a folder.
func (m *merged) stat(name string, enter bool) (fs.FileInfo, error) {
	found, inside := m.find(name)
	switch {
	case !inside:
		return m.base.stat(name, enter)
	case found == nil:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return found, nil
}
