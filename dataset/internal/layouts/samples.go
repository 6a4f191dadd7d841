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
func (r Reader) readSamplesOf(to *formats.Request, root, name string, sum *Summary) error {
	files := listing.Lister{Tree: r.FS, Root: root}
	images, err := files.ListImages(root, name)
	if err != nil {
		return err
	}
	field := "." + cmp.Or(r.Label, "cls")
	named := []string{field, ".json", ".txt"} // Files with these extensions are read as the label and the columns.
	// Passed has the files that are no images. One of each unused extension is kept, for the note on labels that are not used.
	for _, file := range files.Passed {
		if !slices.Contains(named, filepath.Ext(file)) {
			named = append(named, filepath.Ext(file))
			sum.Passed = append(sum.Passed, relative(root, file))
		}
	}
	// JSON files are read in any case, so they are no label files of their own.
	if strings.HasSuffix(field, ".json") {
		field = ""
	}
	sum.Unread = files.Unread
	for _, image := range images {
		sum.addPath(rows.PathFrom(name, image))
	}
	photographs := formats.Photographs(to, root, images, field)
	sum.Omitted = len(images) - len(photographs) + len(files.Unread)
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
func (d *Survey) noteSamples(sums []*Summary) {
	extension := ".json"
	if schema.IsField(d.labelKey) {
		extension = d.labelKey
	}
	d.ambiguity = fmt.Sprintf("the classes are those of the *%s files beside the images", extension)
	d.labelFiles = []string{"*" + extension}
	var given []string
	for _, column := range [][2]string{{columns.Split, "splits"}, {columns.Camera, "cameras"}, {columns.Group, "groups"}, {columns.Super, "super classes"}} {
		if slices.ContainsFunc(sums, func(s *Summary) bool { return s.Has(column[0]) }) {
			given = append(given, column[1])
		}
	}
	if len(given) > 0 {
		d.Notes.Add("the *.json files give the %s", strings.Join(given, ", "))
		d.mention("*.json")
	}
}

// readLabelFiles returns the samples of a folder, or nil if none has a label.
func (r Reader) readLabelFiles(root string) (*Survey, error) {
	d := r.newSurvey(listing.Absolute(root), Table)
	folder := []choice.Shard{{Path: "."}}
	lists, sums, err := r.readFiles(d, folder, schema.Schema{Naming: r.Naming}, Reader.readFile)
	if err == nil && !sums[0].hasLabels() && sums[0].Fault != "" {
		err = sums[0].faultError(root)
	}
	if err != nil || !sums[0].hasLabels() {
		return nil, err
	}
	d.items = r.withParts(d, folder, lists, sums)
	d.Samples = true
	d.sorts = true
	d.Ordered = false
	d.noteSamples(sums)
	d.mention(sums[0].FaultFile)
	return d, cmp.Or(r.nameClasses(d, root), d.checkClasses())
}

// CellsBeside returns the cells of those files that are samples in tar files, for rows whose labels come from elsewhere. It is nil if
// there are none.
func (r Reader) CellsBeside(files iter.Seq[string]) (map[string]*rows.Cells, error) {
	holds := map[string]bool{} // whether each archive has files with cells
	var samples []string
	for file := range files {
		dir := filepath.Dir(file)
		// This climbs to the tar file that holds the image, if there is one.
		for !archive.Scannable(dir) && dir != filepath.Dir(dir) {
			dir = filepath.Dir(dir)
		}
		if _, known := holds[dir]; !known {
			holds[dir] = archive.Scannable(dir) && !r.Walk(dir, func(file string) bool { return path.Ext(file) != ".json" && path.Ext(file) != ".txt" })
		}
		if holds[dir] {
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
// paths, and failed its error. Below, set is the survey of the label files, and s.Passed has the files that are no images.
func (s *Survey) orLabelFiles(r Reader, failed error) (*Survey, error) {
	if r.Label == "" && !slices.ContainsFunc(s.Passed, func(file string) bool { return path.Ext(file) == ".cls" || path.Ext(file) == ".json" }) {
		return s, failed
	}
	set, err := r.readLabelFiles(s.Root)
	if set == nil && err == nil && r.Label != "" {
		err = errprefix.Dataset.Errorf("the label %q names a column, and %s is not a table, nor has it label files with this extension or key; give the CSV file", r.Label, s.Root)
	}
	marks := set != nil && set.countLeftOut() > 0 // With the labels of the paths, these left-out images would be used.
	// Label files that cannot be used are an error if nothing can replace them, and otherwise get a note. Usable ones win if the
	// paths have failed or the user has named them, if they mark images as left out, if they give more classes (any other classes,
	// for .cls files), or if they add splits for all images. If the paths win, the label files can still add annotations.
	switch {
	case err != nil && (failed != nil || r.Label != "" || marks || r.isMiswritten(err)):
		if set != nil {
			err = phrase.WithRemarks(err, set.Notes.Doubts())
		}
		return nil, err
	case err != nil:
		s.Notes.Add("the classes are those of the paths, because the label files cannot be used: %v", err)
		s.mention(formats.FaultyFile(err))
	case set == nil:
	case failed != nil || r.Label != "":
		return set, nil
	case marks, set.relabels(s, set.labelKey == ".cls"), r.addsSplits(set, s) && r.covers(set, s, "the label files"):
		set.offerLayoutOf(s)
		return set, nil
	}
	s.applyListing(r, set, "the listing in the label files")
	return s, failed
}

// relabels reports whether s has most images of another survey, and divides them into more classes. If otherwise is set, any different
// division into classes counts.
func (s *Survey) relabels(other *Survey, otherwise bool) bool {
	own, classes := s.labels()
	theirs, _ := other.labels()
	// divided has the other survey's labels of these images, and pairs the combinations of both labels. More pairs than classes
	// mean that some class of s has images of several classes of the other.
	pairs, divided := map[[2]string]bool{}, map[string]bool{}
	for file, label := range own {
		pairs[[2]string{label, theirs[file]}] = true
		divided[theirs[file]] = true
	}
	return 2*len(own) > len(theirs) && (classes > len(divided) || otherwise && len(pairs) > classes)
}
