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
	ownLabels    map[string]bool     // labels of the dataset's own rows
	// labelsArePaths says that the labels are paths of folders, such as shoes/boots, as in the layout Nested.
	labelsArePaths bool
}

// ListAll returns the rows of the dataset at the path name, and then its other images, whose labels are guessed from their folders.
// It searches all archives, except those that repeat the dataset's shards.
func (r Reader) ListAll(name string) (*AllRows, error) {
	// The rows are to keep their further columns, and the split names that mean no part. r is a copy, so the caller's stays as it is.
	r.KeepsCells = true
	r.keepsSplitNames = true
	all := &AllRows{reader: r, hasPath: map[string]bool{}, ownLabels: map[string]bool{}, folderLabels: map[string][]string{}}
	root := listing.Absolute(name)
	survey, err := r.Read(root)
	isTable := r.IsTable(root) // A Parquet file counts as a table too.
	// The dataset's own rows come first, if it can be read. A table that cannot be read is an error, and so is text with a wrong
	// encoding or rounded labels (isMiswritten). Any other folder is still listed, by its files alone.
	switch {
	case err == nil:
		all.labelsArePaths = survey.Layout == Nested
		refusal := survey.Check()
		all.addSurvey(survey, refusal != nil)
		all.Notes.Join(survey.rowNotes...) // Only these notes hold for every use of the rows.
		if refusal != nil {
			all.Notes.Add("a run would refuse these images as they are, so check the labels and the splits: %v", refusal)
		}
	case isTable, r.isMiswritten(err):
		return nil, err
	default:
		all.Notes.Add("the layout was not understood, so check the labels and add the splits: %v", err)
	}
	if isTable { // A table has no folder to search for further images.
		return all, nil
	}
	if err := all.addImages(root, "."); err != nil {
		return nil, err
	}
	// Choose finds the shards, and the archives that only repeat them (Copies). Read has reported any error.
	chosen, _ := r.Choose(root)
	r.Walk(root, func(file string) bool {
		if !slices.Contains(chosen.Copies, relative(root, file)) {
			all.addArchive(root, file)
		}
		return true // The walk goes on.
	})
	return all, nil
}

func (all *AllRows) add(row rows.Row, leftOut bool) {
	all.Rows = append(all.Rows, row)
	all.LeftOut = append(all.LeftOut, leftOut)
	all.hasPath[row.Path] = true
}

// hasOwnRows reports whether the dataset's layout has listed any rows. A run then uses only those, so all other images are marked as
// left out. Otherwise none is marked.
func (all *AllRows) hasOwnRows() bool { return len(all.folderLabels) > 0 }

// addSurvey adds the dataset's own rows, and records their labels for labelOf. refused says that a run would refuse the whole dataset.
func (all *AllRows) addSurvey(survey *Survey, refused bool) {
	assignment := survey.assignment() // gives each row the role that it would have in a run
	root := listing.Absolute(survey.Root)
	for _, row := range survey.items {
		role, _ := assignment.OfRow(row)
		row.Path = path.Join(root, row.Path)
		// splitNames has, by line, the unknown split names as the dataset wrote them. They replace PartOther. They also replace the
		// parts of a benchmark whose splits a run merges (Halves), which leaves "" where there is no such name.
		if row.Part == rows.PartOther || survey.policy.Halves {
			row.Part = survey.splitNames[row.Line]
		}
		// Aside is the role of the rows that a run does not use. If the whole dataset is refused, that role marks no row.
		setAside := role == roles.Aside && !refused
		all.add(row, row.LeftOut || setAside)
		all.ownLabels[row.Class.Name] = true
		folder := path.Dir(row.Path)
		if labels := all.folderLabels[folder]; len(labels) < 2 && !slices.Contains(labels, row.Class.Name) {
			all.folderLabels[folder] = append(labels, row.Class.Name)
		}
	}
}

// addImages adds the images that are not listed yet, at and below folder. That is a folder or an archive, relative to root.
func (all *AllRows) addImages(root, folder string) error {
	lister := listing.Lister{Tree: all.reader.FS, Root: root}
	images, err := lister.ListImages(root, folder)
	leftOut := all.hasOwnRows()
	for _, image := range images {
		file := path.Join(root, image)
		if !all.hasPath[file] {
			all.add(rows.Row{Path: file, Class: rows.Class{Name: all.labelOf(root, image)}}, leftOut)
		}
	}
	// The lister has passed over images in unsupported formats (Unread) and forbidden folders (Denied). Tally adds their number to
	// a note, given its singular, its plural and its ending.
	all.Notes.Tally(len(lister.Unread), UnreadImage, UnreadImages, " ("+phrase.FirstOf(lister.Unread)+")")
	all.Notes.Tally(len(lister.Denied), "folder may not be read", "folders may not be read", " ("+phrase.FirstOf(lister.Denied)+")")
	return err
}

// labelOf guesses the label of an image that is not a row, from its path relative to root.
// It takes the label of the rows in the same folder if they agree,
// and the name of the folder if it has no rows.
func (all *AllRows) labelOf(root, image string) string {
	folder := path.Dir(image)
	name := path.Base(folder)
	switch labels := all.folderLabels[path.Join(root, folder)]; {
	case len(labels) == 1:
		return labels[0]
	// No label is guessed if the folder's rows disagree, or if the folder is the root, an archive, a split or that of unlabelled images.
	case len(labels) > 1, folder == ".", archive.Is(name), rows.PlainPart(name) != "", rows.IsUnlabelledFolder(name):
		return ""
	case all.labelsArePaths:
		return all.nestedLabel(folder)
	}
	return name
}

// nestedLabel returns the longest end of a folder's path that is a label already, and otherwise the whole path. If shoes/boots is
// a label, extra/shoes/boots gets it.
func (all *AllRows) nestedLabel(folder string) string {
	for end := folder; end != ""; _, end, _ = strings.Cut(end, "/") {
		if all.ownLabels[end] {
			return end
		}
	}
	return folder
}

// addArchive adds the unlisted images of an archive below root, with the labels that the archive gives them when it is read alone.
// file may be any file; one that is not an archive adds no image.
func (all *AllRows) addArchive(root, file string) {
	r, name := all.reader, relative(root, file)
	if listing.IsForeignArchive(file) { // Its format is not supported, such as 7z or rar.
		all.Notes.Add("%s is not opened; unpack it first", name)
	}
	// A Parquet file counts as an archive, but it may be a table that has only the paths of images.
	storesImages, _ := formats.StoresImages(r.FS, file)
	isOnlyTable := archive.IsParquet(file) && !storesImages
	if !archive.Is(file) || isOnlyTable {
		return
	}
	leftOut := all.hasOwnRows()
	survey, err := r.Read(file)
	// With hasListing, a table or label files in the archive give labels. addImages then labels the remaining images by their folders.
	if err == nil && survey.hasListing {
		for _, listed := range survey.items {
			row := rows.Row{Path: path.Join(listing.Absolute(survey.Root), listed.Path),
				Class: listed.Class, Box: listed.Box, Cells: listed.Cells}
			if !all.hasPath[row.Path] {
				all.add(row, leftOut)
			}
		}
	}
	// A Parquet file has no folders, so only Read can list it. For any other archive, the outcome of addImages replaces Read's error.
	if !archive.IsParquet(file) {
		err = all.addImages(root, name)
	}
	if err != nil {
		all.Notes.Add("%s is not listed: %v", filepath.FromSlash(name), err)
	}
}
