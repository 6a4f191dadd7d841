package layouts

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/choice"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
)

// Whether some files are one dataset or several is for the user to say. Where they may be several, a note names the command for that.

// noteSharedClasses says if shards below root that may be of different datasets have classes of the same name, which are then one.
func (r Reader) noteSharedClasses(set *Survey, root string, shards []choice.Shard) {
	originAt := map[string]choice.Origin{}   // by the absolute path of a shard
	shardsOf := map[choice.Origin][]string{} // by their paths below root
	for _, s := range shards {
		o := choice.OriginOf(r.Naming, s.Path)
		originAt[filepath.Join(listing.Absolute(root), s.Path)] = o
		shardsOf[o] = append(shardsOf[o], s.Path)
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
		inFolder[o.Folder]++
	}
	var sources []string
	exact := true // Each origin is a single file, or has its folder to itself.
	for o := range involved {
		source := shardsOf[o][0]
		if o.Folder != "" && inFolder[o.Folder] == 1 {
			source = o.Folder
		} else if len(shardsOf[o]) > 1 {
			exact = false
		}
		sources = append(sources, filepath.Join(root, source))
	}
	slices.Sort(sources)
	advice := "put each into a folder, and combine these with " + phrase.CombineAdvice("A", "B")
	if exact {
		advice = "combine them with " + phrase.CombineAdvice(sources...)
	}
	set.Notes.Add("%s are read as one dataset, and share %s; if they are datasets that each number their own classes, %s",
		phrase.FirstOf(sources), phrase.Count(classes, "class", "classes"), advice)
}

// sharedClasses counts the classes that have images of several origins in one part, and returns those origins. A test split may well have
// the classes of the training split.
func (s *Survey) sharedClasses(originAt map[string]choice.Origin) (classes int, involved map[choice.Origin]bool) {
	type member struct{ part, label string }
	first, shared := map[member]choice.Origin{}, map[string]bool{}
	involved = map[choice.Origin]bool{}
	root := listing.Absolute(s.Root)
	for _, it := range s.items {
		own, found := originAbove(filepath.Join(root, it.Path), originAt)
		key := member{it.Part, it.Class.Name}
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
	return len(shared), involved
}

// originAbove returns the origin of the shard that holds a file.
func originAbove(file string, originAt map[string]choice.Origin) (choice.Origin, bool) {
	for ; file != filepath.Dir(file); file = filepath.Dir(file) {
		if o, found := originAt[file]; found {
			return o, true
		}
	}
	return choice.Origin{}, false
}

// noteInnerSplits says if a folder that is read without splits has folders with both a training and a test split inside.
func (s *Survey) noteInnerSplits(items []rows.Row) {
	trains, tests := map[string]bool{}, map[string]bool{} // by the folder above the split
	last, classesInside := "", true
	for _, it := range items {
		if path.Dir(it.Path) == last {
			continue
		}
		last = path.Dir(it.Path)
		folders := strings.Split(last, "/")
		at := slices.IndexFunc(folders, func(name string) bool { return rows.PartOfFolder(name) != "" })
		if at < 1 {
			continue
		}
		above := path.Join(folders[:at]...)
		if rows.PartOfFolder(folders[at]) == rows.PartTrain {
			trains[above] = true
			classesInside = classesInside && (at < len(folders)-1 || s.Layout == Names)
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
		advice = "if they are datasets, combine them with " + phrase.CombineAdvice(sources...)
	}
	if len(sources) > 0 {
		s.Notes.Add("the splits inside %s are not used, so test images are trained on; %s", phrase.FirstOf(sources), advice)
	}
}
