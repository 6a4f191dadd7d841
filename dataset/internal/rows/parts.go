package rows

import (
	"cmp"
	"regexp"
	"strings"
)

// The parts of a set, as folders and tables name them. Validation classes choose the best network. They are the last classes
// of the training split, until dataset.Set.HoldOut makes them a test split.
const (
	PartTrain   = "train"
	PartVal     = "val"
	PartTest    = "test"
	PartQuery   = "query"
	PartGallery = "gallery"
	PartOther   = "other" // The data names a split that is none of these.
)

// NamedParts returns the parts that have a role.
func NamedParts() []string { return []string{PartTrain, PartVal, PartTest, PartQuery, PartGallery} }

// PartWithin returns the part of a row, given the parts that its file and the row itself name. Either may be empty. The row's part
// wins, unless it is PartOther.
func PartWithin(ofFile, ofRow string) string {
	if ofRow == PartOther {
		return cmp.Or(ofFile, ofRow)
	}
	return cmp.Or(ofRow, ofFile)
}

// ExactPart returns the part that people and programs mean by a name, such as Training, valid or test_set; "" for other names.
func ExactPart(name string) string {
	name = strings.TrimRight(strings.TrimSuffix(strings.ToLower(name), "set"), " _-")
	switch name {
	case "train", "training":
		return PartTrain
	case "val", "valid", "validation":
		return PartVal
	case "test", "testing":
		return PartTest
	case PartQuery, PartGallery:
		return name
	}
	return ""
}

// splitFolder matches the names of folders that put a word or a number beside that of a part: train_images, image_query, test1.
var splitFolder = regexp.MustCompile(`(?i)^(?:(?:images?|imgs?|data|bounding_box)[ _-])?([a-z]+?)(?:[ _-]?(?:images?|imgs?|data|\d+))?$`)

// PlainPart is ExactPart that also accepts the names that splitFolder matches.
func PlainPart(name string) string {
	if found := splitFolder.FindStringSubmatch(name); found != nil {
		return ExactPart(found[1])
	}
	return ExactPart(name)
}

var letters = regexp.MustCompile(`\pL+`)

// TrainAndVal matches the name of a split that joins training and validation, such as trainval.
var TrainAndVal = regexp.MustCompile(`(?i)(^|\PL)train(ing)?\PL*val(id|idation)?(\PL|$)`)

// PartIn returns the part that a word in a name means, as in shop-train-000017, or "" if no word does. Of several words, the last counts.
func PartIn(name string) (part string) {
	if TrainAndVal.MatchString(name) {
		return PartTrain
	}
	for _, word := range letters.FindAllString(name, -1) {
		part = cmp.Or(ExactPart(word), part)
	}
	return part
}

// WordsOf returns a name without its numbers and punctuation, which the shards of a series then have in common.
func WordsOf(name string) string {
	return strings.ToLower(strings.Join(letters.FindAllString(name, -1), "_"))
}

// IsUnlabelledFolder reports whether a name is that of the folder whose images have no label.
func IsUnlabelledFolder(name string) bool {
	return strings.EqualFold(name, "unlabelled") || strings.EqualFold(name, "unlabeled")
}
