package listing

import (
	"io/fs"
	"path"
	"path/filepath"
	"slices"
)

// On slow storage, each question about a file is a round trip. The functions here ask many at once, with Folders().Each or
// Folders().List, and drop the answers. The sequential code that follows then finds them in the scan's cache.

// Subfolders returns the names of the visible folders among the entries of dir, and of the links to folders.
func (t FS) Subfolders(dir string, entries []fs.DirEntry) (names []string) {
	var links []string
	for _, e := range entries {
		if e.Type() == fs.ModeSymlink && !Hidden(e.Name()) {
			links = append(links, e.Name())
		}
	}
	// This resolves the links concurrently, so that IsFolder below finds the answers in the scan's cache.
	t.Folders().Each(len(links), func(i int) { t.Folders().Type(filepath.Join(dir, links[i])) })
	for _, e := range entries {
		if !e.Type().IsRegular() && !Hidden(e.Name()) && t.IsFolder(filepath.Join(dir, e.Name())) {
			names = append(names, e.Name())
		}
	}
	return names
}

// ListTogether lists some folders below root concurrently, to fill the cache of a scan.
func (t FS) ListTogether(root string, folders []string) {
	if t.Folders() == nil || t.InArchive(root) {
		return
	}
	dirs := make([]string, len(folders))
	for i, folder := range folders {
		dirs[i] = filepath.Join(root, folder)
	}
	t.Folders().List(dirs)
}

// lookAhead fills a scan's cache with everything that ListImages will ask about the folder rel below root, one level of folders at a
// time. It ignores errors, which ListImages then reports in their order.
func (t FS) lookAhead(root, rel string) {
	if t.Folders() == nil || t.InArchive(filepath.Join(root, rel)) {
		return
	}
	for level := []string{rel}; len(level) > 0 && t.Folders().Err() == nil; {
		t.ListTogether(root, level)
		// A link back to a folder above would make the levels endless.
		if slices.ContainsFunc(level, func(folder string) bool { return t.linkCycle(root, folder) != "" }) {
			return
		}
		level = t.lookInto(root, level)
	}
}

// lookInto fills the cache with whether the entries of some listed folders are images or folders, and returns the subfolders.
// Both folders and the result are relative to root.
func (t FS) lookInto(root string, folders []string) (below []string) {
	var unclear []string // links, and files whose names do not tell whether they are images
	for _, folder := range folders {
		entries, _ := t.ReadDir(filepath.Join(root, folder))
		for _, e := range entries {
			knownByName := e.Type().IsRegular() && nameTells(e.Name())
			if knownByName || Hidden(e.Name()) {
				continue
			}
			if e.IsDir() {
				below = append(below, path.Join(folder, e.Name()))
			} else {
				unclear = append(unclear, path.Join(folder, e.Name()))
			}
		}
	}
	isFolder := make([]bool, len(unclear))
	t.Folders().Each(len(unclear), func(i int) {
		file := filepath.Join(root, unclear[i])
		isFolder[i] = t.IsFolder(file)
		if !isFolder[i] {
			// The answer is only wanted in the cache.
			t.IsImage(file)
		}
	})
	for i, name := range unclear {
		if isFolder[i] {
			below = append(below, name)
		}
	}
	return below
}
