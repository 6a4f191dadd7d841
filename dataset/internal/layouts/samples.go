package layouts

import (
	"cmp"
	"fmt"
	"iter"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/formats"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/dataset/internal/schema"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// A sample is an image with the files of the same name beside it, as in WebDataset: 17.jpg, with its label in 17.cls, and perhaps further
// columns in 17.json and 17.txt. Reader.Label names another extension or a JSON key for the label, and is empty by default.

// readSamplesOf passes the samples of name, an archive or a folder below root, to the request. It describes their paths in summary.
func (r Reader) readSamplesOf(to *formats.Request, root, name string, summary *Summary) error {
	files := listing.Lister{Tree: r.FS, Root: root}
	images, err := files.ListImages(root, name)
	if err != nil {
		return err
	}
	labelExtension := "." + cmp.Or(r.Label, "cls")
	knownExtensions := []string{labelExtension, ".json", ".txt"} // Files with these extensions are read as the label and the columns.
	// Passed has the files that are no images. One of each unused extension is kept, for the note on labels that are not used.
	for _, file := range files.Passed {
		if !slices.Contains(knownExtensions, filepath.Ext(file)) {
			knownExtensions = append(knownExtensions, filepath.Ext(file))
			summary.Passed = append(summary.Passed, relative(root, file))
		}
	}
	// JSON files are read in any case, so they are no label files of their own.
	if strings.HasSuffix(labelExtension, ".json") {
		labelExtension = ""
	}
	summary.Unread = files.Unread
	for _, image := range images {
		summary.addPath(rows.PathFrom(name, image))
	}
	photographs := formats.Photographs(to, root, images, labelExtension) // the images without masks and the like
	summary.Omitted = len(images) - len(photographs) + len(files.Unread)
	return formats.ReadSamples(to, root, photographs, labelExtension)
}

// addPath records whether the path of an image may have a label: whether it has a folder, and a name that begins with a class.
func (s *Summary) addPath(image string) {
	folder, file := path.Split(image)
	s.InFolders = s.InFolders || folder != ""
	// Each pattern needs a separator after the class.
	if !strings.ContainsAny(strings.TrimSuffix(file, path.Ext(file)), " _.-") {
		return
	}
	// The patterns match names such as 0002_c1s1.jpg, 0002_C1_7.jpg and cat_12.jpg. Their first group is the class.
	for _, pattern := range []*regexp.Regexp{identityAndCamera, identityAndCapital, nameAndNumber} {
		if found := pattern.FindStringSubmatch(file); found != nil {
			s.Named++
			s.addNameClass(found[1])
			return
		}
	}
}

// addNameClass records a class that a file name begins with. Two different ones suffice to show that the names may be labels.
func (s *Summary) addNameClass(name string) {
	if len(s.NameClasses) < 2 && !slices.Contains(s.NameClasses, name) {
		s.NameClasses = append(s.NameClasses, name)
	}
}

// noteSamples says which files have given the labels, the splits and so on.
func (d *Survey) noteSamples(summaries []*Summary) {
	extension := ".json"
	if schema.IsField(d.labelKey) { // The key is an extension such as .cls, and not a key of the JSON files.
		extension = d.labelKey
	}
	d.ambiguity = fmt.Sprintf("the classes are those of the *%s files beside the images", extension)
	d.labelFiles = []string{"*" + extension}
	var fromJSON []string
	for _, column := range []struct{ name, plural string }{
		{columns.Split, "splits"}, {columns.Camera, "cameras"}, {columns.Group, "groups"}, {columns.Super, "super classes"},
	} {
		if slices.ContainsFunc(summaries, func(s *Summary) bool { return s.Has(column.name) }) {
			fromJSON = append(fromJSON, column.plural)
		}
	}
	if len(fromJSON) > 0 {
		d.Notes.Add("the *.json files give the %s", strings.Join(fromJSON, ", "))
		d.mention("*.json")
	}
}

// readLabelFiles returns the samples of a folder, or nil if none has a label.
func (r Reader) readLabelFiles(root string) (*Survey, error) {
	d := r.newSurvey(listing.Absolute(root), Table)
	folder := []choice.Shard{{Path: "."}} // The folder is read like a dataset of one shard.
	lists, summaries, err := r.readFiles(d, folder, schema.Schema{Naming: r.Naming}, Reader.readFile)
	if err != nil {
		return nil, err
	}
	summary := summaries[0]
	if !summary.hasLabels() {
		if summary.Fault != "" { // A faulty file may be the reason.
			return nil, summary.faultError(root)
		}
		return nil, nil
	}
	d.items = r.withParts(d, folder, lists, summaries)
	d.Samples = true
	d.sortsRows = true
	d.Ordered = false
	d.noteSamples(summaries)
	d.mention(summary.FaultFile)
	return d, cmp.Or(r.nameClasses(d, root), d.checkClasses())
}

// CellsBeside returns the cells of those files that are samples in tar files, for rows whose labels come from elsewhere. A sample's cells
// are the values in its .json and .txt files. The result has them by the image's path, and is nil if there are none.
func (r Reader) CellsBeside(files iter.Seq[string]) (map[string]*rows.Cells, error) {
	hasCells := map[string]bool{} // whether each archive has files with cells
	var samples []string
	for file := range files {
		dir := filepath.Dir(file)
		// This climbs to the tar file that holds the image, if there is one.
		for !archive.Scannable(dir) && dir != filepath.Dir(dir) {
			dir = filepath.Dir(dir)
		}
		if _, known := hasCells[dir]; !known {
			hasCells[dir] = archive.Scannable(dir) && r.hasCellFiles(dir)
		}
		if hasCells[dir] {
			samples = append(samples, file)
		}
	}
	if samples == nil {
		return nil, nil
	}
	read := func(to *formats.Request, _ string) error { return formats.ReadSamples(to, "", samples, "") }
	items, _, err := schema.Schema{Naming: r.Naming}.OnlyCells().Apply(formats.Request{Tree: r.FS, KeepsCells: true}, "", "", read)
	cells := map[string]*rows.Cells{}
	for _, it := range items {
		cells[it.Path] = it.Cells
	}
	return cells, err
}

// hasCellFiles reports whether there is a .json or .txt file below dir.
func (r Reader) hasCellFiles(dir string) bool {
	// Walk stops at the first such file.
	visitedAll := r.Walk(dir, func(file string) bool { return path.Ext(file) != ".json" && path.Ext(file) != ".txt" })
	return !visitedAll
}

// orLabelFiles returns the survey of the label files in a folder, unless the paths give labels that are as good. s is the survey of the
// paths, and pathsErr its error.
func (s *Survey) orLabelFiles(r Reader, pathsErr error) (*Survey, error) {
	isLabelFile := func(file string) bool { return path.Ext(file) == ".cls" || path.Ext(file) == ".json" }
	if r.Label == "" && !slices.ContainsFunc(s.Passed, isLabelFile) { // Passed has the files that are no images.
		return s, pathsErr
	}
	byFiles, err := r.readLabelFiles(s.Root)
	if byFiles == nil && err == nil && r.Label != "" {
		err = errprefix.Dataset.Errorf("the label %q names a column, and %s is not a table, nor has it label files with this extension or key; give the CSV file", r.Label, s.Root)
	}
	pathsWillNotDo := pathsErr != nil || r.Label != ""
	marksLeftOut := byFiles != nil && byFiles.countLeftOut() > 0 // With the labels of the paths, these left-out images would be used.
	if err != nil {
		// Label files that cannot be used are an error if the paths must not replace them, and otherwise get a note.
		if pathsWillNotDo || marksLeftOut || r.isMiswritten(err) {
			if byFiles != nil {
				err = phrase.WithRemarks(err, byFiles.Notes.Doubts())
			}
			return nil, err
		}
		s.Notes.Add("the classes are those of the paths, because the label files cannot be used: %v", err)
		s.mention(formats.FaultyFile(err))
	} else if byFiles != nil { // Some file has a label.
		if pathsWillNotDo {
			return byFiles, nil
		}
		if marksLeftOut || r.labelFilesTellMore(byFiles, s) {
			byFiles.offerLayoutOf(s) // The note says how to get the classes of the paths instead.
			return byFiles, nil
		}
	}
	// The paths win, but the label files can still add annotations.
	s.applyListing(r, byFiles, "the listing in the label files")
	return s, pathsErr
}

// labelFilesTellMore reports whether label files give more classes than the paths (any other classes, for .cls files), or add splits for
// all images. If they add splits for only some, covers leaves a warning.
func (r Reader) labelFilesTellMore(byFiles, byPaths *Survey) bool {
	anyDifference := byFiles.labelKey == ".cls"
	if byFiles.relabels(byPaths, anyDifference) {
		return true
	}
	return r.addsSplits(byFiles, byPaths) && r.covers(byFiles, byPaths, "the label files")
}

// relabels reports whether s has most images of another survey, and divides them into more classes. If anyDifference is set, any different
// division into classes counts.
func (s *Survey) relabels(other *Survey, anyDifference bool) bool {
	labelOf, classes := s.labels()
	otherLabelOf, _ := other.labels()
	// otherLabels has the other survey's labels of these images, and pairs the combinations of both labels. More pairs than classes
	// mean that some class of s has images of several classes of the other.
	pairs, otherLabels := map[[2]string]bool{}, map[string]bool{}
	for file, label := range labelOf {
		pairs[[2]string{label, otherLabelOf[file]}] = true
		otherLabels[otherLabelOf[file]] = true
	}
	hasMostImages := 2*len(labelOf) > len(otherLabelOf)
	hasMoreClasses := classes > len(otherLabels)
	mixesClasses := len(pairs) > classes
	return hasMostImages && (hasMoreClasses || (anyDifference && mixesClasses))
}
