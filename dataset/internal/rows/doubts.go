package rows

import (
	"maps"
	"slices"
	"strings"
)

// A word in a name only suggests a split: test_results is not a split, and train_batch2 is not a split apart from train.
// This file decides how far such names are trusted. It builds on two functions. ExactPart knows only the exact names of a part, such as
// Training or valid, and returns "" for all others. SplitsOf also takes a word in a name as a hint, and gives each part to its plainest
// names. The remaining names are further splits, with the part PartOther.

// IsCertain reports whether a name certainly means the split that SplitsOf takes it for. That holds for the exact names of parts,
// and for a few usual ones. The list has those that docs/reference/formats.md shows, and must not grow.
func IsCertain(name string) bool {
	documented := []string{"trainval", "test_images", "test_seen", "test_unseen", "train_extra", "test_blurred", "image_query", "image_test"}
	return ExactPart(name) != "" || slices.Contains(documented, strings.NewReplacer("-", "_", " ", "_").Replace(strings.ToLower(name)))
}

// OtherWords returns the words of a name that mean no part, such as seg in seg_train.
func OtherWords(name string) []string {
	return slices.DeleteFunc(strings.Split(WordsOf(name), "_"), func(word string) bool { return ExactPart(word) != "" })
}

// Doubtful returns the names that only suggest a split, provided that a run has its splits without them. Among train, test and
// test_results, that is test_results. Among train and test_results it is none, since the run would lack a test split.
// knownSplits are names that the caller knows to be splits. They need not be among names, and may be nil.
func Doubtful(names, knownSplits []string) []string {
	var certain []string
	for _, name := range names {
		if IsCertain(name) || slices.Contains(knownSplits, name) {
			certain = append(certain, name)
		}
	}
	// Without a certain training split, names that differ only in their part, such as seg_train and seg_test, count as certain.
	if len(SplitsOf(certain).Names(PartTrain)) == 0 {
		certain = append(certain, namedAlike(names)...)
	}
	if !SplitsOf(slices.Concat(certain, knownSplits)).Suffice() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(certain, name) })
}

// namedAlike returns the names that differ only in their part, as seg_train and seg_test do, and that together suffice for a run.
func namedAlike(names []string) (alike []string) {
	families := map[string][]string{}
	familyOf := func(name string) string { return strings.Join(OtherWords(name), "_") }
	for _, name := range names {
		families[familyOf(name)] = append(families[familyOf(name)], name)
	}
	for _, family := range families {
		if SplitsOf(family).Suffice() {
			alike = append(alike, family...)
		}
	}
	return alike
}

// Suffice reports whether a run has a split to train on and one to test on.
func (s Splits) Suffice() bool {
	has := func(part string) bool { return len(s.Names(part)) > 0 }
	return has(PartTrain) && (has(PartTest) || has(PartVal) || (has(PartQuery) && has(PartGallery)))
}

// PartBeside returns the part of an existing split whose name means the same as that of a further split, such as train for train_batch2.
// It returns "" if there is no such split. A name that joins train and val, such as trainval, means the same only as another such name.
func (s Splits) PartBeside(further string) string {
	for _, part := range NamedParts() {
		for _, name := range s.Names(part) {
			if haveTheSameParts([]string{name, further}) && TrainAndVal.MatchString(name) == TrainAndVal.MatchString(further) {
				return part
			}
		}
	}
	return ""
}

// The rest of this file judges whether a column of a table holds splits.

// CountNaming counts the rows whose value in a column names a split, and all rows. It takes the number of rows with each value.
func CountNaming(byValue map[string]int) (withSplit, all int) {
	var values []string
	for value := range byValue {
		values = append(values, value)
	}
	splits := SplitsOf(values)
	for value, n := range byValue {
		first, _, _ := strings.Cut(WordsOf(value), "_")
		// A value with a part counts. A further split counts too if its name begins with that of a part, as test_blurred does, or
		// joins train and val.
		if splits[value] != PartOther || ExactPart(first) != "" || TrainAndVal.MatchString(value) {
			withSplit += n
		}
		all += n
	}
	return withSplit, all
}

// NearlyAll reports whether some is at least nine tenths of all.
func NearlyAll(some, all int) bool { return 10*some >= 9*all }

// SetsTestApart reports whether a column or a partition marks some rows for testing, but not all. It takes the number of labelled rows
// with each value. usualKey says that the column has a usual name for splits; the value test is then enough. Otherwise the values must
// look like splits (AreSplits), and then queries and the gallery count as test rows too.
func SetsTestApart(byValue map[string]int, usualKey bool) bool {
	areSplits := AreSplits(slices.Collect(maps.Keys(byValue)), usualKey)
	tests, others := 0, 0
	for value, n := range byValue {
		part := ExactPart(value)
		isForTesting := part == PartTest || part == PartQuery || part == PartGallery
		if (usualKey && part == PartTest) || (areSplits && isForTesting) {
			tests += n
		} else {
			others += n
		}
	}
	return tests > 0 && others > 0
}
