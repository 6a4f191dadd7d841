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
	Fitted                  int // number of its other queries that are not in Queries, since the model was fitted on them

	isGiven      bool // the set has this split, so only the groups that it declares change the scores
	limited      bool // eval.held_out has lowered the number of queries
	wholeGallery int  // number of images from which Gallery was sampled; 0 if it is no sample
}

// Protocol says whether the queries are of known classes, of new ones, or of both.
func (f Fold) Protocol() string {
	switch f.Known {
	case len(f.Queries):
		return recipe.ProtocolKnown
	case 0:
		return recipe.ProtocolNew
	}
	return recipe.ProtocolBoth
}

// Scored returns the queries followed by the gallery, and the number of queries. If the queries are their own gallery, they are listed
// once and that number is 0, as dataset.Split.QueryImages expects.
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
	// An image with a camera is hidden from a query only by that camera, unless the dataset itself declares groups too.
	s.CamerasAlone = !p.groupsBesideCameras
	if !f.isGiven {
		p.markGroups(s, images)
	}
	// imageSums has the content hashes of the pool. If it is set, identical files do not count as matches of each other.
	if f.isGiven && p.imageSums != nil {
		s.Identical = Identical(s.Images, pick(p.imageSums, images))
	}
	return s
}

// markGroups gives the plan's groups to s, a selection of the given images, so that related images do not find each other.
// p.Groups has the ID of each image's group, which is the index of the group's first image.
func (p *Plan) markGroups(s *dataset.Split, images []int) {
	if len(p.Grouped) == 0 { // Grouped describes what was grouped, so no images are related.
		return
	}
	for k, image := range images {
		s.Images[k].Group = 1 + int(p.Groups[image]) // The group 0 would mean none.
	}
}

// fold returns the fold that trains on train and has the held-out images as queries, those of known classes first. The gallery
// has the queries of new classes, and before them the training images if there are queries of known classes.
func (p *Plan) fold(train, held []int) Fold {
	trained := make([]bool, len(p.Pool.Classes))
	for _, i := range train {
		trained[p.Pool.Images[i].Class] = true
	}
	var known, novel []int
	for _, i := range held {
		if trained[p.Pool.Images[i].Class] {
			known = append(known, i)
		} else {
			novel = append(novel, i)
		}
	}
	f := Fold{Train: train, Queries: slices.Concat(known, novel), Gallery: novel, Known: len(known)}
	if len(known) > 0 {
		f.Gallery = slices.Concat(p.trainingGallery(known, train), novel)
	}
	return f
}

// trainingGallery returns the training images in which queries of known classes are searched. In a pack of several datasets, a
// dataset whose queries are all of new classes keeps its own gallery, which has no training images.
func (p *Plan) trainingGallery(known, train []int) []int {
	if p.Pool.Dataset(known[0]) == "" { // The set is a single dataset.
		return train
	}
	datasets := map[string]bool{}
	for _, i := range known {
		datasets[p.Pool.Dataset(i)] = true
	}
	return slices.DeleteFunc(slices.Clone(train), func(i int) bool { return !datasets[p.Pool.Dataset(i)] })
}

// fraction is the share held/of that a fold holds out. If both classes and images are held out, each of them gets this share. With
// isOfBothTogether, it is their total instead, from which fitToClasses derives the share of each.
type fraction struct {
	held, of         int
	isOfBothTogether bool
}

// oneOf returns the fraction 1/parts.
func oneOf(parts int) fraction { return fraction{held: 1, of: parts} }

// inTotal returns the fraction that is closest to a share, for classes and images together.
func inTotal(share float64) fraction {
	const of = 720720 // This is divisible by 2 to 16, so the shares 1/2 to 1/16 are exact.
	return fraction{max(1, int(math.Round(share*of))), of, true}
}

// folds is the number of disjoint folds.
func (f fraction) folds() int {
	if f.isOfBothTogether {
		return min(f.of/f.held, 20) // Each fold takes memory for all images.
	}
	return f.of
}

// holds reports whether a fold holds out the class or group that is dealt in the given turn.
// Of every f.of consecutive turns, f.held are held out, evenly spaced. Each fold shifts that pattern by one turn.
// With 1/4, fold 0 holds out the turns 0, 4, 8 and so on, and fold 1 the turns 1, 5, 9.
func (f fraction) holds(turn, fold int) bool { return (turn+f.of-fold)*f.held%f.of < f.held }

// The test and validation are dealt with separate streams of random numbers.
const (
	testStream       = 0
	validationStream = 1
)

// classGroups lists the groups of one class. Each group is a list of images.
type classGroups = [][]int

