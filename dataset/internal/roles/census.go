package roles

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/metrixml/metrix/dataset/internal/rows"
)

// Census counts the rows of each part that the data names, such as train or query. It does not depend on their order.
type Census map[string]Tally

// Tally counts the rows of a part.
type Tally struct {
	Labelled, Unlabelled int
	LeftOut              int `json:",omitempty"` // LeftOut counts the rows marked left_out. No other field counts them.

	Label   string   // Label is one of the rows' labels.
	Several bool     // Several says that the rows have other labels too.
	Dummies []string // Dummies are the labels that may mean "no label"; see isDummy.
	Example string   // Example is the first path of a labelled row in sorted order.
}

// CensusOf counts some rows.
func CensusOf(items []rows.Row) Census {
	c := Census{}
	// Consecutive rows that are alike are counted at once. The example stands for them, with the smallest of their paths.
	for first := 0; first < len(items); {
		example, end := items[first], first+1
		for end < len(items) && items[end].Part == example.Part && items[end].Class == example.Class && items[end].LeftOut == example.LeftOut {
			example.Path = min(example.Path, items[end].Path)
			end++
		}
		c.Add(example.Part, TallyOf(example, end-first))
		first = end
	}
	return c
}

// TallyOf returns the tally of n rows with the same label as the given row.
func TallyOf(it rows.Row, n int) Tally {
	if it.LeftOut {
		return Tally{LeftOut: n}
	}
	if it.Class.Name == "" {
		return Tally{Unlabelled: n}
	}
	t := Tally{Labelled: n, Label: rows.Canonical(it.Class.Name), Example: it.Path}
	if isDummy(it.Class.Name) {
		t.Dummies = []string{t.Label}
	}
	return t
}

// Add counts further rows of a part.
func (c Census) Add(part string, more Tally) {
	sum := c[part]
	sum.Join(more)
	c[part] = sum
}

// LeftOut counts the rows of all parts that are marked left_out.
func (c Census) LeftOut() (n int) {
	for _, t := range c {
		n += t.LeftOut
	}
	return n
}

// Join adds the rows of another tally to t.
func (t *Tally) Join(more Tally) {
	t.Labelled += more.Labelled
	t.Unlabelled += more.Unlabelled
	t.LeftOut += more.LeftOut
	t.Label = cmp.Or(t.Label, more.Label)
	bringsOtherLabel := more.Labelled > 0 && more.Label != t.Label
	t.Several = t.Several || more.Several || bringsOtherLabel
	if more.Labelled > 0 {
		t.Example = min(cmp.Or(t.Example, more.Example), more.Example)
	}
	const most = 100 // There can be any number of labels such as test1 and test2.
	for _, label := range more.Dummies {
		if len(t.Dummies) < most && !slices.Contains(t.Dummies, label) {
			t.Dummies = append(t.Dummies, label)
		}
	}
}

// isDummy reports whether a label is a folder name such as unknown or images, which exists only so that torchvision's ImageFolder
// can load a split.
func isDummy(label string) bool {
	if label == "" || unicode.IsDigit(rune(label[0])) {
		return false
	}
	return rows.IsPlaceholder(label) ||
		rows.PlainPart(label) != "" || // The label is the name of a split, such as test or test_images.
		slices.Contains([]string{"images", "imgs", "img", "data", "all"}, strings.ToLower(label))
}

// onlyDummy reports whether a validation or test split has only one label, which is a dummy and not a training class.
func (c Census) onlyDummy(part string) bool {
	if part != rows.PartVal && part != rows.PartTest {
		return false
	}
	t := c[part]
	hasOneDummy := !t.Several && len(t.Dummies) > 0
	return hasOneDummy && !slices.Contains(c[rows.PartTrain].Dummies, t.Label)
}
