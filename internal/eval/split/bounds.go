package split

import (
	"cmp"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/numeric/unionfind"
	"github.com/metrixml/metrix/recipe"
)

// The cost of evaluation does not grow with the dataset: eval.held_out bounds what a drawn fold holds out, and eval.gallery the images
// among which its queries are searched. A fold within both bounds, and a split that the dataset gives, stay as they are.
//
// Lists of images hold positions in the pool. Plan.fold(train, held) makes a fold without bounds. Its queries are the held images: first
// those of classes that train has (Fold.Known of them), and then those of new classes, which the code calls novel. Its gallery has
// training images, if any query is known, and then the queries of new classes.

// classDepth is how many images a sample takes of a class before it goes on to the next.
const classDepth = 32

// exceeds reports whether a number of images is above a bound. A bound of 0 means no limit.
func exceeds(images, bound int) bool { return bound > 0 && images > bound }

// holdOut divides images into a fold. It holds out those in held, or as many of them as eval.held_out allows, and trains on the others.
// Known and new classes keep their shares. held must be in ascending order.
func (p *Plan) holdOut(images, held []int) Fold {
	bound := p.recipe.Eval.HeldOut
	if !exceeds(len(held), bound) {
		return p.drawnFold(images, held)
	}
	// The bound is shared between known and new classes in the proportion that they have without it. What the new classes leave
	// unused goes to the known ones. Images are held out in whole units; see Plan.units.
	// If no two units fit, the two smallest are held out, although they exceed the bound.
	unbounded := p.fold(without(images, held), held)
	knownUnits, novelUnits := p.units(unbounded)
	budgetOfKnown := bound * unbounded.Known / len(held)
	heldNovel := imagesWithinBudget(novelUnits, bound-budgetOfKnown)
	heldKnown := imagesWithinBudget(knownUnits, bound-len(heldNovel))
	heldWithinBound := slices.Concat(heldKnown, heldNovel)
	if len(heldWithinBound) == 0 {
		heldWithinBound = twoSmallest(slices.Concat(knownUnits, novelUnits))
	}
	slices.Sort(heldWithinBound)
	f := p.drawnFold(images, heldWithinBound)
	f.limited = true // This records that eval.held_out has lowered the number of queries.
	return f
}

// units divides the queries of a fold into the smallest sets that can be held out independently, in a seeded order. A unit of known
// classes is a group of related images (Plan.Groups), which must not be divided. A unit of new classes is a whole class, with every
// query that shares a group with it, and so on for the new classes of those queries.
func (p *Plan) units(f Fold) (known, novel [][]int) {
	n := len(f.Queries)
	// Equal returns pairs that connect the queries with equal keys. It skips a query for which the second result is false.
	sameGroup := Equal(n, func(q int) (int32, bool) { return p.Groups[f.Queries[q]], true })
	sameNewClass := Equal(n, func(q int) (int, bool) { return p.Pool.Images[f.Queries[q]].Class, q >= f.Known })
	connected := unionfind.New(n)
	for _, pair := range slices.Concat(sameGroup, sameNewClass) {
		connected.Join(pair[0], pair[1])
	}
	// A unit is stored at the index of its root. The other entries of members stay nil.
	members := make([][]int, n)
	isNew := make([]bool, n)
	for q, image := range f.Queries {
		root := connected.Root(q)
		members[root] = append(members[root], image)
		isNew[root] = q >= f.Known // Queries of new classes come last, so any one of them leaves its unit marked as new.
	}
	for _, root := range random.Of(p.recipe.Seed, random.HeldOutSample).Perm(n) {
		if isNew[root] {
			novel = append(novel, members[root])
		} else if members[root] != nil {
			known = append(known, members[root])
		}
	}
	return known, novel
}

// imagesWithinBudget takes units in their order, skips those that do not fit into a budget of images, and returns the images of the
// others. No unit may take more than half of the budget. The result is nil if fewer than two units fit, since one gives no score.
func imagesWithinBudget(units [][]int, budget int) (images []int) {
	unitCount := 0
	for _, unit := range units {
		if 2*len(unit) <= budget && len(images)+len(unit) <= budget {
			images = append(images, unit...)
			unitCount++
		}
	}
	if unitCount < 2 {
		return nil
	}
	return images
}

