package dataset

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// tableIn returns the table that labels the images of a folder, as Hugging Face, Kaggle and Roboflow name it; "" if there is none.
func tableIn(dirs ...string) string {
	for _, dir := range dirs {
		for _, name := range []string{"metadata.csv", "labels.csv", "train.csv", oneHotTable} {
			if file := filepath.Join(dir, name); isFile(file) {
				return file
			}
		}
	}
	return ""
}

// orTable returns the set that the tables in a folder describe, if they have more classes than its paths, which gave s or failed.
// Otherwise it returns s, with a note on why a table is not used. root is the folder that the user gave.
func (s *Set) orTable(r Reading, root string, failed error) (*Set, error) {
	var listed *Set
	var err error
	table := tableIn(s.Root, root)
	if table != "" {
		listed, err = r.openTable(table, false)
	} else {
		listed, table, err = r.openSplitTables(s.Root)
	}
	switch {
	case table == "":
		s.noteTables(root)
	case err != nil && failed != nil:
		return nil, err
	case err != nil:
		s.note("the classes are those of the paths, because %s cannot be used: %v", table, err)
	case !isFile(listed.Train.File(0)):
		s.note("%s is not used, because its first image is not at %s", table, listed.Train.File(0))
	case failed != nil || s.Layout == LayoutNames || len(s.Pool().Classes) < len(listed.Pool().Classes):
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
func (r Reading) openSplitTables(root string) (set *Set, first string, err error) {
	folders, err := findParts(root, false)
	if err != nil || folders[partTrain] == "" || tableIn(filepath.Join(root, folders[partTrain])) == "" {
		return nil, "", nil // the folders have met the error, too
	}
	set = &Set{Layout: LayoutTable}
	var all []item
	var numbers tableNumbers
	parts := 0
	for _, part := range []string{partTrain, partVal, partTest, partQuery, partGallery} {
		if folders[part] == "" {
			continue
		}
		table := tableIn(filepath.Join(root, folders[part]))
		first = cmp.Or(first, table)
		var items []item
		if table != "" {
			items, err = r.readTable(set, table, &numbers, false)
		}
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
		parts++
	}
	for i := 0; parts == 1 && i < len(all); i++ {
		all[i].part = ""
	}
	if err := set.place(root, all); err != nil {
		return nil, first, fmt.Errorf("dataset: the tables in %s: %w", root, err)
	}
	return set, first, nil
}

// noteTables names the tables of images and labels in a folder whose paths give the classes.
func (s *Set) noteTables(dir string) {
	const most = 20               // that are opened
	entries, _ := os.ReadDir(dir) // who lists the classes meets the error, too
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return hidden(e.Name()) || !isTable(filepath.Join(dir, e.Name())) })
	var names []string
	for _, e := range entries[:min(most, len(entries))] {
		if c := columnsOf(filepath.Join(dir, e.Name())); c.has(columnPath) && c.has(columnLabel) {
			names = append(names, e.Name())
		}
	}
	if len(names) > 0 {
		s.note("the labels in %s are not used; give a table in place of the folder to use it", firstOf(names))
	}
}

// columnsOf returns the columns of a table; none if it cannot be read.
func columnsOf(file string) columns {
	f, err := os.Open(file)
	if err != nil {
		return columns{}
	}
	defer f.Close()
	_, header, _ := openLines(f)
	return Reading{}.findColumns(header)
}
