package thumbnail

import (
	"cmp"
	"context"
	"math/bits"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/numeric/unionfind"
)

// A large set of thumbnails is searched with a forest of random projection trees. A tree cuts the set into equal parts along the line
// through two of its thumbnails, does the same with each part, and compares all pairs within each leaf. Near-duplicates lie close
// together on every line, so some tree leaves them in one leaf.
//
// The work for an image does not grow with the set, however many images are alike: it is projected at most trees x levels times, and
// compared with fewer than trees x leafSize others. A larger set gets more parts at each level, and no more levels.
const (
	trees    = 8
	levels   = 7
	leafSize = 64
)

// Join returns pairs of indices into all that connect the near-duplicates. Each pair has the first image of a group, and another
// image of that group.
func Join(ctx context.Context, all []Thumbnail) (pairs [][2]int, err error) {
	images := make([]profile, len(all)) // A profile is a thumbnail with the statistics that comparisons need.
	for i := range all {
		images[i] = profileOf(&all[i])
	}
	forest, size := make([]tree, trees), leafSize
	// A small set gets one tree with a single leaf, which compares all pairs.
	if len(all) <= trees*leafSize {
		forest = forest[:1]
		size = len(all)
	}
	err = parallel.Each(ctx, processors.Cores(), len(forest), func(k int) error {
		forest[k] = tree{images: images, groups: unionfind.New(len(all)), draw: random.Of(0, random.ProjectionTree, uint64(k)), leafSize: size}
		members := make([]member, len(all))
		for position, image := range forest[k].draw.Perm(len(all)) {
			members[position].image = image
		}
		forest[k].search(ctx, members, levels)
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	// Merge the groups of all trees into those of the first.
	groups := forest[0].groups
	for _, t := range forest[1:] {
		for i := range all {
			groups.Join(i, int(t.groups.Root(i)))
		}
	}
	for i := range all {
		if first := int(groups.Root(i)); first != i {
			pairs = append(pairs, [2]int{first, i})
		}
	}
	return pairs, nil
}

// tree is one random projection tree. groups collects the near-duplicates that it has found.
type tree struct {
	images   []profile
	groups   unionfind.Sets
	draw     *random.Rand
	leafSize int
}

// member is an image of a node, with its projection on the node's line. Images with the same projection are ordered at random.
type member struct {
	image      int
	projection int64
	tieBreaker uint64
}

// search joins the near-duplicates that the leaves below a node have. The node may have levelsLeft levels of cuts.
func (t *tree) search(ctx context.Context, members []member, levelsLeft int) {
	if len(members) <= t.leafSize {
		t.compareAll(members)
		return
	}
	if ctx.Err() != nil {
		return
	}
	// The line goes through a random image of each half of the members, which are thus two different images.
	half := len(members) / 2
	ofFirstHalf := members[t.draw.IntN(half)].image
	ofSecondHalf := members[half+t.draw.IntN(half)].image
	l := lineThrough(&t.images[ofFirstHalf], &t.images[ofSecondHalf])
	for k := range members {
		members[k].projection = l.project(&t.images[members[k].image])
		members[k].tieBreaker = t.draw.Uint64()
	}
	slices.SortFunc(members, func(a, b member) int {
		return cmp.Or(cmp.Compare(a.projection, b.projection), cmp.Compare(a.tieBreaker, b.tieBreaker), a.image-b.image)
	})
	n := len(members)
	parts := fanOut(n, levelsLeft)
	for k := range parts {
		t.search(ctx, members[k*n/parts:(k+1)*n/parts], levelsLeft-1)
	}
}

// fanOut returns the number of parts into which a node of more than leafSize images is cut, so that levelsLeft levels reach the leaves.
// It is a power of two, and no larger than needed, since each cut may separate near-duplicates.
func fanOut(images, levelsLeft int) int {
	halvings := bits.Len(uint((images - 1) / leafSize)) // So many halvings would reach the leaves.
	halvingsPerLevel := (halvings + levelsLeft - 1) / levelsLeft
	return 1 << halvingsPerLevel
}

// compareAll compares all pairs of a leaf that are not in one group yet, and joins the groups of near-duplicates.
func (t *tree) compareAll(members []member) {
	for k, a := range members {
		for _, b := range members[:k] {
			if t.groups.Root(a.image) != t.groups.Root(b.image) && alike(&t.images[a.image], &t.images[b.image]) {
				t.groups.Join(a.image, b.image)
			}
		}
	}
}

// line is a direction among the patterns and chromas of thumbnails.
type line struct {
	pattern [cells]int64
	chroma  [2 * colourCells]int64
	sum     int64 // sum is the sum of pattern.
}

// lineThrough returns the direction from b to a. The pattern of an image is the brightness of its cells less their mean.
func lineThrough(a, b *profile) (l line) {
	for cell := range l.pattern {
		l.pattern[cell] = a.pattern(cell) - b.pattern(cell)
		l.sum += l.pattern[cell]
	}
	for cell := range l.chroma {
		l.chroma[cell] = (int64(a.chroma()[cell]) - int64(b.chroma()[cell])) * unitsPerGreyLevel
	}
	return l
}

// project returns the dot product of the line with the pattern and the chroma of m, both in fine units (unitsPerGreyLevel).
func (l *line) project(m *profile) int64 {
	var luma, chroma int64
	for cell, value := range m.luma() {
		luma += l.pattern[cell] * int64(value)
	}
	for cell, value := range m.chroma() {
		chroma += l.chroma[cell] * int64(value)
	}
	// A cell's pattern is its stored value times the step, less the mean. The mean is taken out of the sum over the cells.
	return luma*m.step() - l.sum*m.mean + chroma*unitsPerGreyLevel
}