// twoSmallest returns the images of the two smallest units. It sorts units.
func twoSmallest(units [][]int) []int {
	slices.SortStableFunc(units, func(a, b []int) int { return cmp.Compare(len(a), len(b)) })
	return slices.Concat(units[:min(2, len(units))]...)
}

// drawnFold divides images into a fold that trains on none of held. If the bounds are exceeded, its queries and its gallery are samples.
func (p *Plan) drawnFold(images, held []int) Fold {
	bounds := p.recipe.Eval
	train := without(images, held)
	// Held images that the sample leaves out are neither queries nor trained on. Without a bound, the sample takes all.
	f := p.fold(train, p.sample(held, cmp.Or(bounds.HeldOut, len(held)), classDepth))
	f.limited = len(f.Queries) < len(held)
	if f.Known == 0 || !exceeds(len(f.Gallery), bounds.Gallery) { // Without known queries, the gallery is just the queries.
		return f
	}
	// The gallery is too large. It ends with the queries of new classes, which all stay. Of its training images, those of the queries'
	// classes are sampled first, evenly over the classes, and images of other classes fill the remaining room.
	known, novel := f.Queries[:f.Known], f.Queries[f.Known:]
	trainingImages := f.Gallery[:len(f.Gallery)-len(novel)]
	matches, distractors := p.ofClasses(trainingImages, known)
	room := max(bounds.Gallery-len(novel), f.Known) // every query keeps a match
	matches = p.sample(matches, room, 1)            // The depth 1 takes one image of each class in turn.
	searched := union(matches, p.sample(distractors, room-len(matches), classDepth))
	f.wholeGallery = len(f.Gallery)
	f.Gallery = append(searched, novel...)
	return f
}

// ofClasses divides images into those that have the class of a query, and the others.
func (p *Plan) ofClasses(images, queries []int) (matching, others []int) {
	isQueryClass := make([]bool, len(p.Pool.Classes))
	for _, q := range queries {
		isQueryClass[p.Pool.Images[q].Class] = true
	}
	for _, i := range images {
		if isQueryClass[p.Pool.Images[i].Class] {
			matching = append(matching, i)
		} else {
			others = append(others, i)
		}
	}
	return matching, others
}

// sample returns up to limit of the images. If all fit, it returns images itself, and otherwise a sample in ascending order.
// In each round, it takes depth random images from each class in turn.
// It does not depend on the seed, so a run that inherits a split has the same gallery.
func (p *Plan) sample(images []int, limit, depth int) []int {
	if len(images) <= limit {
		return images
	}
	byClass := make([][]int, len(p.Pool.Classes))
	for _, i := range images {
		byClass[p.Pool.Images[i].Class] = append(byClass[p.Pool.Images[i].Class], i)
	}
	draw := random.Of(0, random.GallerySample) // The 0 takes the place of the run's seed.
	classes := draw.Perm(len(byClass))
	chosen := make([]int, 0, limit)
	for len(chosen) < limit {
		classes = slices.DeleteFunc(classes, func(c int) bool { return len(byClass[c]) == 0 })
		for _, c := range classes {
			for range min(depth, len(byClass[c]), limit-len(chosen)) {
				remaining := byClass[c]
				at := draw.IntN(len(remaining))
				chosen = append(chosen, remaining[at])
				// The first image takes the place of the chosen one, and the list loses its first entry.
				remaining[at] = remaining[0]
				byClass[c] = remaining[1:]
			}
		}
	}
	slices.Sort(chosen)
	return chosen
}

// union returns the images of several lists in ascending order, each once.
func union(lists ...[]int) []int {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// skipsRefit reports whether data.refit auto leaves the refit out: the dataset is large, and at most an eighth of it was held out.
func (p *Plan) skipsRefit(r *recipe.Recipe) bool {
	const parts = 8
	// trained has the images that the model has been trained on before a refit. A head search has been fitted on all validation folds.
	trained := p.Test.Train
	if !r.Searches() && len(p.Validation) > 0 {
		trained = p.Validation[0].Train
	}
	// p.Final has the images that a refit would train on.
	heldOutLittle := parts*(len(p.Final)-len(trained)) <= len(p.Final)
	trainsOnAll := r.Data.Protocol == recipe.ProtocolAll || r.Data.Protocol == recipe.ProtocolTrain
	isLarge := exceeds(len(p.Final), parts*r.Eval.HeldOut) // An eighth of the images would exceed eval.held_out.
	return r.Data.Refit == "auto" && !trainsOnAll && heldOutLittle && isLarge
}
