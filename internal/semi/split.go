package semi

import (
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Split says which images keep their label.
type Split struct {
	Classes    [][]int // labelled images of each class, ascending; a class may have none
	Unlabelled []int   // images without a label, ascending
}

// SplitLabels keeps labels for round(fraction N) of the N images, halves rounded up; classes[c] lists
// the images of class c. They are spread over the classes as evenly as pairs allow:
//
//  1. The classes are shuffled. Each in turn gets max(floor(fraction n), least) labels for its n
//     images, or n if that is fewer, provided that enough labels are left.
//  2. The remaining labels go round-robin to the classes that have got labels, in the same order, while
//     these classes have unlabelled images.
//
// Where classes are large, each gets its fraction, to within one label. Where they are small, a class with
// fewer than least labels would have no pairs, so some classes get least and the others none: of 200
// classes of 6 images, 10 % are 2 labels for each of 60 classes. Which images of a class are labelled
// is drawn from (seed, c): the split does not depend on the order in which images are listed.
//
// The fraction is in (0, 1] and least >= 1; losses of pairs need 2. It is an error if no class gets
// any label.
func SplitLabels(seed uint64, fraction float64, least int, classes [][]int) (Split, error) {
	images := 0
	for _, list := range classes {
		images += len(list)
	}
	labelsLeft := int(math.Floor(fraction*float64(images) + 0.5))
	labelCounts := make([]int, len(classes))
	order := random.Of(seed, random.LabelSplit).Perm(len(classes))
	for _, c := range order {
		n := len(classes[c])
		share := min(n, max(int(fraction*float64(n)), least))
		if share <= labelsLeft {
			labelCounts[c] = share
			labelsLeft -= share
		}
	}
	for labelsLeft > 0 {
		before := labelsLeft
		for _, c := range order {
			if labelsLeft > 0 && labelCounts[c] > 0 && labelCounts[c] < len(classes[c]) {
				labelCounts[c]++
				labelsLeft--
			}
		}
		if labelsLeft == before { // no class can take another label
			break
		}
	}
	s := drawLabelled(seed, labelCounts, classes)
	if len(s.Unlabelled) == images {
		return Split{}, fmt.Errorf("semi: %v of %d images is too few for a class with %d labels; label a greater fraction", fraction, images, least)
	}
	return s, nil
}

// drawLabelled draws the labelCounts[c] images of each class c that keep their label.
func drawLabelled(seed uint64, labelCounts []int, classes [][]int) Split {
	s := Split{Classes: make([][]int, len(classes))}
	for c, images := range classes {
		sorted := slices.Sorted(slices.Values(images))
		for i, at := range random.Of(seed, random.LabelSplit, uint64(c)).Perm(len(sorted)) {
			if i < labelCounts[c] {
				s.Classes[c] = append(s.Classes[c], sorted[at])
			} else {
				s.Unlabelled = append(s.Unlabelled, sorted[at])
			}
		}
		slices.Sort(s.Classes[c])
	}
	slices.Sort(s.Unlabelled)
	return s
}
