package layouts

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/formats"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/roles"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// AllRows has every image of a dataset, whether or not its layout is understood. The dataset's own rows are those that its
// layout lists; the other images are found by searching its folder and archives.
type AllRows struct {
	Rows    []rows.Row // Rows have absolute paths. Their Part is the name of their split, or "".
	LeftOut []bool     // LeftOut says for each row that a run on the dataset does not use it.
	Notes   phrase.Notes

	reader       Reader
	hasPath      map[string]bool     // paths of Rows
	folderLabels map[string][]string // up to two labels of the dataset's own rows in each folder; two show that the rows disagree
	classes      map[string]bool     // labels of the dataset's own rows
	// nested says that the labels are paths of folders, as in the layout Nested.
	nested bool
}

// ListAll returns the rows of the dataset at a path, and then its other images with the names of their folders as labels. It skips only
// archives that repeat the dataset's shards.
func (r Reader) ListAll(name string) (*AllRows, error) {
	r.KeepsCells = true
	r.keepsSplitNames = true
	all := &AllRows{reader: r, hasPath: map[string]bool{}, classes: map[string]bool{}, folderLabels: map[string][]string{}}
	root := listing.Absolute(name)
	d, err := r.Read(root)
	isTable := r.IsTable(root) // A Parquet file counts as a table too.
	// The dataset's own rows come first, if it can be read. A table that cannot be read is an error, and so is text with a wrong
	// encoding or rounded labels (isMiswritten). Any other folder is still listed, by its files alone.
	switch {
	case err == nil:
		all.nested = d.Layout == Nested
		refusal := d.Check()
		all.addSurvey(d, refusal != nil)
		all.Notes.Join(d.rowNotes...)
		if refusal != nil {
			all.Notes.Add("a run would refuse these images as they are, so check the labels and the splits: %v", refusal)
		}
	case isTable, r.isMiswritten(err):
		return nil, err
	default:
		all.Notes.Add("the layout was not understood, so check the labels and add the splits: %v", err)
	}
	if isTable {
		return all, nil
	}
	if err := all.addImages(root, "."); err != nil {
		return nil, err
	}
	files, _ := r.Choose(root) // Read has reported any error.
	r.Walk(root, func(file string) bool {
		if !slices.Contains(files.Copies, relative(root, file)) {
			all.addArchive(root, file)
		}
		return true
	})
	return all, nil
}

func (all *AllRows) add(it rows.Row, leftOut bool) {
	all.Rows = append(all.Rows, it)
	all.LeftOut = append(all.LeftOut, leftOut)
	all.hasPath[it.Path] = true
}

// hasOwnRows reports whether the dataset's layout has listed any rows. A run then uses only those, so all other images are marked as
// left out. Otherwise none is marked.
func (all *AllRows) hasOwnRows() bool { return len(all.folderLabels) > 0 }

// addSurvey adds the rows of the dataset. refused says that a run would refuse the whole dataset.
func (all *AllRows) addSurvey(d *Survey, refused bool) {
	a := d.assignment()
	root := listing.Absolute(d.Root)
	for _, it := range d.items {
		role, _ := a.OfRow(it)
		it.Path = path.Join(root, it.Path)
		// A split name that means no part is given back as the dataset wrote it. So is that of a benchmark whose splits are merged (Halves).
		if it.Part == rows.PartOther || d.policy.Halves {
			it.Part = d.splitNames[it.Line]
		}
		// Aside is the role of the rows that a run does not use. If the whole dataset is refused, that role marks no row.
		setAside := role == roles.Aside && !refused
		all.add(it, it.LeftOut || setAside)
		all.classes[it.Class.Name] = true
		folder := path.Dir(it.Path)
		if labels := all.folderLabels[folder]; len(labels) < 2 && !slices.Contains(labels, it.Class.Name) {
			all.folderLabels[folder] = append(labels, it.Class.Name)
		}
	}
}

// addImages adds the images of a folder or an archive below root that are not listed yet.
func (all *AllRows) addImages(root, folder string) error {
	files := listing.Lister{Tree: all.reader.FS, Root: root}
	images, err := files.ListImages(root, folder)
	leftOut := all.hasOwnRows()
	for _, image := range images {
		file := path.Join(root, image)
		if !all.hasPath[file] {
			all.add(rows.Row{Path: file, Class: rows.Class{Name: all.labelOf(root, image)}}, leftOut)
		}
	}
	all.Notes.Tally(len(files.Unread), UnreadImage, UnreadImages, " ("+phrase.FirstOf(files.Unread)+")")
	all.Notes.Tally(len(files.Denied), "folder may not be read", "folders may not be read", " ("+phrase.FirstOf(files.Denied)+")")
	return err
}

// labelOf guesses the label of an image below root that is not a row. It takes the label of the rows in the same folder if they agree,
// and the name of the folder if it has no rows.
func (all *AllRows) labelOf(root, image string) string {
	folder := path.Dir(image)
	name := path.Base(folder)
	switch labels := all.folderLabels[path.Join(root, folder)]; {
	case len(labels) == 1:
		return labels[0]
	// No label is guessed if the folder's rows disagree, or if the folder is the root, an archive, a split or that of unlabelled images.
	case len(labels) > 1, folder == ".", archive.Is(name), rows.PartOfFolder(name) != "", rows.IsUnlabelledFolder(name):
		return ""
	case all.nested:
		return all.nestedLabel(folder)
	}
	return name
}

// nestedLabel returns the longest end of a folder's path that is a label already, and otherwise the whole path.
func (all *AllRows) nestedLabel(folder string) string {
	for end := folder; end != ""; _, end, _ = strings.Cut(end, "/") {
		if all.classes[end] {
			return end
		}
	}
	return folder
}

// addArchive adds the unlisted images of an archive below root, with the labels that the archive gives them when it is read alone.
// file may be any file; one that is not an archive adds no image.
func (all *AllRows) addArchive(root, file string) {
	r, name := all.reader, relative(root, file)
	if listing.IsForeignArchive(file) {
		all.Notes.Add("%s is not opened; unpack it first", name)
	}
	// A Parquet file counts as an archive, but it may be a table that has only the paths of images.
	storesImages, _ := formats.StoresImages(r.FS, file)
	isOnlyTable := archive.IsParquet(file) && !storesImages
	if !archive.Is(file) || isOnlyTable {
		return
	}
	leftOut := all.hasOwnRows()
	d, err := r.Read(file)
	// A table or label files may have given labels. Other images of the archive get theirs from their folders below.
	if err == nil && d.hasListing {
		for _, it := range d.items {
			row := rows.Row{Path: path.Join(listing.Absolute(d.Root), it.Path), Class: it.Class, Box: it.Box, Cells: it.Cells}
			if !all.hasPath[row.Path] {
				all.add(row, leftOut)
			}
		}
	}
	// Other archives than Parquet files can be listed by their folders, so it does not matter if Read has failed on them.
	if !archive.IsParquet(file) {
		err = all.addImages(root, name)
	}
	if err != nil {
		all.Notes.Add("%s is not listed: %v", filepath.FromSlash(name), err)
	}
}
