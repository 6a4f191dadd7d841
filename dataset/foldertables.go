package dataset

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"slices"
)

// tableNames returns what Hugging Face, Kaggle and Roboflow call the table that labels the images of a folder.
func tableNames() []string {
	return []string{"metadata.csv", "labels.csv", "train.csv", oneHotTable, "metadata.jsonl", "metadata.parquet"}
}

func isTableName(file string) bool { return slices.Contains(tableNames(), filepath.Base(file)) }

// tableIn returns the first such table of some folders; "" if there is none.
func (t fileTree) tableIn(dirs ...string) string {
	for _, dir := range dirs {
		for _, name := range tableNames() {
			if file := filepath.Join(dir, name); t.isFile(file) {
				return file
			}
		}
	}
	return ""
}

// orTable returns the set that the tables in a folder describe, if they have more classes than its paths, which gave s or failed.
// Otherwise it returns s, with a note on why a table is not used. root is the folder that the user gave.
func (s *Set) orTable(r opener, root string, failed error) (*Set, error) {
	var listed *Set
	var err error
	table := s.tree.tableIn(s.Root, root)
	if table != "" {
		listed, err = r.openTable(table, false)
	} else {
		listed, table, err = r.openSplitTables(s.Root)
	}
	switch {
	case table == "":
	case err != nil && (failed != nil || r.Label != ""):
		return nil, err
	case err != nil:
		s.note("the classes are those of the paths, because %s cannot be used: %v", table, err)
	case !s.tree.isFile(listed.Train.File(0)):
		s.note("%s is not used, because its first image is not at %s", table, listed.Train.File(0))
	case failed != nil || r.Label != "" || s.Layout == LayoutNames || len(s.Pool().Classes) < len(listed.Pool().Classes):
		if listed.Name, listed.ambiguity = s.Name, "the classes are those of "+table; failed == nil {
			listed.ambiguity += fmt.Sprintf("; --layout %s reads %s from the paths instead", s.Layout, count(len(s.Pool().Classes), "class", "classes"))
		}
		return listed, nil
	default:
		s.note("%s is not used, because it has no more classes than the paths; give it in place of the folder to use it", table)
	}
	return s, failed
}

// openSplitTables opens the tables that lie in the folders of the splits, and returns the first, which is "" if train has none.
func (r opener) openSplitTables(root string) (set *Set, first string, err error) {
	folders, err := r.tree.findParts(root, false)
	if err != nil || folders[partTrain] == "" || r.tree.tableIn(filepath.Join(root, folders[partTrain])) == "" {
		return nil, "", nil // the folders have met the error, too
	}
	set = &Set{tree: r.tree, Layout: LayoutTable}
	var all []item
	var numbers tableNumbers
	for _, part := range []string{partTrain, partVal, partTest, partQuery, partGallery} {
		if folders[part] == "" {
			continue
		}
		table := r.tree.tableIn(filepath.Join(root, folders[part]))
		first = cmp.Or(first, table)
		var items []item
		aside := len(set.aside)
		if table != "" {
			items, err = r.readTable(set, table, &numbers, false)
		} else {
			set.setAside(asideRows{dir: filepath.Join(root, folders[part]), folder: true})
		}
		set.givePart(aside, part)
		if err != nil && (part == partTrain || !isUnlabelled(err)) {
			return nil, table, err
		}
		if err = nil; len(items) == 0 {
			set.noteUnlabelled(folders[part])
			continue
		}
		for _, it := range items {
			if it.part = part; !path.IsAbs(it.path) {
				it.path = path.Join(folders[part], it.path)
			}
			all = append(all, it)
		}
	}
	dropOnlyPart(all)
	if err := set.place(root, all); err != nil {
		return nil, first, fmt.Errorf("dataset: the tables in %s: %w", root, err)
	}
	return set, first, nil
}

// dropOnlyPart makes a set without splits of one that has a single split.
func dropOnlyPart(items []item) {
	if !slices.ContainsFunc(items, func(it item) bool { return it.part != items[0].part }) {
		for i := range items {
			items[i].part = ""
		}
	}
}
