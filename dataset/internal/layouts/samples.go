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

// readSamplesOf reads the samples of name, an archive or a folder below root, and yields a record for each to the request. It
// describes their paths in summary, and also the files that have not become records.
func (r Reader) readSamplesOf(request *formats.Request, root, name string, summary *Summary) error {
	lister := listing.Lister{Tree: r.FS, Root: root}
	images, err := lister.ListImages(root, name)
	if err != nil {
		return err
	}
	labelExtension := "." + cmp.Or(r.Label, "cls")
	knownExtensions := []string{labelExtension, ".json", ".txt"} // Files with these extensions are read as the label and the columns.
	// ListImages has left the files that are no images in lister.Passed. One of each unused extension is kept, for the note on labels
	// that are not used.
	for _, file := range lister.Passed {
		if !slices.Contains(knownExtensions, filepath.Ext(file)) {
			knownExtensions = append(knownExtensions, filepath.Ext(file))
			summary.Passed = append(summary.Passed, relative(root, file))
		}
	}
	// JSON files are read in any case, so they are no label files of their own.
	if strings.HasSuffix(labelExtension, ".json") {
		labelExtension = ""
	}
	summary.Unread = lister.Unread // These are the images in unsupported formats.
	for _, image := range images {
		summary.addPath(rows.PathFrom(name, image))
	}
	photographs := formats.Photographs(request, root, images, labelExtension) // the images without masks and the like
	summary.Omitted = len(images) - len(photographs) + len(lister.Unread)
	return formats.ReadSamples(request, root, photographs, labelExtension)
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

// noteSamples records, for the notes to the user, which files have given the labels, the splits and so on. summaries has one Summary
// for each shard or folder of samples.
func (s *Survey) noteSamples(summaries []*Summary) {
	extension := ".json"
	if schema.IsField(s.labelKey) { // The key is an extension such as .cls, and not a key of the JSON files.
		extension = s.labelKey
	}
	// The paths might give other classes, so this is the note on a second way to read them. offerLayoutOf may extend it.
	s.ambiguity = fmt.Sprintf("the classes are those of the *%s files beside the images", extension)
	s.labelFiles = []string{"*" + extension}
	var fromJSON []string
	for _, column := range []struct{ name, plural string }{
		{columns.Split, "splits"}, {columns.Camera, "cameras"}, {columns.Group, "groups"}, {columns.Super, "super classes"},
	} {
		if slices.ContainsFunc(summaries, func(summary *Summary) bool { return summary.Has(column.name) }) {
			fromJSON = append(fromJSON, column.plural)
		}
	}
	if len(fromJSON) > 0 {
		s.Notes.Add("the *.json files give the %s", strings.Join(fromJSON, ", "))
		s.mention("*.json") // The note on unused files then leaves them out.
	}
}

// readLabelFiles returns the survey of a folder's samples, or nil if none has a label. If only the naming or the check of the classes
// fails, it returns the survey together with the error.
func (r Reader) readLabelFiles(root string) (*Survey, error) {
	survey := r.newSurvey(listing.Absolute(root), Table) // Label files count as the layout "table".
	folder := []choice.Shard{{Path: "."}}                // The folder is read like a dataset of one shard.
	// The schema has only the user's names of columns. readFiles finds the other keys, and readFile ends in readSamplesOf.
	rowLists, summaries, err := r.readFiles(survey, folder, schema.Schema{Naming: r.Naming}, Reader.readFile)
	if err != nil {
		return nil, err
	}
	summary := summaries[0]
	if !summary.hasLabels() {
		if summary.Fault != "" { // A JSON file that cannot be read may be the reason.
			return nil, summary.faultError(root)
		}
		return nil, nil
	}
	survey.items = r.withParts(survey, folder, rowLists, summaries) // Each row gets its part: train, test and so on.
	// Unlike the lines of a table, samples have no order that the user knows, so a View sorts them like those of shards.
	survey.Samples = true
	survey.sortsRows = true
	survey.Ordered = false
	survey.noteSamples(summaries)
	survey.mention(summary.FaultFile)
	// nameClasses replaces numeric labels with class names, if the folder has any.
	return survey, cmp.Or(r.nameClasses(survey, root), survey.checkClasses())
}

// CellsBeside serves rows whose labels come from elsewhere. For those of the image files that lie in tar files, it returns the cells,
// which are the values in the .json and .txt files beside each image. The result has them by the image's path, and is nil if there are
// none.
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
	// The empty strings stand for the root, the file's name and the extension of label files: the paths are complete, and no label is
	// read. OnlyCells keeps the JSON keys from being taken for a label or a split. Apply turns the records into rows.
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

// orLabelFiles chooses between two sources of a folder's labels. The receiver is the survey with the labels of the paths, and pathsErr
// is its error. The result is the survey of the label files, unless the paths give labels that are as good. In that case it is the
// receiver, with any annotations of the label files.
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
	// The label files may mark images as left out of every split. With the labels of the paths, those images would be used.
	marksLeftOut := byFiles != nil && byFiles.countLeftOut() > 0
	if err != nil {
		// Label files that cannot be used are an error if the paths must not replace them, and otherwise get a note. isMiswritten
		// recognises a wrong encoding or rounded labels, which the user must correct.
		if pathsWillNotDo || marksLeftOut || r.isMiswritten(err) {
			if byFiles != nil {
				err = phrase.WithRemarks(err, byFiles.Notes.Doubts())
			}
			return nil, err
		}
		s.Notes.Add("the classes are those of the paths, because the label files cannot be used: %v", err)
		s.mention(formats.FaultyFile(err)) // The note on unused files then leaves out the faulty one.
	} else if byFiles != nil { // Some file has a label.
		if pathsWillNotDo {
			return byFiles, nil
		}
		if marksLeftOut || r.labelFilesTellMore(byFiles, s) {
			byFiles.offerLayoutOf(s) // The note says how to get the classes of the paths instead.
			return byFiles, nil
		}
	}
	// The paths win, but the label files can still add boxes, groups, cameras and test marks. byFiles may be nil.
	s.applyListing(r, byFiles, "the listing in the label files")
	return s, pathsErr
}

// labelFilesTellMore reports whether the label files are to replace the labels of the paths. They are if they give more classes, or if
// they add splits and have all labelled images. For .cls files, relabels also counts a mixing of the paths' classes. If the files add
// splits but lack some images, covers leaves a warning.
func (r Reader) labelFilesTellMore(byFiles, byPaths *Survey) bool {
	anyDifference := byFiles.labelKey == ".cls"
	if byFiles.relabels(byPaths, anyDifference) {
		return true
	}
	return r.addsSplits(byFiles, byPaths) && r.covers(byFiles, byPaths, "the label files")
}

// relabels reports whether s has more than half as many labelled images as another survey, and divides its images into more classes
// than the other does. If anyDifference is set, it also suffices that a class of s mixes several classes of the other.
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
