package split

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/numeric/unionfind"
	"github.com/metrixml/metrix/recipe"
)

// Fold is the images that a model is trained on and then scored with, as indices in Plan.Pool. A query that is in the gallery does not
// find itself.
type Fold struct {
	Train, Queries, Gallery []int
	Known                   int // number of queries, at the start, whose classes Train has
	Copied                  int // number of a given split's queries that are not in Queries, since they have an identical training file

	given        bool // the set has this split, so only the groups that it declares change the scores
	limited      bool // eval.held_out has lowered the number of queries
	wholeGallery int  // number of images from which Gallery was sampled; 0 if it is no sample
}

// Protocol says which classes the queries have.
func (f Fold) Protocol() string {
	switch f.Known {
	case len(f.Queries):
		return recipe.ProtocolKnown
	case 0:
		return recipe.ProtocolNew
	}
	return recipe.ProtocolBoth
}

// Scored returns the queries followed by the gallery, and the value of dataset.Split.QueryImages for them. If the queries are their
// own gallery, they are listed once and that value is 0.
func (f Fold) Scored() (images []int, queries int) {
	if slices.Equal(f.Queries, f.Gallery) {
		return f.Queries, 0
	}
	return slices.Concat(f.Queries, f.Gallery), len(f.Queries)
}

// Split returns queries and gallery of a fold as a test split.
func (p *Plan) Split(f Fold) *dataset.Split {
	images, queries := f.Scored()
	s := p.Pool.Select(images)
	s.QueryImages = queries
	s.CamerasAlone = !p.groupsBesideCameras
	if !f.given {
		p.markGroups(s, images)
	}
	if f.given && p.imageSums != nil {
		s.Identical = Identical(s.Images, pick(p.imageSums, images))
	}
	return s
}

// markGroups gives the plan's groups to s, a selection of the given images, so that related images do not find each other.
func (p *Plan) markGroups(s *dataset.Split, images []int) {
	for k := 0; k < len(images) && len(p.Grouped) > 0; k++ {
		s.Images[k].Group = 1 + int(p.Groups[images[k]])
	}
}

// fold returns the fold that trains on train and has the held-out images as queries, those of known classes first.
func (p *Plan) fold(train, held []int) Fold {
	trained := make([]bool, len(p.Pool.Classes))
	for _, i := range train {
		trained[p.Pool.Images[i].Class] = true
	}
	var known, fresh []int
	for _, i := range held {
		if trained[p.Pool.Images[i].Class] {
			known = append(known, i)
		} else {
			fresh = append(fresh, i)
		}
	}
	f := Fold{Train: train, Queries: slices.Concat(known, fresh), Gallery: fresh, Known: len(known)}
	if len(known) > 0 {
		f.Gallery = slices.Concat(p.searchedBy(known, train), fresh)
	}
	return f
}

// searchedBy returns the training images in which queries of known classes are searched. In a pack of several datasets, a dataset
// whose queries are all of new classes keeps its own gallery, which has no training images.
func (p *Plan) searchedBy(known, train []int) []int {
	if p.Pool.Dataset(known[0]) == "" {
		return train
	}
	datasets := map[string]bool{}
	for _, i := range known {
		datasets[p.Pool.Dataset(i)] = true
	}
	return slices.DeleteFunc(slices.Clone(train), func(i int) bool { return !datasets[p.Pool.Dataset(i)] })
}

// fraction is the share held/of that a fold holds out. If both classes and images are held out, it applies to each of them, or with
// total to both together.
type fraction struct {
	held, of int
	total    bool
}

func oneOf(parts int) fraction { return fraction{held: 1, of: parts} }

func inTotal(share float64) fraction {
	const of = 720720 // 1/2 to 1/16 are exact
	return fraction{max(1, int(math.Round(share*of))), of, true}
}

// folds is the number of disjoint folds.
func (f fraction) folds() int {
	if f.total {
		return min(f.of/f.held, 20) // Each fold takes memory for all images.
	}
	return f.of
}

// holds reports whether a fold holds out the class or group that is dealt in the given turn.
// Of every f.of consecutive turns, f.held are held out, evenly spaced. Each fold shifts that pattern by one turn.
func (f fraction) holds(turn, fold int) bool { return (turn+f.of-fold)*f.held%f.of < f.held }

