package layouts

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// Several archives are read as the folder into which one would unpack them. The code for folders opens a merged view of them,
// and each image then gets the path that leads through its own archive. So the file red/1.jpg in boots.zip may be boots/red/1.jpg
// in the view, and ends up as boots.zip/red/1.jpg. An unpacking is an archive with the place of its files in the view.
//
// A Reader embeds its file tree (FS), which has the methods Walk, ReadDir and Merged. A merged tree also has Place, which shows a file
// under a name, Origins, which returns the files behind a name, and Repeated, which lists the names with several files.

// readMerged reads the archives below root, which are files.Shards, as one folder.
func (r Reader) readMerged(root string, files choice.Files) (*Survey, error) {
	dir := listing.Absolute(root)
	archives, err := r.listArchives(dir, files.Shards)
	if err != nil {
		return nil, err
	}
	// ofArchives is an empty survey that collects the notes and refusals about the archives themselves. They are added to the survey of
	// the view below. A refusal is an error that keeps a run from using the rows.
	ofArchives := r.newShards(root, files)
	// The archives are first merged as they are. If that gives a benchmark, its folders stay. Otherwise planUnpacking decides where
	// each archive goes, and sets apart those that belong to no split.
	var withoutSplit []unpacking
	view, err := r.merge(dir, archives)
	isBenchmark := err == nil && view.holdsBenchmark(dir)
	if !isBenchmark {
		archives, withoutSplit, err = r.planUnpacking(ofArchives, archives)
		if err != nil {
			return nil, err
		}
		view, err = r.merge(dir, archives)
		if err != nil {
			return nil, err
		}
	}
	survey, err := view.readView(dir, len(archives))
	if err != nil {
		return nil, err
	}
	survey.takeRefusals(ofArchives, len(archives))
	survey.Omitted += ofArchives.Omitted // These count the images that were found, but are not rows.
	// For embedding, a second survey may be made later, which also has the images that are no rows of this one. amend calls the
	// function on the first survey now, and on the second when it is made. Only the second gets the archives that belong to no split.
	survey.amend(func(amended *Survey) {
		if isOfAllImages := amended != survey; isOfAllImages {
			r.addArchives(amended, dir, withoutSplit)
		}
		amended.Notes = slices.Concat(ofArchives.Notes, amended.Notes)
		amended.leaveView(view.FS, r.FS, dir)
	})
	// hasListing says that a table or label files give the classes. The note warns if different datasets seem to share class names.
	if survey.hasListing || LabelsInPaths(survey.Layout) {
		r.noteSharedClasses(survey, root, files.Shards)
	}
	return survey, nil
}

// listArchives returns the archives below dir with their files. Each is unpacked into dir itself, until planUnpacking moves it.
func (r Reader) listArchives(dir string, shards []choice.Shard) (archives []unpacking, err error) {
	archives = make([]unpacking, len(shards))
	countListed := progress.Logged("archives listed", len(shards))
	for i, s := range shards {
		countListed(1)
		archives[i], err = r.listArchive(dir, s)
		if err != nil {
			return nil, err
		}
	}
	return archives, nil
}

// readView reads the merged view of some archives in dir. r is a result of merge. It refuses a path that several archives have, if
// the labels could not tell the copies apart.
func (r Reader) readView(dir string, archiveCount int) (*Survey, error) {
	// Several archives may well have the same documentation, such as a README.
	repeated := slices.DeleteFunc(r.Repeated(), func(name string) bool { return listing.Documentation.MatchString(path.Base(name)) })
	// A repeated table is refused before the view is read, if the labels may come from it: the user has named a column, or has left
	// it to the reader to find the labels.
	tableAt := slices.IndexFunc(repeated, choice.IsTableName)
	mayReadTable := r.detectsLabels() || r.Label != ""
	if tableAt >= 0 && mayReadTable {
		return nil, r.errRepeated(dir, repeated[tableAt])
	}
	survey, err := r.Read(dir)
	if err != nil {
		return nil, explainUnpacking(err, archiveCount)
	}
	if len(repeated) > 0 && !LabelsInPaths(survey.Layout) {
		return nil, r.errRepeated(dir, repeated[0])
	}
	return survey, nil
}

// explainUnpacking adds to an error about a folder that it stands for some archives.
func explainUnpacking(err error, archiveCount int) error {
	return fmt.Errorf("%w; its %s read as if unpacked into it", err, phrase.Count(archiveCount, "archive is", "archives are"))
}

// takeRefusals adds to the survey of a merged view what speaks against a run on its archives, which ofArchives has collected.
func (s *Survey) takeRefusals(ofArchives *Survey, archiveCount int) {
	// policy.Unknown is a text about labelled rows that are set apart because the name of their split is not known, or else "".
	// Their absence may explain the refusal.
	if s.Refusal != nil && ofArchives.policy.Unknown != "" {
		s.Refusal = fmt.Errorf("%w; %s", s.Refusal, ofArchives.policy.Unknown)
	}
	if s.Refusal != nil {
		s.Refusal = explainUnpacking(s.Refusal, archiveCount)
	}
	s.Refusal = cmp.Or(ofArchives.Refusal, s.Refusal)
	s.policy.Unknown = cmp.Or(s.policy.Unknown, ofArchives.policy.Unknown)
	// This error forbids drawing a test split, since a run could then train on rows that are marked for testing.
	s.testRowsIfDrawErr = cmp.Or(s.testRowsIfDrawErr, ofArchives.testRowsIfDrawErr)
}

