package layouts

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// noteAround adds the note of notePassed, and includes the files that lie in root and in the dataset's own folder.
func (s *Survey) noteAround(root string) {
	for _, dir := range []string{root, s.Root} {
		entries, _ := s.Tree.ReadDir(dir) // Listing the images reports the error.
		for _, e := range entries {
			s.Pass(filepath.Join(dir, e.Name()))
		}
	}
	s.notePassed(root)
}

// noteBeside adds the note of notePassed, and includes the files beside the shards, except the table and the statistics that
// img2dataset writes for each.
func (s *Survey) noteBeside(root string, files choice.Files) {
	for _, name := range files.Beside {
		file := filepath.Join(root, name)
		// Only files at the top level count. A Parquet file counts only if the shards are archives of samples.
		if !strings.Contains(name, "/") && !accompanies(s.Tree, file, ".tar", ".parquet") && (s.Samples || !archive.IsParquet(name)) {
			s.Pass(file)
		}
	}
	s.notePassed(root)
}

// accompanies reports whether a file has the name of another with one of some extensions, apart from a suffix _stats.
func accompanies(t listing.FS, file string, extensions ...string) bool {
	stem := strings.TrimSuffix(strings.TrimSuffix(file, filepath.Ext(file)), "_stats")
	return slices.ContainsFunc(extensions, func(extension string) bool { return stem+extension != file && t.IsFile(stem+extension) })
}

// mention records that a note names a file, so that notePassed leaves out all files of that name. A name such as *.json stands for all
// files with its extension. An empty name is ignored.
func (s *Survey) mention(file string) {
	if file != "" {
		s.mentionedFiles = append(s.mentionedFiles, filepath.Base(file))
	}
}

// notePassed adds a note on the unused files below root that may hold labels, unless another note mentions them. These are the
// files that were passed over when the images were listed; Pass records them in Passed.
func (s *Survey) notePassed(root string) {
	mentioned := slices.Concat(s.labelFiles, s.mentionedFiles)
	var names []string
	root = listing.Absolute(root)
	for _, file := range s.Passed {
		if !slices.Contains(mentioned, "*"+filepath.Ext(file)) && !slices.Contains(mentioned, filepath.Base(file)) {
			names = append(names, strings.TrimPrefix(listing.Absolute(file), root+string(filepath.Separator)))
		}
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(strings.Count(a, "/")-strings.Count(b, "/"), strings.Compare(a, b))
	})
	s.Passed = nil
	if len(names) > 0 {
		s.Notes.Add("any labels in %s are not used; give a table in place of the folder, or name the extension or JSON key of label files with --label", phrase.FirstOf(slices.Compact(names)))
	}
}

// labelTable matches the names of files that are meant to label images.
var labelTable = regexp.MustCompile(`(?i)(train|label|class|anno).*\.(csv|tsv|jsonl?|parquet|txt|xlsx?|mat)$`)

// LabelTableIn returns a file of a folder whose name suggests that it labels the images, or "".
func (r Reader) LabelTableIn(dir string) string {
	entries, _ := r.ReadDir(dir) // dir may be a table file, which has no entries.
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		if labelTable.MatchString(e.Name()) && !listing.Hidden(e.Name()) && !accompanies(r.FS, file, ".tar", ".jpg", ".png") {
			return file
		}
	}
	return ""
}
