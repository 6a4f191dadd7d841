package dataset

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/archive"
)

var (
	letters     = regexp.MustCompile(`\pL+`)
	shardEnding = regexp.MustCompile(`(?i)(-\d+-of-\d+.*)?\.(zip|tar|tar\.gz|tgz|parquet)$`)
	trainAndVal = regexp.MustCompile(`(?i)(^|\PL)train(ing)?\PL*val(id|idation)?(\PL|$)`)
)

// partIn returns the part that the last such word of a name means, as in shop-train-000017; "" if no word means one.
func partIn(name string) (part string) {
	if trainAndVal.MatchString(name) {
		return partTrain
	}
	for _, word := range letters.FindAllString(name, -1) {
		part = cmp.Or(partOf(word), part)
	}
	return part
}

// splitIn returns the words of the outermost folder or file name in a path that names a split, and the folder above it. A path
// without a split gives "" and its own folder. The folders of Hive partitions do not count as folders above.
func (r Reading) splitIn(name string) (split, above string) {
	components := strings.Split(shardEnding.ReplaceAllString(name, ""), "/")
	for i, component := range components {
		key, value, partition := strings.Cut(component, "=")
		switch {
		case partition && partIn(value) != "" && !r.namedColumns([]string{key}).has(columnLabel):
			return wordsOf(value), above
		case partition:
		case partIn(component) != "":
			return wordsOf(component), above
		case i < len(components)-1:
			above = path.Join(above, component)
		}
	}
	return "", above
}

// wordsOf returns a name without its numbers and punctuation, which the shards of a series then have in common.
func wordsOf(name string) string {
	return strings.ToLower(strings.Join(letters.FindAllString(name, -1), "_"))
}

// assignParts sets the part of each shard, from the split that the README has declared for it or else from its path.
func (r Reading) assignParts(set *Set, shards []shard) error {
	declared := shards[0].split != ""
	if !declared {
		err := r.nameSplits(set, shards)
		if err != nil {
			return err
		}
	}
	splits := map[string][]string{} // by part
	for i, s := range shards {
		part := partIn(s.split)
		shards[i].part = part
		if !slices.Contains(splits[part], s.split) {
			splits[part] = append(splits[part], s.split)
		}
	}

	// On the Hub, each name is a split of its own. Other archives, such as train.zip and train_extra.zip, are meant to be joined.
	separate := declared || archive.IsParquet(shards[0].path) || series.MatchString(shards[0].path)
	var unused []string
	for _, part := range []string{partTrain, partVal, partTest, partQuery, partGallery} {
		isPlain := func(split string) bool { return partOfFolder(split) != "" }
		var used []string
		for _, split := range splits[part] {
			overlaps := trainAndVal.MatchString(split) && len(splits[partTrain])+len(splits[partVal]) > 1
			if overlaps || separate && !isPlain(split) && slices.ContainsFunc(splits[part], isPlain) {
				unused = append(unused, split)
			} else {
				used = append(used, split)
			}
		}
		if len(used) > 1 {
			set.note("the splits %s are read as one, %s; move away the files that do not belong to it", firstOf(used), part)
		}
	}
	if len(splits) == 1 && len(splits[""]) > 1 {
		set.note("the splits %s are read as one, since none is called train or test", firstOf(splits[""]))
	}
	for i, s := range shards {
		if slices.Contains(unused, s.split) {
			shards[i].part = ""
		}
	}
	if len(unused) > 0 {
		set.note("further splits are neither trained on nor tested: %s", firstOf(unused))
	}
	return nil
}

// nameSplits sets the splits that the paths of shards name. Parquet files of one split in several folders are the configurations
// of a repository, which often hold the same images in another size.
func (r Reading) nameSplits(set *Set, shards []shard) error {
	type origin struct{ shard, folder string }
	firsts := map[string]origin{} // by part
	remark := ""
	for i, s := range shards {
		split, folder := r.splitIn(s.path)
		shards[i].split = split
		first, known := firsts[partIn(split)]
		switch parquet := archive.IsParquet(s.path); {
		case !known:
			firsts[partIn(split)] = origin{s.path, folder}
		case first.folder == folder:
		case parquet && split != "":
			return fmt.Errorf("dataset: %s holds more than one dataset or configuration (%s and %s); give the folder of one, or combine datasets with %s",
				set.Root, first.shard, s.path, combineAdvice("A", "B"))
		case parquet || split != "":
			remark = fmt.Sprintf("%s and %s are read as one dataset; if they are configurations, give the folder of one", first.shard, s.path)
		}
	}
	set.notes = append(set.notes, remark)
	return nil
}

// errNoTrainingSplit refuses shards of which only the test or validation split is recognised, which would be trained on.
func errNoTrainingSplit(root, unnamed string) error {
	return fmt.Errorf("dataset: %s has no training split, and %s belongs to no split; put the word train into the names of the files to train on", root, unnamed)
}
