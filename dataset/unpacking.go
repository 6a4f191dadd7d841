package dataset

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/codec"
)

// unpacking is an archive and the place of its files in the merged folder. An archive is unpacked into that folder itself, unless
// its name says what its contents do not: the class, as boots.zip does, or the split, as train.zip does.
type unpacking struct {
	shard
	files   []string // files are the members, with forward slashes.
	wrapper string   // wrapper is a folder of the archive's own name, with its slash, that is left out of the paths.
	into    string   // into is the folder into which the files go, or "".
}

// target returns where a member lies in the merged folder.
func (a unpacking) target(file string) string {
	return path.Join(a.into, strings.TrimPrefix(file, a.wrapper))
}

// stem returns the path of the archive without its extension.
func (a unpacking) stem() string { return shardEnding.ReplaceAllString(a.path, "") }

// imageFolders returns the folders of the archive that hold images, without its wrapper.
func (a unpacking) imageFolders() []string {
	folders := map[string]bool{}
	for _, file := range a.files {
		if codec.IsImageName(file) || path.Ext(file) == "" {
			folders[path.Dir(strings.TrimPrefix(file, a.wrapper))] = true
		}
	}
	return slices.Sorted(maps.Keys(folders))
}

// planUnpacking decides where the archives go, and returns those that are used. It notes in set what a user should check.
func (r opener) planUnpacking(set *Set, archives []unpacking, all bool) ([]unpacking, error) {
	findWrappers(archives)
	if r.Pattern == "" && r.Layout != LayoutNames && r.tree.tableIn(set.Root) == "" && namedAfterClasses(archives) {
		for i, a := range archives {
			archives[i].into = a.stem()
		}
		set.note("each archive is read as a folder of its own name, such as %s; if they are parts of one folder, unpack them", archives[0].stem())
		return archives, nil
	}

	shards := make([]shard, len(archives))
	for i, a := range archives {
		shards[i] = a.shard
	}
	if !slices.ContainsFunc(archives, unpacking.isClassFolder) {
		err := r.assignParts(set, shards)
		if err != nil {
			return nil, err
		}
	}
	named := slices.ContainsFunc(shards, func(s shard) bool { return s.part != "" })
	var used []unpacking
	var unnamed []string
	for i, a := range archives {
		a.shard = shards[i]
		switch {
		case a.holdsSplitFolders():
		case a.part != "":
			a.into = a.part
		case named && !all:
			unnamed = append(unnamed, a.path)
			continue
		}
		used = append(used, a)
	}
	mayTrain := func(a unpacking) bool { return a.part == partTrain || a.part == "" }
	if len(unnamed) > 0 && !slices.ContainsFunc(used, mayTrain) {
		return nil, errNoTrainingSplit(set.Root, unnamed[0])
	}
	if len(unnamed) > 0 {
		set.note("archives without a split (train, val or test) in the path are left out: %s", firstOf(unnamed))
	}
	return used, nil
}

// findWrappers marks the folders that only repeat the name of their archive, as in part1.zip/part1/boots/1.jpg.
func findWrappers(archives []unpacking) {
	holders := map[string]int{} // holders counts the archives that have a top folder.
	folders := make([][]string, len(archives))
	for i, a := range archives {
		folders[i] = a.imageFolders()
		tops := map[string]bool{}
		for _, folder := range folders[i] {
			top, _, _ := strings.Cut(folder, "/")
			tops[top] = true
		}
		for top := range tops {
			holders[top]++
		}
	}
	for i, a := range archives {
		name := path.Base(a.stem())
		outside := func(folder string) bool { return !strings.HasPrefix(folder, name+"/") }
		if holders[name] == 1 && partOfFolder(name) == "" && !slices.ContainsFunc(folders[i], outside) {
			archives[i].wrapper = name + "/"
		}
	}
}

// numberedPart matches the names of archives that are numbered parts of a whole.
var numberedPart = regexp.MustCompile(`(?i)(^|[ _.(-]|part|shard|chunk|batch|vol|volume|data|images?)\d+\)?$`)

// namedAfterClasses reports whether the names of archives tell more than their folders do: there are at least as many names as
// folders with images, and no table labels these.
func namedAfterClasses(archives []unpacking) bool {
	names := map[string]bool{}
	folders := map[string]bool{}
	for _, a := range archives {
		if slices.ContainsFunc(a.files, isTableName) || a.isClassFolder() {
			return false
		}
		name := path.Base(a.stem())
		if !numberedPart.MatchString(name) && !series.MatchString(a.path) && partIn(name) == "" {
			names[name] = true
		}
		for _, folder := range a.imageFolders() {
			folders[folder] = true
		}
	}
	return len(names) > 1 && len(names) >= len(folders)
}

// isClassFolder reports whether an archive holds the images of one class in a folder of its own name, which is no split.
func (a unpacking) isClassFolder() bool {
	name := path.Base(a.stem())
	return partIn(a.path) == "" && a.wrapper == "" && slices.Equal(a.imageFolders(), []string{name})
}

// holdsSplitFolders reports whether the images of an archive lie in folders of splits, perhaps inside wrapper folders. A folder
// without subfolders could be a class called train, and counts only if the archive's name has the same split.
func (a unpacking) holdsSplitFolders() bool {
	folders := a.imageFolders()
	for _, folder := range folders {
		components := strings.Split(folder, "/")
		at := slices.IndexFunc(components, func(name string) bool { return partOfFolder(name) != "" })
		if at < 0 || at == len(components)-1 && a.part != "" && partOfFolder(components[at]) != a.part {
			return false
		}
	}
	return len(folders) > 0
}
