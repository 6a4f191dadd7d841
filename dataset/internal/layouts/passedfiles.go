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

// A folder may have files that hold labels, such as a table or JSON files, and that the reading has passed over. Survey.Pass records a
// file in Survey.Passed if its name suggests that, and notePassed then tells the user of all of them in one note.

// noteAround notes the passed files, including those that lie directly in root, which the user has named, or in s.Root, where the
// dataset was found.
func (s *Survey) noteAround(root string) {
	for _, dir := range []string{root, s.Root} {
		entries, _ := s.Tree.ReadDir(dir) // Listing the images reports the error.
		for _, e := range entries {
			s.Pass(filepath.Join(dir, e.Name()))
		}
	}
	s.notePassed(root)
}

// noteBeside notes the passed files, including those beside the shards, except the table and the statistics that
// img2dataset writes for each.
func (s *Survey) noteBeside(root string, files choice.Files) {
	for _, name := range files.Beside {
		file := filepath.Join(root, name)
		isInSubfolder := strings.Contains(name, "/")
		if isInSubfolder || accompanies(s.Tree, file, ".tar", ".parquet") {
			continue
		}
		// A Parquet file counts only if the shards are archives of samples.
		if s.Samples || !archive.IsParquet(name) {
			s.Pass(file)
		}
	}
	s.notePassed(root)
}

// accompanies reports whether a file has the name of another with one of some extensions, apart from a suffix _stats.
// So 00000.parquet and 00000_stats.json accompany 00000.tar.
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

// notePassed adds a note on the files in s.Passed, with their paths below root, and empties that list. It leaves out the label files
// that were used after all, and the files that another note mentions.
func (s *Survey) notePassed(root string) {
	mentioned := slices.Concat(s.labelFiles, s.mentionedFiles)
	var names []string
	root = listing.Absolute(root)
	for _, file := range s.Passed {
		isMentioned := slices.Contains(mentioned, "*"+filepath.Ext(file)) || slices.Contains(mentioned, filepath.Base(file))
		if !isMentioned {
			names = append(names, strings.TrimPrefix(listing.Absolute(file), root+string(filepath.Separator)))
		}
	}
	// The note shows only the first names, so the files nearest to root come first.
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

// LabelTableIn returns a file of a folder whose name suggests that it labels the images, or "". A file that belongs to a single
// shard or image does not count.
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
