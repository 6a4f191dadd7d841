package rows

import (
	"maps"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// This file decides which part each split name means. NamedParts lists the five parts, and PartOther stands for a further split, which
// is none of them. WordsOf(name) is the name without numbers and punctuation, with _ between its words. TrainAndVal matches a name such
// as trainval.

// The meaning of a split's name can depend on the other names of its dataset. Until all names are known, Row.Part holds the name
// itself, with one of these prefixes.
const (
	Given    = "=" // The name is from the column split.
	Possible = "?" // The name is from a column such as subset, which may also mean something else.
)

// The levels of how plainly a name means a part, from the weakest.
const (
	inWords  = 1 + iota // One of the name's words means the part: test_seen, shop-test.
	withNoun            // The part's name has only a usual noun or a number beside it: image_test, test2.
	exactly             // The whole name means the part: test, Testing.
)

// meaningOf returns the part that a name suggests, and how plainly. It returns "" and 0 if the name suggests none.
func meaningOf(name string) (part string, plainness int) {
	switch {
	case ExactPart(name) != "":
		return ExactPart(name), exactly
	case PlainPart(name) != "":
		return PlainPart(name), withNoun
	case PartIn(name) != "":
		return PartIn(name), inWords
	}
	return "", 0
}

// SuggestedPart returns the part that a name suggests by itself, or "".
func SuggestedPart(name string) string {
	part, _ := meaningOf(name)
	return part
}

// Splits maps each split name of a dataset to its part, or to PartOther.
type Splits map[string]string

// SplitsOf assigns parts to all split names of a dataset, whether they come from a column, from folders or from the paths of shards.
// A part goes to its plainest names, so test_blurred is the test split only if there is no test.
func SplitsOf(names []string) Splits {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	// namesByPart has the names that suggest each part, and highestPlainness the highest level of plainness among them.
	namesByPart, highestPlainness := map[string][]string{}, map[string]int{}
	for _, name := range names {
		part, plainness := meaningOf(name)
		namesByPart[part] = append(namesByPart[part], name)
		highestPlainness[part] = max(highestPlainness[part], plainness)
	}
	splits := Splits{}
	// Every name is a further split, unless the last loop gives it a part.
	for _, name := range names {
		splits[name] = PartOther
	}
	// A split such as trainval repeats the rows of train or val, so it gets a part only if it is the only name that suggests either.
	severalTrainOrVal := len(namesByPart[PartTrain])+len(namesByPart[PartVal]) > 1
	// In VeRi-776 and Market-1501, image_test and bounding_box_test are the gallery. Such a dataset is recognised by having queries but no
	// gallery, and by a noun in the name of its test or training split.
	lacksGallery := highestPlainness[PartQuery] > 0 && highestPlainness[PartGallery] == 0 // 0 means that no name suggests the part.
	testIsGallery := lacksGallery && (highestPlainness[PartTest] == withNoun || highestPlainness[PartTrain] == withNoun)
	for _, part := range NamedParts() {
		plainestNames := slices.DeleteFunc(namesByPart[part], func(name string) bool {
			_, plainness := meaningOf(name)
			repeatsRows := severalTrainOrVal && TrainAndVal.MatchString(name)
			return plainness < highestPlainness[part] || repeatsRows
		})
		// Names such as val_query and test_query suggest one part, but are different splits, so none of them gets it.
		if highestPlainness[part] == inWords && !haveTheSameParts(plainestNames) {
			continue
		}
		if part == PartTest && testIsGallery {
			part = PartGallery
		}
		for _, name := range plainestNames {
			splits[name] = part
		}
	}
	return splits
}

// haveTheSameParts reports whether the words of some names mean the same parts, so that the splits may be joined. That is not so for
// val_query and test_query.
func haveTheSameParts(names []string) bool {
	combinations := map[string]bool{}
	for _, name := range names {
		partsInName := ""
		for word := range strings.SplitSeq(WordsOf(name), "_") {
			partsInName += ExactPart(word) // This adds nothing for a word that means no part, so test_a and test_b both give "test".
		}
		combinations[partsInName] = true
	}
	return len(combinations) < 2
}

// Names returns the sorted names of the splits that have a part.
func (s Splits) Names(part string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(name string) bool { return s[name] != part })
}

// NoteJoined adds a note for the user about each part that several splits share.
func (s Splits) NoteJoined(notes *phrase.Notes) {
	for _, part := range NamedParts() {
		if names := s.Names(part); len(names) > 1 {
			notes.Add("the splits %s are read as one, %s; to use only one of them, call it %[2]s", phrase.FirstOf(names), part)
		}
	}
}

// AreSplits reports whether the distinct values of a column, or of a partition (folders named key=value), are splits. Two of them must
// name different parts. usualKey says that the column or key has a name that is usual for splits, such as subset. Weaker evidence then
// suffices, but mode=train beside mode=bus and mode=car never does.
func AreSplits(values []string, usualKey bool) bool {
	// suggestedParts has the parts that any value suggests. plainParts has those that a value names plainly: above the level
	// inWords, or as trainval does.
	plainParts, suggestedParts := map[string]bool{}, map[string]bool{}
	for _, value := range values {
		part, plainness := meaningOf(value)
		suggestedParts[part] = true
		if plainness > inWords || TrainAndVal.MatchString(value) {
			plainParts[part] = true
		}
	}
	delete(suggestedParts, "") // The values that suggest no part have entered this key.
	if len(plainParts) > 1 {
		return true
	}
	// The weaker evidence is a plain train beside a value that suggests another part, or beside just one other value.
	return usualKey && plainParts[PartTrain] && (len(suggestedParts) > 1 || len(values) == 2)
}
