package vectors

import (
	"fmt"
	"path/filepath"
)

// Changes counts what an update does to the images of a file.
type Changes struct {
	Added, Changed, Moved, Removed int
	// Relabelled counts the images that stay or move, and get another label.
	Relabelled int
}

func (c Changes) String() string {
	text := fmt.Sprintf("%d added, %d changed, %d moved, %d removed", c.Added, c.Changed, c.Moved, c.Removed)
	if c.Relabelled > 0 {
		text += fmt.Sprintf(", %d relabelled", c.Relabelled)
	}
	return text
}

// Place is the absolute path of image i as text, which stays the same when the root of a table moves up or down.
func (t *Table) Place(i int) string { return filepath.Join(t.Root, filepath.FromSlash(t.Paths[i])) }

// Compare counts the changes from old to now. An image of now without a key cannot be read and counts as absent.
func Compare(old, now *Table) (c Changes) {
	if len(old.Contents) == 0 && old.Root != now.Root && old.Len() > 0 { // without keys, only names tell that a folder has moved
		moved := *old
		moved.Root = now.Root
		if c = Compare(&moved, now); c.Removed < old.Len() {
			return c
		}
		c = Changes{}
	}
	before, after := map[string]bool{}, map[string]int{}
	arrived, left := newTally(), newTally()
	for i := range old.Paths {
		before[old.Place(i)] = true
	}
	for i, key := range now.Contents {
		if key == (Key{}) {
			continue
		}
		place := now.Place(i)
		after[place] = i
		if !before[place] {
			arrived.add(key, now.Labels[i])
			c.Added++
		}
	}
	hasKeys := len(old.Contents) > 0
	for i := range old.Paths {
		row, stays := after[old.Place(i)]
		if !stays {
			c.Removed++
			if hasKeys {
				left.add(old.Contents[i], old.Labels[i])
			}
			continue
		}
		if hasKeys && now.Contents[row] != old.Contents[i] {
			c.Changed++
		}
		if now.Labels[row] != old.Labels[i] {
			c.Relabelled++
		}
	}
	c.Moved = common(left.contents, arrived.contents)
	c.Added -= c.Moved
	c.Removed -= c.Moved
	c.Relabelled += c.Moved - common(left.labelled, arrived.labelled)
	return c
}

// tally counts images by their contents, and by their contents and label.
type tally struct {
	contents map[Key]int
	labelled map[labelledKey]int
}

type labelledKey struct {
	Key
	label string
}

func newTally() tally { return tally{map[Key]int{}, map[labelledKey]int{}} }

func (t tally) add(key Key, label string) {
	t.contents[key]++
	t.labelled[labelledKey{key, label}]++
}

// common is the size of the intersection of two multisets.
func common[K comparable](a, b map[K]int) (n int) {
	for key, count := range a {
		n += min(count, b[key])
	}
	return n
}

// CheckRemoval refuses an update from old to now that looks like an accident: images leave because the folder is another one, or
// so many leave that a disk or a network share may not be mounted.
func CheckRemoval(file string, old, now *Table) error {
	const many = 100 // from here on, a tenth of the images is too much
	switch removed := Compare(old, now).Removed; {
	case removed > 0 && old.Root != now.Root && old.Data != now.Data:
		return fmt.Errorf("%s has the embeddings of %s, and %d of its %d images would be removed because they are not in %s; give a folder "+
			"that contains both, choose another file with --out, or add --force to remove them", file, old.Data, removed, old.Len(), now.Data)
	case 2*removed > old.Len(), removed >= many && 10*removed > old.Len():
		return fmt.Errorf("%d of the %d images of %s would be removed because they are missing or broken; check that all disks and "+
			"shares below %s are mounted, or add --force to remove them", removed, old.Len(), file, old.Root)
	}
	return nil
}
