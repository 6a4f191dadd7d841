package split

import (
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// This file compares two inventories. An Inventory lists its images as items, or lists none if its run did not. An item has a Path, a
// Label, a Box (the part of the file that is the image), and a sum, which is the content hash of the file, or 0 if that is unknown.

// Changes say how a dataset differs from an earlier one. The zero value says that it is the same.
type Changes struct {
	Added, Removed Tally
	Relabelled     Tally // the same file with another label
	Replaced       Tally // the same path and label with other contents
	Renamed        Tally // the same contents and label at another path, perhaps in another given split

	// Other says that the datasets' listings differ, although none of the tallies shows how.
	Other bool
	// unlisted says that one of the two runs did not list its images, so the tallies are empty.
	unlisted bool
}

// Tally counts the images with one kind of change.
type Tally struct {
	Images int
	First  string // path of the first such image, if it is known
}

// add counts the image with a path.
func (t *Tally) add(path string) {
	if t.Images == 0 {
		t.First = path
	}
	t.Images++
}

// None reports whether the data is the same.
func (c Changes) None() bool { return c == Changes{} }

// OnlyAdded reports whether every earlier image is still there as it was.
func (c Changes) OnlyAdded() bool { return c == Changes{Added: c.Added} }

// AllGone reports whether the changes leave none of the inventory's images, so that they describe another dataset.
// c must be the result of v.Diff.
func (v *Inventory) AllGone(c Changes) bool {
	return len(v.images) > 0 && c.Removed.Images+c.Replaced.Images == len(v.images)
}

// String says what has changed, as a clause.
func (c Changes) String() string {
	var clauses []string
	for _, kind := range []struct {
		verb string
		Tally
	}{
		{"added", c.Added}, {"removed", c.Removed}, {"relabelled", c.Relabelled},
		{"replaced by other contents", c.Replaced}, {"renamed or moved", c.Renamed},
	} {
		if kind.Images > 0 {
			clauses = append(clauses, kind.clause(kind.verb))
		}
	}
	switch {
	case len(clauses) > 0:
		return usertext.Line(strings.Join(clauses, ", ")) // Line makes the paths safe to print on one line.
	case c.unlisted:
		return "its images, their order or their labels differ"
	case c.Other:
		return "the images and labels are the same, but their order, splits, groups or cameras differ"
	}
	return "nothing has changed"
}

// clause words a tally, as in "3 images were added (such as a.jpg)".
func (t Tally) clause(verb string) string {
	text, examplePrefix := fmt.Sprintf("%d images were %s", t.Images, verb), "such as "
	if t.Images == 1 {
		text, examplePrefix = "1 image was "+verb, ""
	}
	if t.First == "" {
		return text
	}
	return fmt.Sprintf("%s (%s%s)", text, examplePrefix, t.First)
}

// RestoreOrRestart is the remedy for a run that cannot be resumed with a dataset.
const RestoreOrRestart = "restore it, or start a new run in another folder, with --out and perhaps --from"

// Refusal is the error of a command that cannot use the run in a folder with a dataset. data names the dataset, and out the
// folder. The error ends with a remedy, and is marked with event.OtherRun, by which callers recognise it.
func (c Changes) Refusal(data, out, remedy string) error {
	return event.OtherRun.Mark(fmt.Errorf("the dataset %s is not the one with which the run in %s began: %v; %s", data, out, c, remedy))
}

// Diff returns how a later inventory differs from this one. Contents count only where both know them.
func (v *Inventory) Diff(later *Inventory) (c Changes) {
	// digest is the hash of a dataset's index. annotations is that of what the index says beyond it, and is empty if it
	// is unknown.
	sameIndex := v.digest == later.digest
	switch {
	case len(v.images) == 0 || len(later.images) == 0:
		c.unlisted = !sameIndex
	// The positions agree, so images are compared by position. Their paths may not, as a pack puts a folder before them.
	case sameIndex && len(v.images) == len(later.images):
		for i, im := range later.images {
			c.countChange(v.images[i], im)
		}
	default:
		c = match(v.images, later.images)
	}
	sameAnnotations := v.annotations == later.annotations || v.annotations == "" || later.annotations == ""
	sameListing := sameIndex && sameAnnotations
	c.Other = c.None() && !sameListing
	return c
}

// countChange counts an image as replaced or as relabelled, if it is either. It ignores the path.
func (c *Changes) countChange(was, now item) {
	switch {
	case was.sum != now.sum && was.sum != 0 && now.sum != 0:
		c.Replaced.add(now.Path)
	case was.Label != now.Label:
		c.Relabelled.add(now.Path)
	}
}

// match pairs earlier images with later ones, and counts the changes. Each pass pairs the remaining images by fewer of their
// properties, so that an image is paired with the most similar one. Contents come before paths, since renumbered files have each
// other's paths.
func match(earlier, later []item) (c Changes) {
	for _, by := range []properties{
		{path: true, label: true, contents: true},
		{label: true, contents: true},
		{contents: true},
		{path: true, label: true},
		{path: true},
	} {
		earlier, later = pair(earlier, later, by, func(was, now item) {
			c.countChange(was, now)
			// An image with both a new path and a new label counts only as relabelled.
			if was.Label == now.Label && !samePath(was.Path, now.Path) {
				c.Renamed.add(now.Path)
			}
		})
	}
	// The images that are left have no counterpart.
	for _, im := range earlier {
		c.Removed.add(im.Path)
	}
	for _, im := range later {
		c.Added.add(im.Path)
	}
	return c
}

// samePath reports whether two paths are the same, apart from the folder train/ or test/ that a packed dataset puts before each.
func samePath(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	return b == a || b == "train/"+a || b == "test/"+a
}

// properties says by which properties a pass pairs images. The bounding box always counts.
type properties struct{ path, label, contents bool }

// key returns an image with only the selected properties. usable is false if the pass needs a content hash that is unknown.
func (p properties) key(im item) (key item, usable bool) {
	key.Box = im.Box
	if p.path {
		key.Path = im.Path
	}
	if p.label {
		key.Label = im.Label
	}
	if p.contents {
		key.sum = im.sum
	}
	return key, !p.contents || im.sum != 0
}

// pair calls found for each earlier and later image that have the same key, using each image once. It returns the unpaired images.
func pair(earlier, later []item, by properties, found func(was, now item)) (earlierLeft, laterLeft []item) {
	waiting := map[item][]int{} // the indices of the unpaired earlier images, by their key
	for i, im := range earlier {
		if key, usable := by.key(im); usable {
			waiting[key] = append(waiting[key], i)
		}
	}
	paired := make([]bool, len(earlier))
	for _, im := range later {
		key, _ := by.key(im) // no image waits under an unusable key
		candidates := waiting[key]
		if len(candidates) == 0 {
			laterLeft = append(laterLeft, im)
			continue
		}
		waiting[key] = candidates[1:]
		paired[candidates[0]] = true
		found(earlier[candidates[0]], im)
	}
	for i, im := range earlier {
		if !paired[i] {
			earlierLeft = append(earlierLeft, im)
		}
	}
	return earlierLeft, laterLeft
}
