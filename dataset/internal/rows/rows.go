// Package rows has the basic types for reading a dataset. A row is one listed image, and its cells are its values in the other columns
// of its table. A split is a name that the dataset uses, such as "Testing" or "test_seen", and a part is what that name means: train,
// val, test, query or gallery.
package rows

import (
	"cmp"
	"errors"
	"fmt"
	"image"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// Row is an image as a format or a layout lists it.
type Row struct {
	Path            string
	Class           Class           // Class has no name if the image has no label.
	Super           int             // Super numbers the super class, a group of similar classes, and is 0 if there is none.
	Camera, Episode int             // Camera and Episode, a few-shot episode, count from 1, and are 0 if they are unknown.
	Group           int             // Group numbers sets of related images, such as the frames of a video, from 1, and is 0 for none.
	Box             image.Rectangle // Box is the part of the file that is the image. An empty box means the whole file.
	Line            int             // Line counts the rows of the tables or shards from 1, and is 0 elsewhere.
	Part            string          // Part is the part that the dataset names for the row, or "". Until all names are known, see Given.
	Cells           *Cells          // Cells is nil unless the other columns were asked for.
	LeftOut         bool            // LeftOut says that the row has yes in the column left_out.
}

// Class is a class as a layout names it. Classes come in the order of their numbers, or, where they have none, of
// their names.
type Class struct {
	Number int64
	Name   string
}

func (c Class) Compare(other Class) int {
	return cmp.Or(cmp.Compare(c.Number, other.Number), strings.Compare(c.Name, other.Name))
}

// ClassesOf returns the distinct classes of some rows, sorted by Class.Compare.
func ClassesOf(items []Row) []Class {
	var all []Class
	for i, it := range items {
		// Rows of one class usually follow each other, so this keeps the list short.
		if i == 0 || it.Class != items[i-1].Class {
			all = append(all, it.Class)
		}
	}
	slices.SortFunc(all, Class.Compare)
	return slices.Compact(all)
}

// Numbering numbers names from 1 in the order in which they come; "" is 0.
type Numbering map[string]int

// Of returns the number of a name, and gives a new name the next number.
func (n *Numbering) Of(name string) int {
	if *n == nil {
		*n = Numbering{}
	}
	if name != "" && (*n)[name] == 0 {
		(*n)[name] = len(*n) + 1
	}
	return (*n)[name]
}

// Names returns the names in the order of their numbers.
func (n Numbering) Names() []string {
	names := make([]string, len(n))
	for name, number := range n {
		names[number-1] = name
	}
	return names
}

// CheckPath refuses paths that could name a file outside the set.
func CheckPath(p string) error {
	switch {
	case p == "":
		return errors.New("the path is missing")
	case strings.ContainsAny(p, "\\\x00"):
		return fmt.Errorf("path %q holds a backslash or a zero byte; separate folders by /", phrase.Clip(p))
	case path.IsAbs(p), !filepath.IsLocal(filepath.FromSlash(p)):
		return fmt.Errorf("path %q leads out of the dataset; it must be relative to the folder of the "+
			"index and stay in it", phrase.Clip(p))
	}
	return nil
}

// The limits of a table, in bytes.
const (
	MaxTableLine = 512 << 10 // size of a line, including line ends in quoted cells
	MaxTableCell = 4096      // size of a path or a label
)

// CompareSamples orders two rows, given by their classes and paths, as if each class were a folder: by class, and then by the name of
// the file. So a run does not depend on how the rows were divided among shards (archives or Parquet files). Rows without a label are equal.
func CompareSamples(a, b Class, pathA, pathB string) int {
	order := a.Compare(b)
	if order != 0 || a.Name == "" {
		return order
	}
	return strings.Compare(path.Base(pathA), path.Base(pathB))
}

// FolderAbove returns the deepest folder that holds both a file and the folder root. Both paths are relative to the same
// folder. With root "", it returns the file's own folder. For a/b and a/c/1.jpg, it returns a.
func FolderAbove(root, file string) string {
	if root == "" {
		return path.Dir(file)
	}
	for root != "." && root != "/" && !IsBelow(file, root) {
		root = path.Dir(root)
	}
	return root
}

// IsBelow reports whether a path leads through a folder.
func IsBelow(file, folder string) bool {
	return len(file) > len(folder) && file[len(folder)] == '/' && file[:len(folder)] == folder
}

// PathFrom returns the path of a file relative to a folder above it.
func PathFrom(folder, file string) string {
	if folder == "." {
		return file
	}
	return strings.TrimPrefix(file[len(folder):], "/")
}
