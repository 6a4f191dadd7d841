package dataset

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	mayHoldLabels = regexp.MustCompile(`(?i)\.(csv|tsv|jsonl?|ndjson|parquet|arrow|cls|txt|xml|xlsx?|mat)$`)
	documentation = regexp.MustCompile(`(?i)^(readme|licen[cs]e|copying|notice|dataset_info)`)
)

// pass records a file that is no image, if it may hold labels.
func (s *Set) pass(file string) {
	if name := filepath.Base(file); mayHoldLabels.MatchString(filepath.Ext(name)) && !documentation.MatchString(name) && !hidden(name) {
		s.passed = append(s.passed, file)
	}
}

// countPassed keeps the names of only the first such files of each extension.
func (s *Set) countPassed() {
	if s.morePassed == nil {
		s.morePassed = map[string]int{}
	}
	seen := map[string]int{}
	s.passed = slices.DeleteFunc(s.passed, func(file string) bool {
		extension := filepath.Ext(file)
		seen[extension]++
		if seen[extension] > fewNames {
			s.morePassed[extension]++
		}
		return seen[extension] > fewNames
	})
}

// notePassed names the files that may hold labels, among the images and in the folders above them up to root, of which no note speaks.
// used are the paths of files that were read.
func (s *Set) notePassed(root string, used ...string) {
	isUsed := map[string]bool{}
	for _, file := range used {
		isUsed[absolute(file)] = true
	}
	for _, dir := range []string{root, s.Root} {
		entries, _ := s.tree.ReadDir(dir) // who lists the images meets the error, too
		for _, e := range entries {
			file := filepath.Join(dir, e.Name())
			if !isUsed[absolute(file)] {
				s.pass(file)
			}
		}
	}
	said, names := strings.Join(s.remarks(), " "), []string{}
	root = absolute(root)
	for _, file := range s.passed {
		if !strings.Contains(said, "*"+filepath.Ext(file)) && !strings.Contains(said, string(filepath.Separator)+filepath.Base(file)) {
			names = append(names, strings.TrimPrefix(absolute(file), root+string(filepath.Separator)))
		}
	}
	more := 0
	for extension, files := range s.morePassed {
		if !strings.Contains(said, "*"+extension) {
			more += files
		}
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(strings.Count(a, "/")-strings.Count(b, "/"), strings.Compare(a, b))
	})
	if s.passed = nil; len(names) > 0 {
		s.note("any labels in %s are not used; give a table in place of the folder, or name the extension or JSON key of label files with --label", firstOfSome(slices.Compact(names), more))
	}
}

// absolute returns the absolute path of a file, or its own if there is no working folder.
func absolute(file string) string {
	abs, _ := filepath.Abs(file)
	return cmp.Or(abs, file)
}

// labelTable matches the names of files that are meant to label images.
var labelTable = regexp.MustCompile(`(?i)(train|label|class|anno).*\.(csv|tsv|jsonl?|parquet|txt|xlsx?|mat)$`)

// labelTableIn returns such a file of a folder, or "".
func (t fileTree) labelTableIn(dir string) string {
	entries, _ := t.ReadDir(dir) // A table has none.
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		stem := strings.TrimSuffix(strings.TrimSuffix(file, filepath.Ext(file)), "_stats")
		accompanies := func(extension string) bool { return t.isFile(stem + extension) }
		if labelTable.MatchString(e.Name()) && !hidden(e.Name()) && !slices.ContainsFunc([]string{".tar", ".jpg", ".png"}, accompanies) {
			return file
		}
	}
	return ""
}
