package scratch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// The cache deletes a file only if its name has the form that some release gives it. Its location proves nothing: XDG_CACHE_HOME
// can be a disk on which the user keeps a folder called metrix.

// draftName matches the name of a temporary file that a killed process was writing (disk.Write).
const draftName = `\.new-([0-9]+|[A-Z2-7]{16})\.tmp`

var (
	networkName = regexp.MustCompile(`^[0-9a-f]{32}$`)                     // a folder in Features
	featureName = regexp.MustCompile(`^([0-9a-f]{32}|` + draftName + `)$`) // a file in such a folder
	programName = regexp.MustCompile(`^([0-9a-f]{64}|` + draftName + `)$`) // a file in Programs
	bucketName  = regexp.MustCompile(`^[a-z][a-z0-9+.-]*:%2F%2F`)          // a folder in Objects, whose name is an escaped address
	shardsName  = regexp.MustCompile(`^` + ShardsPrefix + `[0-9a-f]{16}$`) // the folder of a dataset's shards in such a folder
)

// FeatureFiles lists the files of cached features in the folder Features, and no others.
func FeatureFiles(folder string) (files []string) {
	for _, network := range entriesNamed(folder, networkName, fs.ModeDir) {
		files = append(files, entriesNamed(network, featureName, 0)...)
	}
	return files
}

// entriesNamed returns the paths in a folder whose names match a pattern and that have a file type, which is 0 for regular files.
func entriesNamed(folder string, name *regexp.Regexp, kind fs.FileMode) (paths []string) {
	entries, _ := os.ReadDir(folder) // A folder that cannot be read counts as empty.
	for _, e := range entries {
		if e.Type() == kind && name.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(folder, e.Name()))
		}
	}
	return paths
}