// deal returns the images that each fold of a cross-validation holds out. Classes, and the groups of each class, are shuffled and
// dealt to the folds in turn, like playing cards. A group that spans several classes goes where it was dealt first, but a class that
// is trained on always keeps a group. Classes with a single group are never held out. If there are too few classes to hold out new
// ones and train on two, the folds have known classes. level separates the random numbers of the test and of validation.
func (p *Plan) deal(images []int, protocol string, part fraction, level uint64) [][]int {
	byClass, seed := p.groupsByClass(p.Groups, images), p.recipe.Seed
	// classes has, for each class with two groups or more, its groups, each of which is a list of images.
	var classes [][][]int
	for _, c := range random.Of(seed, random.HoldOut, level).Perm(len(byClass)) {
		if own := byClass[c]; len(own) > 1 {
			shuffled := make([][]int, len(own))
			for k, at := range random.Of(seed, random.HoldOut, level, uint64(c)).Perm(len(own)) {
				shuffled[k] = own[at]
			}
			classes = append(classes, shuffled)
		}
	}
	switch {
	case len(classes) < 3:
		protocol = recipe.ProtocolKnown
	case protocol == recipe.ProtocolNew && len(classes) < 4:
		protocol = recipe.ProtocolBoth
	}
	switch {
	case protocol == recipe.ProtocolNew && part.held*(len(classes)/2) < part.of:
		part = oneOf(len(classes) / 2) // a single class would always find itself
	case protocol == recipe.ProtocolBoth && part.total:
		// Classes and images are both held out, so each gets the share s for which 1 - (1-s)^2 is the total.
		part = inTotal(1 - math.Sqrt(1-float64(part.held)/float64(part.of)))
	}
	// ranks has the turn of each class, which decides the fold that holds it out as a new class. Connected classes share a turn
	// unless they are more than a fold's share of the classes, or more than a quarter.
	ranks := p.ranks(classes, min(len(classes)*part.held/part.of, len(classes)/4))
	turn, dealt := make([]int, len(p.Groups)), 0 // turn in which each group is dealt, from 1
	for _, own := range classes {
		for _, group := range own {
			if first := p.Groups[group[0]]; turn[first] == 0 {
				dealt++
				turn[first] = dealt
			}
		}
	}
	folds := make([][]int, part.folds())
	for f := range folds {
		var held []int
		stays := func(group []int) bool { return !part.holds(turn[p.Groups[group[0]]]-1, f) }
		for c, own := range classes {
			// whole says that the fold holds out the entire class, and some that it holds out those of its groups that were dealt to the fold.
			whole, some := protocol != recipe.ProtocolKnown && part.holds(ranks[c], f), protocol != recipe.ProtocolNew
			// All groups of this class were dealt to the fold. The first stays for training, and the others are held out only if the fold's
			// share is above a half.
			if !whole && !slices.ContainsFunc(own, stays) {
				own, some = own[1:], some && 2*part.held > part.of
			}
			for _, group := range own {
				if whole || some && !stays(group) {
					held = append(held, group...)
				}
			}
		}
		slices.Sort(held)
		folds[f] = held
	}
	return folds
}

// ranks returns the turn in which each class is dealt. Classes that groups connect share a turn, unless their number exceeds most.
func (p *Plan) ranks(classes [][][]int, most int) []int {
	connected, first := unionfind.New(len(classes)), map[int32]int{} // the first class of a group
	for c, own := range classes {
		for _, group := range own {
			if other, ok := first[p.Groups[group[0]]]; !ok {
				first[p.Groups[group[0]]] = c
			} else {
				connected.Join(c, other)
			}
		}
	}
	sizes, ranks, next := make([]int, len(classes)), make([]int, len(classes)), 0
	for c := range classes {
		sizes[connected.Root(c)]++
	}
	for c := range classes {
		// The root of a set is its first class, so its turn is known by now.
		if root := connected.Root(c); int(root) < c && sizes[root] <= most {
			ranks[c] = ranks[root]
		} else {
			ranks[c], next = next, next+1
		}
	}
	return ranks
}

// groupsByClass partitions the images by class and then by group, and keeps their order.
func (p *Plan) groupsByClass(groups []int32, images []int) [][][]int {
	members := make([][]int, len(p.Pool.Classes))
	for _, i := range images {
		members[p.Pool.Images[i].Class] = append(members[p.Pool.Images[i].Class], i)
	}
	// place has each group's position in the current class, counted from 1.
	byClass, place := make([][][]int, len(members)), make([]int32, len(groups))
	for c, own := range members {
		for k, i := range own {
			if at := place[groups[i]]; at > 0 {
				byClass[c][at-1] = append(byClass[c][at-1], i)
			} else {
				byClass[c] = append(byClass[c], own[k:k+1:k+1])
				place[groups[i]] = int32(len(byClass[c]))
			}
		}
		for _, i := range own {
			place[groups[i]] = 0
		}
	}
	return byClass
}
