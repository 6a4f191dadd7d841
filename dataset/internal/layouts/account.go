package layouts

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// This file tells the user about images in a dataset's folder that are not rows, so that none is left out silently. A survey's items are
// its rows. Its Tree is the file tree, which has cached the contents of the folders that were read for the rows.

// accountForImages compares the rows with the files below root. It sets s.Omitted to the number of images that are not rows, and notes
// the archives and folders that it does not open. table is the file that lists the rows, or "". pathsHaveLabels says that the paths
// would give labels too.
func (s *Survey) accountForImages(root, table string, pathsHaveLabels bool) {
	l := &ledger{Survey: s, root: root, rowsIn: map[string][]int32{}}
	l.indexRowsByFolder()
	l.visit(".")
	s.Omitted = l.omitted
	s.Unopened = len(l.unopened) > 0
	// Unlisted images get a note only if there is a table. If their paths have labels, the table may be outdated, which is a doubt.
	if table != "" && l.omitted > 0 {
		unlisted := phrase.Count(l.omitted, "image is", "images are") + " left out, such as " + l.example
		if pathsHaveLabels {
			// Doubt joins a suspicion and what is done in spite of it, into one warning.
			s.Notes.Doubt(table+" may be outdated", ", so it is used; since it does not list them, %s", unlisted)
		} else {
			s.Notes.Add("since no table lists them, %s", unlisted)
		}
	}
	if s.Unopened {
		s.Notes.Add("any images in these archives or folders are left out, and not counted: %s", phrase.FirstOf(l.unopened))
	}
}

// ledger walks the folder of a dataset to find the images that are not rows. Its paths are relative to root.
type ledger struct {
	*Survey
	root string // the folder that is walked; the paths of the rows are relative to Survey.Root, which may be another
	// rowsIn has the indices of the rows in each folder. The folders and archives above those folders have an entry too.
	rowsIn map[string][]int32

	omitted  int      // number of images that are not rows
	example  string   // first file or folder with such images
	unopened []string // archives and folders whose images were not counted
}

// indexRowsByFolder fills rowsIn. Rows of one folder usually follow each other, so the folder's path is worked out only when
// it changes.
func (l *ledger) indexRowsByFolder() {
	surveyRoot := relativeThroughLinks(l.root, l.Survey.Root) // relative to l.root
	lastFolder := "/"                                         // the folder of the row before, as its path has it; no relative path has this first value
	folder := ""                                              // the same folder, relative to l.root
	for i, it := range l.items {
		rowFolder, _ := path.Split(it.Path)
		if rowFolder != lastFolder {
			lastFolder = rowFolder
			folder = path.Join(surveyRoot, rowFolder)
			l.addAncestors(folder)
		}
		l.rowsIn[folder] = append(l.rowsIn[folder], int32(i))
	}
}

// addAncestors gives the folders above a folder their entries in rowsIn. It stops at the first that has one, as those above it have too.
func (l *ledger) addAncestors(folder string) {
	for path.Dir(folder) != folder {
		folder = path.Dir(folder)
		if _, known := l.rowsIn[folder]; known {
			return
		}
		l.rowsIn[folder] = nil
	}
}

// visit counts the omitted images in and below a folder that leads to rows, which means that it or a folder below it has some.
func (l *ledger) visit(folder string) {
	isRow := make(map[string]bool, len(l.rowsIn[folder]))
	for _, i := range l.rowsIn[folder] {
		isRow[path.Base(l.items[i].Path)] = true
	}
	entries, _ := l.Tree.ReadDir(filepath.Join(l.root, folder)) // Reading the folder's rows reports the error.
	for _, e := range entries {
		if isRow[e.Name()] || listing.Hidden(e.Name()) {
			continue
		}
		name := path.Join(folder, e.Name())
		_, leadsToRows := l.rowsIn[name]
		isFile := e.Type().IsRegular()
		if leadsToRows {
			// A file that leads to rows is an archive, and is not searched for further images.
			if !isFile {
				l.visit(name)
			}
			continue
		}
		// The entry is a folder or a link, a file with the extension of an image, or an archive.
		mayHaveImages := !isFile || codec.Named(name) != nil || listing.IsImageArchive(name)
		if mayHaveImages {
			l.countOmitted(name)
		}
	}
}

// countOmitted counts the images in a file or a folder that has no rows, and records the archives that are not opened.
func (l *ledger) countOmitted(name string) {
	// CountImages goes by names alone, and opens no archive. It gives up after many folders, and is then not complete.
	images, archives, complete := l.Tree.CountImages(filepath.Join(l.root, name))
	if images > 0 {
		l.omitted += images
		l.example = cmp.Or(l.example, name)
	}
	for _, file := range archives {
		l.unopened = append(l.unopened, relative(l.root, file))
	}
	if !complete {
		l.unopened = append(l.unopened, name)
	}
}

// relativeThroughLinks returns the path from root to folder, with forward slashes. If that would lead out of root, as it may for a table
// with absolute paths, it first resolves the symbolic links in both.
func relativeThroughLinks(root, folder string) string {
	rel := relative(root, folder)
	if !strings.HasPrefix(rel, "..") {
		return rel
	}
	realRoot, rootErr := filepath.EvalSymlinks(root)
	realFolder, folderErr := filepath.EvalSymlinks(folder)
	if rootErr != nil || folderErr != nil {
		return rel
	}
	return relative(realRoot, realFolder)
}

// noteUnused adds a note on the files and folders with images that lie beside the folders of the set's parts. That includes those
// beside query and gallery inside a folder test. parts has the folder of each part, relative to Root, or "" for a missing one.
func (s *Survey) noteUnused(parts ...string) {
	parts = slices.DeleteFunc(parts, func(p string) bool { return p == "" })
	// names are the unused files and folders, and total is the number of their images.
	var names []string
	total := 0
	folders := []string{"."} // The loop appends the folders that hold a part's folder.
	for k := 0; k < len(folders); k++ {
		entries, _ := s.Tree.ReadDir(filepath.Join(s.Root, folders[k])) // Listing the parts reports the error.
		for _, e := range entries {
			name := path.Join(folders[k], e.Name())
			if listing.Hidden(e.Name()) || slices.Contains(parts, name) {
				continue
			}
			holdsPart := slices.ContainsFunc(parts, func(p string) bool { return path.Dir(p) == name })
			if holdsPart {
				folders = append(folders, name)
				continue
			}
			images, _, _ := s.Tree.CountImages(filepath.Join(s.Root, name)) // Survey.accountForImages names what is not counted.
			if images > 0 {
				names = append(names, name)
				total += images
			}
		}
	}
	if total > 0 {
		s.Notes.Add("images beside %s are neither trained on nor tested: %s (%s)", phrase.FirstOf(parts), phrase.FirstOf(names), phrase.Count(total, "image", "images"))
	}
}
