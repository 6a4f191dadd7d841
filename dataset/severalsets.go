package dataset

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/usertext"
)

// Whether some files are one dataset or several is for the user to say. Where they may be several, a note names the command for that.

// combineAdvice returns that command for some sources.
func combineAdvice(sources ...string) string {
	command := "metrix data pack"
	for _, source := range sources[:min(len(sources), 5)] {
		command += " " + usertext.Quote(source)
	}
	if len(sources) > 5 {
		command += " ..."
	}
	return "`" + command + " PACK`"
}

// randomName matches what programs add to make the name of a file unique, such as a UUID.
var randomName = regexp.MustCompile(`(?i)[0-9a-f-]{8,}`)

// origin is what the shards of one dataset have in common: their folder, and the words of their names that are no split.
type origin struct{ folder, words string }

func (r Reading) originOf(shard string) origin {
	_, folder := r.splitIn(shard)
	name := randomName.ReplaceAllString(shardEnding.ReplaceAllString(path.Base(shard), ""), " ")
	words := slices.DeleteFunc(strings.Split(wordsOf(name), "_"), func(word string) bool { return partIn(word) != "" })
	return origin{folder, strings.Join(words, "_")}
}

// noteSharedClasses says if shards below root that may be of different datasets have classes of the same name, which are then one.
func (r Reading) noteSharedClasses(set *Set, root string, shards []shard) {
	originAt := map[string]origin{}   // by the absolute path of a shard
	shardsOf := map[origin][]string{} // by their paths below root
	for _, s := range shards {
		o := r.originOf(s.path)
		originAt[filepath.Join(absolute(root), s.path)] = o
		shardsOf[o] = append(shardsOf[o], s.path)
	}
	if len(shardsOf) < 2 {
		return
	}
	classes, involved := set.sharedClasses(originAt)
	if classes == 0 {
		return
	}
	inFolder := map[string]int{}
	for o := range shardsOf {
		inFolder[o.folder]++
	}
	var sources []string
	exact := true // Each origin is a single file, or has its folder to itself.
	for o := range involved {
		source := shardsOf[o][0]
		if o.folder != "" && inFolder[o.folder] == 1 {
			source = o.folder
		} else if len(shardsOf[o]) > 1 {
			exact = false
		}
		sources = append(sources, filepath.Join(root, source))
	}
	slices.Sort(sources)
	advice := "put each into a folder, and combine these with " + combineAdvice("A", "B")
	if exact {
		advice = "combine them with " + combineAdvice(sources...)
	}
	set.note("%s are read as one dataset, and share %s; if they are datasets that each number their own classes, %s",
		firstOf(sources), count(classes, "class", "classes"), advice)
}

// sharedClasses counts the classes that have images of several origins in one part, and returns those origins. A test split may well have
// the classes of the training split.
func (s *Set) sharedClasses(originAt map[string]origin) (classes int, involved map[origin]bool) {
	type member struct{ part, label string }
	first, shared := map[member]origin{}, map[string]bool{}
	involved = map[origin]bool{}
	for _, split := range []*Split{s.Train, s.Test} {
		root := absolute(split.Root)
		for i, im := range split.Images {
			own, found := originAbove(filepath.Join(root, im.Path), originAt)
			key := member{s.Part(split, i), split.Classes[im.Class]}
			other, known := first[key]
			switch {
			case !found || key.label == "":
			case !known:
				first[key] = own
			case other != own:
				shared[key.label] = true
				involved[own] = true
				involved[other] = true
			}
		}
	}
	return len(shared), involved
}

// originAbove returns the origin of the shard that holds a file.
func originAbove(file string, originAt map[string]origin) (origin, bool) {
	for ; file != filepath.Dir(file); file = filepath.Dir(file) {
		if o, found := originAt[file]; found {
			return o, true
		}
	}
	return origin{}, false
}

// noteInnerSplits says if a folder that is read without splits has folders with both a training and a test split inside.
func (s *Set) noteInnerSplits(items []item) {
	trains, tests := map[string]bool{}, map[string]bool{} // by the folder above the split
	last, classesInside := "", true
	for _, it := range items {
		if path.Dir(it.path) == last {
			continue
		}
		last = path.Dir(it.path)
		folders := strings.Split(last, "/")
		at := slices.IndexFunc(folders, func(name string) bool { return partOfFolder(name) != "" })
		if at < 1 {
			continue
		}
		above := path.Join(folders[:at]...)
		if partOfFolder(folders[at]) == partTrain {
			trains[above] = true
			classesInside = classesInside && (at < len(folders)-1 || s.Layout == LayoutNames)
		} else {
			tests[above] = true
		}
	}
	var sources []string
	for _, folder := range slices.Sorted(maps.Keys(trains)) {
		if tests[folder] {
			sources = append(sources, filepath.Join(s.Root, folder))
		}
	}
	advice := "put the class folders inside train and test instead"
	if classesInside {
		advice = "if they are datasets, combine them with " + combineAdvice(sources...)
	}
	if len(sources) > 0 {
		s.note("the splits inside %s are not used, so test images are trained on; %s", firstOf(sources), advice)
	}
}

// datasetNames names each source after its file or folder, and after as many folders above it as tell it from the others.
func datasetNames(sources []string) ([]string, error) {
	components := make([][]string, len(sources))
	for i, source := range sources {
		if !bucket.Is(source) {
			source = filepath.ToSlash(absolute(source))
		}
		source = strings.TrimRight(source, "/")
		if archive.Is(source) || slices.Contains([]string{".csv", ".tsv", ".jsonl"}, strings.ToLower(path.Ext(source))) {
			source = strings.TrimSuffix(strings.TrimSuffix(source, path.Ext(source)), ".tar")
		}
		components[i] = strings.FieldsFunc(source, func(r rune) bool { return r == '/' })
	}
	nameAt := func(i, depth int) string {
		return canonical(strings.Join(components[i][max(0, len(components[i])-depth):], "-"))
	}
	names := make([]string, len(sources))
	for i := range sources {
		for depth := 1; names[i] == ""; depth++ {
			twin := slices.IndexFunc(span(len(sources)), func(k int) bool { return k != i && nameAt(k, depth) == nameAt(i, depth) })
			switch {
			case twin < 0:
				names[i] = cmp.Or(nameAt(i, depth), "root")
			case depth > len(components[i]):
				return nil, fmt.Errorf("%s and %s have one name; give each dataset once, and rename one if they differ", sources[i], sources[twin])
			}
		}
	}
	if sorted := slices.Sorted(slices.Values(names)); len(slices.Compact(sorted)) < len(names) {
		return nil, fmt.Errorf("two of the datasets %s have one name; rename one", firstOf(names))
	}
	return names, nil
}

// checkSeparate refuses sources that are the shards or the splits of one dataset. Combining them would tear its classes apart, or train
// on its test images.
func checkSeparate(sources []string) error {
	series := map[string]string{}
	for _, source := range sources {
		name := path.Base(filepath.ToSlash(source))
		if part := partOfFolder(strings.TrimSuffix(shardEnding.ReplaceAllString(name, ""), path.Ext(name))); part != "" && part != partTrain {
			return fmt.Errorf("%s is named like a split, and would be trained on as a dataset of its own; give the folder that holds all its splits", source)
		}
		key := path.Join(path.Dir(source), wordsOf(shardEnding.ReplaceAllString(name, "")))
		if !numberedShard.MatchString(name) {
			continue
		}
		if other := series[key]; other != "" {
			return fmt.Errorf("%s and %s are shards of one dataset; give their folder", other, source)
		}
		series[key] = source
	}
	return nil
}