// addArchives adds to a survey the images of archives below dir that belong to no split. They get the part "other". An image's class
// is the first folder of its path in the view (target), not counting one that is named like a split (folderOf).
func (r Reader) addArchives(survey *Survey, dir string, archives []unpacking) {
	for _, a := range archives {
		for _, file := range a.files {
			if codec.IsImageName(file) {
				name := relative(survey.Root, filepath.Join(dir, a.Path, file))
				survey.items = append(survey.items, rows.Row{Path: name, Class: rows.Class{Name: r.folderOf(a.target(file))}, Part: rows.PartOther})
			}
		}
	}
}

// errRepeated refuses a file name that several archives have, if a table or label file needs the name to be unique. r is a result
// of merge.
func (r Reader) errRepeated(dir, name string) error {
	origins := r.Origins(filepath.Join(dir, name))
	return errprefix.Dataset.Errorf("%s holds several archives with the same file (%s and %s); give one archive, unpack and join them, or "+
		"read the classes from the paths with --layout", dir, origins[0], origins[1])
}

// merge returns a reader whose tree shows the files of the archives as if unpacked into dir, beside dir's own tables and notes.
func (r Reader) merge(dir string, archives []unpacking) (Reader, error) {
	view := r
	view.FS = listing.FS{Tree: r.Merged(dir)}
	view.merged = true // Archives inside the view are not opened.
	var err error
	r.Walk(dir, func(file string) bool {
		rel, _ := filepath.Rel(dir, file) // The file lies below dir.
		// Tables are shown from any depth, and other files that may hold labels only if they lie in dir itself.
		if choice.IsTableName(file) || (filepath.Dir(rel) == "." && listing.MayHoldLabels.MatchString(file) && !archive.Is(file)) {
			err = view.Place(file, filepath.ToSlash(rel))
		}
		return err == nil
	})
	for _, a := range archives {
		for i := 0; i < len(a.files) && err == nil; i++ {
			err = view.Place(filepath.Join(dir, a.Path, a.files[i]), a.target(a.files[i]))
		}
	}
	if err != nil {
		return view, errprefix.Dataset.Errorf("%w", err)
	}
	return view, nil
}

// leaveView converts the image paths of a survey from the merged view of dir to realTree. If several archives have an image
// of one name, each copy becomes a row.
func (s *Survey) leaveView(view, realTree listing.FS, dir string) {
	var items []rows.Row
	var repeated []string
	for _, row := range s.items {
		origins := view.Origins(filepath.Join(s.Root, row.Path))
		if len(origins) > 1 {
			repeated = append(repeated, row.Path)
		}
		for _, origin := range origins {
			row.Path = origin
			items = append(items, row)
		}
	}
	// CommonFolder also makes the paths of items relative to the folder that it returns, the deepest that holds all images.
	root := cmp.Or(realTree.CommonFolder(items, dir), dir)
	// The rows are sorted by class and file name, and stored runs depend on this order. Unlabelled rows of a dataset with splits
	// keep theirs.
	if LabelsInPaths(s.Layout) {
		slices.SortStableFunc(items, func(a, b rows.Row) int {
			bothUnlabelled := a.Class.Name == "" && b.Class.Name == ""
			hasSplits := !s.Flat
			if bothUnlabelled && hasSplits {
				return 0
			}
			return cmp.Or(a.Class.Compare(b.Class), strings.Compare(path.Base(a.Path), path.Base(b.Path)), strings.Compare(a.Path, b.Path))
		})
	}
	s.items = items
	// The paths of each split are to be relative to the deepest folder that holds its images.
	s.bases = nil
	s.narrowsRoot = true
	// The paths in Unread, the images of unsupported formats, leave the view too. Of several copies, the first is named.
	s.Unread = slices.Clone(s.Unread)
	for i, name := range s.Unread {
		rel, _ := filepath.Rel(root, view.Origins(filepath.Join(s.Root, name))[0]) // Both are absolute.
		s.Unread[i] = filepath.ToSlash(rel)
	}
	if len(repeated) > 0 {
		s.Notes.Add("%s in several archives, and each copy is an image of its own: %s", phrase.Count(len(repeated), "name occurs", "names occur"), phrase.FirstOf(repeated))
	}
	s.Tree = realTree
	s.Root = root

	// Corrections names the rules by which this dataset is read differently from the first release, and a run records them. Archives
	// have always been read with the rule for split folders, so for them it is no correction, and no run has recorded it.
	s.Corrections = slices.DeleteFunc(s.Corrections, func(name string) bool { return name == splitFoldersCorrection })
}

// listArchive returns an archive below dir with its files.
func (r Reader) listArchive(dir string, s choice.Shard) (unpacking, error) {
	a := unpacking{Shard: s}
	file := filepath.Join(dir, s.Path)
	_, err := r.ReadDir(file) // Walk returns no error, so this call shows whether the archive can be read.
	if err != nil {
		return a, errprefix.Dataset.Errorf("%w", err)
	}
	r.Walk(file, func(member string) bool {
		a.files = append(a.files, strings.TrimPrefix(filepath.ToSlash(member[len(file):]), "/"))
		return true
	})
	return a, nil
}
