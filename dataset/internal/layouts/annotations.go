package layouts

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

// When the paths give the classes, a table or label files beside them can still add to them. Such a listing gives boxes, says which
// images are related (groups and cameras), and marks images for testing. In this file, s is the survey with the classes of the
// paths, and listed is the survey of the listing. A survey's items are its rows, whose paths are relative to its Root.
// Cameras and groups are numbered from 1, with 0 for none. A row without a class name is unlabelled.

// rowsByPath has the rows of a listing for each file, by its path relative to s.Root. A file has several if it has several boxes.
type rowsByPath map[string][]*rows.Row

// first returns the first row of a file, or nil if the file is not listed.
func (b rowsByPath) first(file string) *rows.Row {
	if len(b[file]) == 0 {
		return nil
	}
	return b[file][0]
}

// applyListing takes the boxes, groups, cameras and test marks from a listing, which may be nil. name is what messages call
// the listing. A verbatim reading, which is that of release 0.7.0, ignores it.
func (s *Survey) applyListing(r Reader, listed *Survey, name string) {
	if listed == nil || r.Verbatim {
		return
	}
	byPath := make(rowsByPath, len(listed.items))
	folder := relativeThroughLinks(s.Root, listed.Root) // leads from the root of s to that of the listing
	for i, it := range listed.items {
		file := path.Join(folder, it.Path)
		byPath[file] = append(byPath[file], &listed.items[i])
	}
	// A run must not train on images that the listing marks for testing. testRowsErr is for such rows in a folder for training.
	// testRowsIfDrawErr is for marks that matter only where a run would draw its own split, such as a column subset. Both refuse a run
	// that would train on the rows, but leave the dataset open to other uses. The first error of each kind is kept.
	s.testRowsErr = cmp.Or(s.testRowsErr, s.trainsOnTestRows(listed, byPath, name), listed.testRowsErr)
	s.testRowsIfDrawErr = cmp.Or(s.testRowsIfDrawErr, listed.testRowsIfDrawErr)
	if !s.tookAnnotations { // Only the first listing that adds annotations counts.
		s.takeAnnotations(listed, byPath, name)
	}
}

// applyTableBesidePattern applies the table of a folder whose classes a pattern takes from the file names.
// root is the folder that the user gave.
func (s *Survey) applyTableBesidePattern(r Reader, root string) {
	listed, table, err := s.readOwnTables(r, root) // table is its path, or "" if the folder has none.
	// A table that cannot be read is no error. It only forbids drawing a test split, if it has a column that would affect the split.
	s.checkUnreadable(r, err)
	s.applyListing(r, listed, table)
	if s.tookAnnotations {
		s.mention(table) // The table is in use, so no note says that it was passed over.
	}
}

// annotations says which kinds of information a listing adds to the rows of the paths.
type annotations struct{ groups, cameras, boxes bool }

// String names the kinds for a note, as in "groups and boxes".
func (a annotations) String() string {
	var names []string
	if a.groups {
		names = append(names, "groups")
	}
	if a.cameras {
		names = append(names, "cameras")
	}
	if a.boxes {
		names = append(names, "boxes")
	}
	return strings.Join(names, " and ")
}

// addedAnnotations returns what the listed rows add, and counts the labelled images that are not listed. Groups and cameras that came
// from the file names are not replaced.
func (s *Survey) addedAnnotations(byPath rowsByPath) (adds annotations, unlisted int) {
	cameras := map[int]bool{}
	listsGroups := false
	for _, it := range s.items {
		for _, row := range byPath[it.Path] {
			cameras[row.Camera] = true
			listsGroups = listsGroups || hasGroup(*row)
			adds.boxes = adds.boxes || hasBox(*row)
		}
		if byPath[it.Path] == nil && it.Class.Name != "" {
			unlisted++
		}
	}
	delete(cameras, 0) // 0 stands for no camera.
	// A single camera tells nothing, so at least two are needed.
	adds.cameras = len(cameras) > 1 && !slices.ContainsFunc(s.items, hasCamera)
	adds.groups = listsGroups && !slices.ContainsFunc(s.items, hasGroup)
	return adds, unlisted
}

func hasBox(it rows.Row) bool    { return !it.Box.Empty() }
func hasCamera(it rows.Row) bool { return it.Camera > 0 }
func hasGroup(it rows.Row) bool  { return it.Group > 0 }

// takeAnnotations copies the groups, cameras and boxes of the listed rows to the rows of s. A box gets its listed label if the paths
// have such a class. A file with several listed rows gets a row for each, and an unlisted file keeps its row.
func (s *Survey) takeAnnotations(listed *Survey, byPath rowsByPath, name string) {
	adds, unlisted := s.addedAnnotations(byPath)
	if adds == (annotations{}) {
		return
	}
	// classes has the classes of the paths by the canonical spelling of their names, so that a listed label need not match byte for byte.
	classes := map[string]rows.Class{}
	for _, class := range rows.ClassesOf(s.items) {
		classes[rows.Canonical(class.Name)] = class
	}
	delete(classes, "") // Unlabelled rows are no class.
	items := make([]rows.Row, 0, len(s.items))
	for _, pathRow := range s.items {
		if byPath[pathRow.Path] == nil {
			items = append(items, pathRow)
		}
		for _, listedRow := range byPath[pathRow.Path] {
			annotated := pathRow
			annotated.Box = listedRow.Box
			// Cells are the row's other columns. Indexes and packs read the names of groups and cameras from them.
			annotated.Cells, annotated.Line = listedRow.Cells, listedRow.Line
			if adds.groups {
				annotated.Group = listedRow.Group
			}
			if adds.cameras {
				annotated.Camera = listedRow.Camera
			}
			if class, exists := classes[rows.Canonical(listedRow.Class.Name)]; exists && hasBox(annotated) {
				annotated.Class = class
			}
			items = append(items, annotated)
		}
	}
	s.items = items
	s.Cells = listed.Cells // The survey's Cells reads further columns on demand, now from the listing.
	s.tookAnnotations = true
	s.Notes.Add("the classes are those of the paths, and the %v those of %s", adds, name)
	if unlisted == 0 {
		return
	}
	effect := "count as unrelated to all others"
	if adds.boxes {
		effect = "are not cropped"
	}
	s.Notes.Add("%s missing in %s; add them, or they %s", phrase.Count(unlisted, "labelled image is", "labelled images are"), name, effect)
}

// addsBoxes reports whether a table has boxes, and loses nothing that the paths say, so that it can be read in their place.
// listed is the survey of the table, and byPaths that of the same folder with the classes of its paths.
func (r Reader) addsBoxes(listed, byPaths *Survey) bool {
	if r.Verbatim || !slices.ContainsFunc(listed.items, hasBox) {
		return false
	}
	if pathsGiveTestSplit := !byPaths.assignment().Halved; pathsGiveTestSplit {
		return false
	}
	hasAllClasses := listed.countClasses() >= byPaths.countClasses()
	return hasAllClasses && len(listed.unlistedImagesOf(byPaths)) == 0
}
