package choice

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/columns"
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// Split names are read from the words in the paths of shards, so chance words can make a split. This file corrects that, and warns
// where it is unsure. rows.Splits maps split names to their parts. A name is certain (rows.IsCertain) if it is that of a part, or one of
// a few usual ones such as train_extra; any other only suggests its meaning. A hash is here a hexadecimal number or a UUID in a name.
//
// nameOf returns a shard's split name: the words of the file or folder name that names the split, without numbers. So train-3fa9c.tar
// has the name train_fa_c, and without its hash the name train. notes.Doubt takes what a name suggests, and then a format that says
// what is done. phrase.FirstOf lists a few paths and counts the others.

// keepSeriesWhole keeps a shard with the others of its part if extra words in its name only suggest a further split: beside train.tar,
// train_batch2.tar is for training too. A hash in a file name, such as train-3fa9c, must not make a further split either.
//
// splits has the parts of the names with their hashes. To move a shard is to change its Part, in place. naming tells which Hive
// partitions give a split. The result has the parts of the shards that were not moved, by their names without hashes, for later notes.
func keepSeriesWhole(naming columns.Naming, shards []Shard, splits rows.Splits, notes *phrase.Notes) rows.Splits {
	names := map[int]string{} // split name, without hashes, of each shard that has one, by its index
	for i, s := range shards {
		// An imageless shard has only labels, as train.csv.zip has, and is no split of its own.
		if splits[nameOf(s)] != "" && !s.Imageless {
			names[i] = nameWithoutHashes(naming, s)
		}
	}
	// splitsWithoutHashes is what the splits would be without the letters of hashes, which can make one split look like many.
	// SplitsOf gives each part to the plainest names that suggest it, and rows.PartOther to all other names.
	splitsWithoutHashes := rows.SplitsOf(slices.Collect(maps.Values(names)))
	// Each shard either is moved to a part, or stays as it is.
	movedByPart := map[string][]string{}  // paths of the shards that were moved
	stayedByName := map[string][]string{} // paths of those that stayed, unless a Hive partition gives their split
	stayedSplits := rows.Splits{}         // parts of those that stayed, by split name
	exampleOfPart := map[string]string{}  // the first shard that stayed in each part
	for _, i := range slices.Sorted(maps.Keys(names)) {
		s, name := &shards[i], names[i]
		if part := partToJoin(*s, name, splits, splitsWithoutHashes); part != "" {
			s.Part = part
			movedByPart[part] = append(movedByPart[part], s.Path)
			continue
		}
		stayedSplits[name] = s.Part
		exampleOfPart[s.Part] = cmp.Or(exampleOfPart[s.Part], s.Path)
		if !isPartition(*s) {
			stayedByName[name] = append(stayedByName[name], s.Path)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(movedByPart)) {
		notes.Doubt("the further words in the names of some shards may mean another split", ", so these are read as %s, like %s: %s; move away any that are not",
			part, cmp.Or(exampleOfPart[part], "each other"), phrase.FirstOf(movedByPart[part]))
	}
	noteDoubtful(stayedSplits, stayedByName, slices.ContainsFunc(shards, lacksSplit), notes)
	return stayedSplits
}

// partToJoin returns the part that a shard should move to, or "" if it stays as it is. name is the shard's split name without the
// letters of hashes. splits has the parts of the names as they are, and splitsWithoutHashes those of the names without hashes.
func partToJoin(s Shard, name string, splits, splitsWithoutHashes rows.Splits) string {
	switch {
	// The shard has a part already, or a partition gives its split explicitly.
	case s.Part != rows.PartOther || isPartition(s):
		return ""
	// Only a hash made the name differ from that of a part. PartBeside returns the part of an existing split that means the same.
	case splitsWithoutHashes[name] != rows.PartOther:
		return cmp.Or(splits.PartBeside(name), splitsWithoutHashes[name])
	// The name is a well-known one for a split of its own, is that of a copy, or follows the conventions of the Hugging Face Hub.
	case rows.IsCertain(name) || namesCopy(name) || namesSplitsOnTheHub(s.Path):
		return ""
	}
	// The name has further words, as train_batch2 has. The shard joins the part that it resembles, and stays if there is none.
	return splits.PartBeside(name)
}

// lacksSplit reports whether a shard has images, but no split and no name that suggests one.
func lacksSplit(s Shard) bool { return s.Split == "" && !s.Imageless && !namesSplit(s.Path) }

// noteDoubtful warns of the shards that get a part, or are left out, only because of one word in their name. pathsByName has the paths
// of the shards by split name.
func noteDoubtful(splits rows.Splits, pathsByName map[string][]string, someLackSplit bool, notes *phrase.Notes) {
	names := slices.Sorted(maps.Keys(pathsByName))
	// A name is normally doubtful only if a run has its training and test splits without it. If the splits lack one of
	// these two (Suffice), and other shards have no split, every name that is not certain is doubtful.
	doubtful := rows.Doubtful(names, nil) // nil: no further names are known to be splits
	if someLackSplit && !splits.Suffice() {
		doubtful = slices.DeleteFunc(slices.Clone(names), rows.IsCertain)
	}
	for _, name := range names {
		switch {
		// The shards are left out. SuggestedPart is the part that their name suggests by itself.
		case splits[name] == rows.PartOther && !rows.IsCertain(name):
			notes.Doubt(name+" may be a further split", ", and these shards are left out: %s; rename them if they belong to %s", phrase.FirstOf(pathsByName[name]), rows.SuggestedPart(name))
		// The shards are used, but perhaps wrongly.
		case slices.Contains(doubtful, name):
			notes.Doubt(name+" may be the split "+splits[name], ", and these shards are read as that: %s; move them away if they are not", phrase.FirstOf(pathsByName[name]))
		}
	}
}

// namesSplitsOnTheHub reports whether a shard is in a form of the Hugging Face Hub, where each name is a split of its own.
// The forms are a Parquet file, and a name such as train-00001-of-00004 (hubSeries).
func namesSplitsOnTheHub(shard string) bool {
	return archive.IsParquet(shard) || hubSeries.MatchString(shard)
}

// namesCopy reports whether a split name has the word copy or backup, as train_copy has.
func namesCopy(name string) bool {
	return slices.ContainsFunc(rows.OtherWords(name), func(word string) bool { return word == "copy" || word == "backup" })
}

// isPartition reports whether the split of a shard is the value of a Hive partition, as in split=train/0.parquet.
// WordsOf drops numbers, punctuation and case.
func isPartition(s Shard) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(allPartitionsIn(s.Path))), func(value string) bool {
		return value != "" && rows.WordsOf(value) == rows.WordsOf(s.Split)
	})
}

var (
	uuid = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	// token matches the pieces of a name between its punctuation.
	token = regexp.MustCompile(`[\pL\d]+`)
	// hash matches a piece of hexadecimal digits that has a decimal digit, or at least eight letters.
	hash = regexp.MustCompile(`(?i)^([a-f]*\d[0-9a-f]*|[a-f]{8,})$`)
)

// nameWithoutHashes is nameOf, except that it ignores UUIDs and hexadecimal numbers, whose letters would count as words.
func nameWithoutHashes(naming columns.Naming, s Shard) string {
	if isPartition(s) {
		return nameOf(s)
	}
	// Each hash becomes "0", which has no letters. A piece of decimal digits stays, since a split name ignores it anyway.
	pathWithoutHashes := token.ReplaceAllStringFunc(uuid.ReplaceAllString(s.Path, "0"), func(piece string) string {
		if strings.ContainsAny(piece, "abcdefABCDEF") && hash.MatchString(piece) {
			return "0"
		}
		return piece
	})
	s.Split, _ = splitIn(naming, pathWithoutHashes) // splitIn reads the split from a path. s is a copy of the caller's shard.
	return nameOf(s)
}