// deal returns the images that each fold of a cross-validation holds out. Classes, and the groups of each class, are shuffled and
// dealt to the folds in turn, like playing cards. A group that spans several classes goes where it was dealt first, but a class that
// is trained on always keeps a group. Classes with a single group are never held out. stream is testStream or validationStream.
func (p *Plan) deal(images []int, protocol string, share fraction, stream uint64) [][]int {
	classes := p.shuffledClasses(images, stream)
	protocol, share = fitToClasses(protocol, share, len(classes))
	// Classes are connected if a group has images of both. They are dealt in one turn, unless they are more than a fold's share of the
	// classes, or more than a quarter.
	mostConnected := min(len(classes)*share.held/share.of, len(classes)/4)
	classTurns := p.classTurns(classes, mostConnected)
	groupTurns := p.groupTurns(classes)

	folds := make([][]int, share.folds())
	for fold := range folds {
		var held []int
		isTrainedOn := func(group []int) bool { return !share.holds(groupTurns[p.Groups[group[0]]], fold) }
		for c, groups := range classes {
			// A class is held out whole, as a new class, or else gives some of its groups as queries of a known class.
			holdsClass := protocol != recipe.ProtocolKnown && share.holds(classTurns[c], fold)
			holdsGroups := protocol != recipe.ProtocolNew
			// If all groups of a known class were dealt to the fold, the first stays for training. The others are then held out only if
			// the fold's share is above a half.
			if !holdsClass && !slices.ContainsFunc(groups, isTrainedOn) {
				groups = groups[1:]
				holdsGroups = holdsGroups && 2*share.held > share.of
			}
			for _, group := range groups {
				if holdsClass || holdsGroups && !isTrainedOn(group) {
					held = append(held, group...)
				}
			}
		}
		slices.Sort(held)
		folds[fold] = held
	}
	return folds
}

// shuffledClasses returns the classes that have two groups or more among the images. The classes and their groups are in a seeded order.
func (p *Plan) shuffledClasses(images []int, stream uint64) (classes []classGroups) {
	byClass, seed := p.groupsByClass(p.Groups, images), p.recipe.Seed
	for _, c := range random.Of(seed, random.HoldOut, stream).Perm(len(byClass)) {
		groups := byClass[c]
		if len(groups) < 2 {
			continue
		}
		shuffled := make(classGroups, len(groups))
		for to, from := range random.Of(seed, random.HoldOut, stream, uint64(c)).Perm(len(groups)) {
			shuffled[to] = groups[from]
		}
		classes = append(classes, shuffled)
	}
	return classes
}

// fitToClasses returns the protocol and the fraction with which a number of classes can be dealt.
func fitToClasses(protocol string, share fraction, classes int) (string, fraction) {
	// Two classes must be left for training. A fold of only new classes needs two more, since a single class would always find itself.
	switch {
	case classes < 3:
		protocol = recipe.ProtocolKnown
	case protocol == recipe.ProtocolNew && classes < 4:
		protocol = recipe.ProtocolBoth
	}
	switch {
	// The share grows until a fold has two classes.
	case protocol == recipe.ProtocolNew && share.held*(classes/2) < share.of:
		share = oneOf(classes / 2)
	// Classes and images are both held out, so each gets the share s for which 1 - (1-s)^2 is the total.
	case protocol == recipe.ProtocolBoth && share.isOfBothTogether:
		share = inTotal(1 - math.Sqrt(1-float64(share.held)/float64(share.of)))
	}
	return protocol, share
}

// groupTurns returns the turn in which each group of the classes is first dealt, by the group's ID.
func (p *Plan) groupTurns(classes []classGroups) []int {
	const notDealt = -1
	turns := slices.Repeat([]int{notDealt}, len(p.Groups))
	nextTurn := 0
	for _, groups := range classes {
		for _, group := range groups {
			if id := p.Groups[group[0]]; turns[id] == notDealt {
				turns[id] = nextTurn
				nextTurn++
			}
		}
	}
	return turns
}

// classTurns returns the turn in which each class is dealt. Classes that groups connect share a turn, unless there are more than
// mostConnected of them.
func (p *Plan) classTurns(classes []classGroups, mostConnected int) []int {
	connected := unionfind.New(len(classes))
	firstClassOfGroup := map[int32]int{}
	for c, groups := range classes {
		for _, group := range groups {
			id := p.Groups[group[0]]
			if other, exists := firstClassOfGroup[id]; exists {
				connected.Join(c, other)
			} else {
				firstClassOfGroup[id] = c
			}
		}
	}
	sizes := make([]int, len(classes)) // number of classes in each connected set, by its root
	for c := range classes {
		sizes[connected.Root(c)]++
	}
	turns := make([]int, len(classes))
	nextTurn := 0
	for c := range classes {
		// The root of a set is its first class, so its turn is known by now.
		if root := connected.Root(c); int(root) < c && sizes[root] <= mostConnected {
			turns[c] = turns[root]
		} else {
			turns[c] = nextTurn
			nextTurn++
		}
	}
	return turns
}

// groupsByClass partitions the images by class and then by group, and keeps their order. groups has the group of each image of the
// pool. The result has a classGroups for each class of the pool, which may be empty.
func (p *Plan) groupsByClass(groups []int32, images []int) [][][]int {
	members := make([][]int, len(p.Pool.Classes))
	for _, i := range images {
		members[p.Pool.Images[i].Class] = append(members[p.Pool.Images[i].Class], i)
	}
	// position has each group's position in the current class, counted from 1. It is 0 for a group that the class has not had yet.
	byClass, position := make([][][]int, len(members)), make([]int32, len(groups))
	for c, classImages := range members {
		for k, i := range classImages {
			if at := position[groups[i]]; at > 0 {
				byClass[c][at-1] = append(byClass[c][at-1], i)
			} else {
				// A new group is a view of its first image. It has no spare capacity, so that a second image makes a copy.
				byClass[c] = append(byClass[c], classImages[k:k+1:k+1])
				position[groups[i]] = int32(len(byClass[c]))
			}
		}
		for _, i := range classImages {
			position[groups[i]] = 0
		}
	}
	return byClass
}
