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

// readSamplesOf yields the samples of an archive or a folder below root, and describes their paths.
func (r Reader) readSamplesOf(to *formats.Request, root, name string, summary *Summary) error {
	files := listing.Lister{Tree: r.FS, Root: root}
	images, err := files.ListImages(root, name)
	if err != nil {
		return err
	}
	field := "." + cmp.Or(r.Label, "cls")
	knownExtensions := []string{field, ".json", ".txt"} // Files with these extensions are read as the label and the columns.
	// Passed has the files that are no images. One of each unused extension is kept, for the note on labels that are not used.
	for _, file := range files.Passed {
		if !slices.Contains(knownExtensions, filepath.Ext(file)) {
			knownExtensions = append(knownExtensions, filepath.Ext(file))
			summary.Passed = append(summary.Passed, relative(root, file))
		}
	}
	// JSON files are read in any case, so they are no label files of their own.
	if strings.HasSuffix(field, ".json") {
		field = ""
	}
	summary.Unread = files.Unread
	for _, image := range images {
		summary.addPath(rows.PathFrom(name, image))
	}
	photographs := formats.Photographs(to, root, images, field)
	summary.Omitted = len(images) - len(photographs) + len(files.Unread)
	return formats.ReadSamples(to, root, photographs, field)
}

// addPath records whether the path of an image may have a label: whether it has a folder, and a name that begins with a class.
func (s *Summary) addPath(image string) {
	folder, file := path.Split(image)
	s.InFolders = s.InFolders || folder != ""
	if !strings.ContainsAny(strings.TrimSuffix(file, path.Ext(file)), " _.-") {
		return
	}
	for _, pattern := range []*regexp.Regexp{identityAndCamera, identityAndCapital, nameAndNumber} {
		if found := pattern.FindStringSubmatch(file); found != nil {
			s.Named++
			s.addNameClass(found[1])
			return
		}
	}
}

func (s *Summary) addNameClass(name string) {
	if len(s.NameClasses) < 2 && !slices.Contains(s.NameClasses, name) {
		s.NameClasses = append(s.NameClasses, name)
	}
}

// noteSamples says which files have given the labels, the splits and so on.
func (d *Survey) noteSamples(summaries []*Summary) {
	extension := ".json"
	if schema.IsField(d.labelKey) {
		extension = d.labelKey
	}
	d.ambiguity = fmt.Sprintf("the classes are those of the *%s files beside the images", extension)
	d.labelFiles = []string{"*" + extension}
	var fromJSON []string
	for _, column := range [][2]string{{columns.Split, "splits"}, {columns.Camera, "cameras"}, {columns.Group, "groups"}, {columns.Super, "super classes"}} {
		if slices.ContainsFunc(summaries, func(s *Summary) bool { return s.Has(column[0]) }) {
			fromJSON = append(fromJSON, column[1])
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
	folder := []choice.Shard{{Path: "."}}
	lists, summaries, err := r.readFiles(d, folder, schema.Schema{Naming: r.Naming}, Reader.readFile)
	if err == nil && !summaries[0].hasLabels() && summaries[0].Fault != "" {
		err = summaries[0].faultError(root)
	}
	if err != nil || !summaries[0].hasLabels() {
		return nil, err
	}
	d.items = r.withParts(d, folder, lists, summaries)
	d.Samples = true
	d.sortsRows = true
	d.Ordered = false
	d.noteSamples(summaries)
	d.mention(summaries[0].FaultFile)
	return d, cmp.Or(r.nameClasses(d, root), d.checkClasses())
}

// CellsBeside returns the cells of those files that are samples in tar files, for rows whose labels come from elsewhere. It is nil if
// there are none.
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
			hasCells[dir] = archive.Scannable(dir) && !r.Walk(dir, func(file string) bool { return path.Ext(file) != ".json" && path.Ext(file) != ".txt" })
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
	switch {
	// Label files that cannot be used are an error if nothing can replace them, and otherwise get a note.
	case err != nil && (pathsWillNotDo || marksLeftOut || r.isMiswritten(err)):
		if byFiles != nil {
			err = phrase.WithRemarks(err, byFiles.Notes.Doubts())
		}
		return nil, err
	case err != nil:
		s.Notes.Add("the classes are those of the paths, because the label files cannot be used: %v", err)
		s.mention(formats.FaultyFile(err))
	case byFiles == nil: // No file has a label.
	case pathsWillNotDo:
		return byFiles, nil
	// Label files also win if they mark images as left out, if they give more classes (any other classes, for .cls files), or if they
	// add splits for all images.
	case marksLeftOut, byFiles.relabels(s, byFiles.labelKey == ".cls"), r.addsSplits(byFiles, s) && r.covers(byFiles, s, "the label files"):
		byFiles.offerLayoutOf(s)
		return byFiles, nil
	}
	// The paths win, but the label files can still add annotations.
	s.applyListing(r, byFiles, "the listing in the label files")
	return s, pathsErr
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
	return 2*len(labelOf) > len(otherLabelOf) && (classes > len(otherLabels) || anyDifference && len(pairs) > classes)
}
