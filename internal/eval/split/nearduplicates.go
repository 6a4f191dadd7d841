package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// A run first draws its split without regard to near-duplicates, and then compares the thumbnails within each class that has a held-out
// image. If it finds no near-duplicates, the split stays. Otherwise it is drawn again, which needs the thumbnails of all classes. Where
// that would more than double the cost, the split stays too, and only the near-duplicates change sides.
//
// A head search finds near-duplicates by its features instead, unless it computes features only for a sample, Plan.Featured.
//
// The side of an image is its Role: Trains, Validates or Tests. Two kinds of group occur: Image.Group is the one that the dataset
// declares, or 0, and Plan.Groups has all related images, each group named by its first image.
//
// An image is an index into Plan.Pool.Images, and a class is here often a list of such images. Plan.Final lists the images that the run
// divides. A held-out image is one that validates or tests. Given and OwnValidation say that the test and the validation split are the
// dataset's own, so that the run does not draw them. chooseDivision decides on what a new run validates, and records that in
// Plan.division. join adds pairs to the groups and leaves the sides as they are, whereas WithRelated also draws the split again.

const (
	byThumbnails   = "near-duplicates" // the name of these groups in Plan.Grouped
	thumbnailPhase = "images checked for near-duplicates"
)

// thumbnailsAtOnce limits the thumbnails in memory. The thumbnails of one class are always loaded together, even beyond the limit.
const thumbnailsAtOnce = 1 << 19

// finder returns the near-duplicate pairs that thumbnail.Join finds within each of the given lists of images. The first
// image of a pair is the first of its set of near-duplicates.
type finder func(classes [][]int) ([][2]int, error)

// keepTogether returns the plan of a new run, in which near-duplicates are on one side. drawn is the split without
// regard to them. parent is the record of the run from which this one starts, or nil unless that run's split may be inherited.
func (o *Opener) keepTogether(ctx context.Context, drawn *Plan, parent *Record, from Source) (*Plan, error) {
	r, plan := drawn.recipe, drawn
	var err error
	if parent != nil {
		plan, err = parent.Apply(drawn, r) // The result has the parent's split, and is Inherited, if that split fits.
	}
	if err == nil {
		err = plan.chooseDivision()
	}
	if err != nil || !plan.usesThumbnails() {
		return plan, err
	}
	// A plan that is only estimated decodes no image, and says that near-duplicates may still change it.
	find := finder(findNothing)
	foundPairs := answers{} // the pairs that each search has found
	if !from.Estimated {
		set, err := o.Whole(ctx, from.Data, r) // the open dataset, which the opener closes
		if err != nil {
			return nil, err
		}
		// A search is answered from the opener's earlier results if possible. Otherwise it decodes images, up to a limit.
		decode := plan.bounded(ctx, o.finder(ctx, set, plan.Pool), from.MostDecoded)
		find = o.answering(foundPairs, plan, decode)
	}
	// measuring records the largest search, which says how many images the draw needs to decode.
	var largest workload
	plan, err = plan.groupedBy(measuring(&largest, find), drawn, parent)
	if err != nil {
		return nil, err
	}
	plan.answers, plan.drawWorkload, plan.BeforeGrouping = foundPairs, largest, from.Estimated
	return plan, nil
}

// groupedBy returns the plan with the near-duplicates that a finder shows. drawn is the plan before it has inherited from the parent.
func (p *Plan) groupedBy(find finder, drawn *Plan, parent *Record) (*Plan, error) {
	if !p.Inherited {
		return p.withThumbnails(find)
	}
	pairs, err := p.duplicatesOfAdded(find, parent)
	if err != nil || len(pairs) == 0 {
		return p, err
	}
	// The split is inherited once more, now with the new groups, so that an added image goes to the side of its near-duplicate.
	return parent.Apply(drawn.WithRelated(byThumbnails, pairs), drawn.recipe)
}

// usesThumbnails reports whether the plan needs thumbnails to find near-duplicates. It does if it scores images whose side has just been
// drawn, unless a head search will find their near-duplicates by its features.
func (p *Plan) usesThumbnails() bool {
	r := p.recipe
	switch {
	case !r.GroupsNearDuplicates():
		return false
	// An inherited split is already grouped, except for added images.
	case p.Inherited:
		return !p.OwnValidation && p.SinceParent.Added.Images > 0
	// A head search without a sample computes the features of all images.
	case r.Searches() && p.Featured == nil:
		return false
	}
	return p.drawsValidation() || p.scoresDrawnTest()
}

// duplicatesOfAdded returns the near-duplicate pairs that added images may have brought into an inherited plan. It searches the classes
// that have both a held-out image and an image that the parent lacks.
func (p *Plan) duplicatesOfAdded(find finder, parent *Record) ([][2]int, error) {
	roles, records := p.Roles(), parent.recordOfEachImage(p) // records has the parent's entry for each image, or nil.
	isAdded := func(i int) bool { return records[i] == nil }
	heldClasses, _ := p.comparableClasses(func(i int) bool { return roles[i] != Trains })
	classesWithAdded := slices.DeleteFunc(heldClasses, func(class []int) bool { return !slices.ContainsFunc(class, isAdded) })
	pairs, err := find(classesWithAdded)
	return p.newPairs(pairs), err
}

// newPairs filters the pairs of a finder, and keeps those that would change the groups. As in a head search, near-duplicates stay apart
// if the set declares the groups of them all.
func (p *Plan) newPairs(pairs [][2]int) [][2]int {
	// hasUndeclared says for each set of near-duplicates, by its first image, that one of its images has no declared group.
	hasUndeclared := map[int]bool{}
	for _, pair := range pairs {
		if p.Pool.Images[pair[0]].Group == 0 || p.Pool.Images[pair[1]].Group == 0 {
			hasUndeclared[pair[0]] = true
		}
	}
	return slices.DeleteFunc(pairs, func(pair [2]int) bool {
		areInOneGroup := p.Groups[pair[0]] == p.Groups[pair[1]]
		return areInOneGroup || !hasUndeclared[pair[0]]
	})
}

// drawsValidation reports whether the plan validates on images that the run has chosen.
func (p *Plan) drawsValidation() bool { return len(p.Validation) > 0 && !p.OwnValidation }

// withThumbnails returns a plan in which no held-out image has a near-duplicate on another side. chooseDivision must
// have been called on p. Two cheap repairs are tried first, and if neither applies or works, the split is drawn again.
func (p *Plan) withThumbnails(find finder) (*Plan, error) {
	roles := p.Roles()
	heldClasses, otherClasses := p.comparableClasses(func(i int) bool { return roles[i] != Trains })
	pairs, err := find(heldClasses)
	pairs = p.newPairs(pairs)
	if err != nil || len(pairs) == 0 {
		return p, err
	}
	switch {
	// Whole classes are held out. The groups do not decide which ones, unless they leave these classes no match.
	case p.division == byClasses:
		joined := *p
		hasChanged := joined.join(byThumbnails, pairs)
		if hasChanged && joined.givesScore(joined.Validation[0]) {
			return &joined, nil
		}
		p.indexGroups = true // With this, chooseDivision below lets the groups decide the validation classes.
	// Comparing the other classes would more than double the cost, so the near-duplicates are moved instead, if that works.
	case countAll(otherClasses) > countAll(heldClasses):
		if moved := p.withMoved(pairs, roles); moved != nil {
			return moved, nil
		}
	}
	// The split is drawn again with the near-duplicates of all classes.
	otherPairs, err := find(otherClasses)
	if err != nil {
		return nil, err
	}
	redrawn := p.WithRelated(byThumbnails, slices.Concat(pairs, p.newPairs(otherPairs)))
	if slices.Equal(redrawn.Groups, p.Groups) {
		return redrawn, nil
	}
	// The sample of a head search belongs to the old split. chooseDivision draws a new one.
	redrawn.Featured, redrawn.searchSample = nil, nil
	if err := redrawn.checkScorableWithGroups(); err != nil {
		return nil, err
	}
	return redrawn, redrawn.chooseDivision()
}

// comparableClasses lists, by class, the readable images that the run divides. classes has the classes with a wanted image, and others has the
// rest. Classes in which thumbnails could join nothing are left out.
func (p *Plan) comparableClasses(wanted func(image int) bool) (classes, others [][]int) {
	byClass := make([][]int, len(p.Pool.Classes))
	for _, i := range p.Final {
		if class := p.Pool.Images[i].Class; p.Sums[i] != 0 { // An unreadable file has no hash.
			byClass[class] = append(byClass[class], i)
		}
	}
	for _, images := range byClass {
		// Thumbnails can join nothing in a class with a single image, or in one whose groups the dataset declares throughout.
		hasUndeclared := slices.ContainsFunc(images, func(i int) bool { return p.Pool.Images[i].Group == 0 })
		if len(images) < 2 || !hasUndeclared {
			continue
		}
		if slices.ContainsFunc(images, wanted) {
			classes = append(classes, images)
		} else {
			others = append(others, images)
		}
	}
	return classes, others
}

// countAll returns the number of images in the classes.
func countAll(classes [][]int) (images int) {
	for _, class := range classes {
		images += len(class)
	}
	return images
}

// withMoved returns the plan in which each group that the pairs form has the role of its first image, or nil if that plan gives no score.
// The receiver is a copy, so the caller's plan does not change.
func (p Plan) withMoved(pairs [][2]int, roles []Role) *Plan {
	if hasChanged := p.join(byThumbnails, pairs); !hasChanged {
		return nil
	}
	roles = p.unite(pairs, roles)
	if !p.Given {
		protocol := p.Protocol // The new test must have the same kinds of queries.
		// The test fold is rebuilt so that it holds out the images that now have the role Tests.
		p.Test = p.drawnFold(p.Final, having(roles, Tests, p.Final))
		if p.Test.Protocol() != protocol || !p.givesScore(p.Test) {
			return nil
		}
	}
	if p.drawsValidation() {
		p.validateOn(roles) // This rebuilds the validation as one fold, of the images that now have the role Validates.
		if len(p.Validation) == 0 || !p.givesScore(p.Validation[0]) {
			return nil
		}
	}
	// The sample of a head search belongs to the old roles, and is drawn again.
	if p.Featured != nil {
		p.Featured, p.searchSample = nil, nil
		p.sampleForSearch()
	}
	return &p
}

// givesScore reports whether a fold gives a score if the images of a group do not find each other. A fold gives none if every
// model would score the same on it. The empty string is the name for an error, which is not shown.
func (p *Plan) givesScore(f Fold) bool {
	return p.checkScorable(f, "", func(a, b int) bool { return p.Groups[a] == p.Groups[b] }) == nil
}

// unite returns roles in which both images of each pair are on one side. The pairs must already be in the plan's groups.
func (p *Plan) unite(pairs [][2]int, oldRoles []Role) []Role {
	// A group with images on several sides takes the role of its first image, which is also its ID.
	groupRoles := map[int32]Role{} // the new role of each group that moves
	hasPair := map[int]bool{}      // by class
	for _, pair := range pairs {
		hasPair[p.Pool.Images[pair[0]].Class] = true
		if group := p.Groups[pair[0]]; oldRoles[pair[0]] != oldRoles[pair[1]] {
			groupRoles[group] = oldRoles[group]
		}
	}
	// Such a group is trained on if it spans several classes, since some of these may have had no thumbnails.
	for i, group := range p.Groups {
		if _, moves := groupRoles[group]; moves && p.Pool.Images[i].Class != p.Pool.Images[group].Class {
			groupRoles[group] = Trains
		}
	}
	newRole := func(image int) Role {
		if role, moves := groupRoles[p.Groups[image]]; moves {
			return role
		}
		return oldRoles[image]
	}
	// As in a draw, a class that was trained on keeps a group for training, and a new class needs two groups on one side. So the class's
	// group with the lowest role, in the order Trains, Validates, Tests, is trained on if the class was, or if no other group has its role.
	for class, groups := range p.groupsByClass(p.Groups, p.Final) { // Each of groups lists the images of one group in the class.
		if !hasPair[class] {
			continue
		}
		lowestGroup := slices.MinFunc(groups, func(a, b []int) int { return int(newRole(a[0])) - int(newRole(b[0])) })
		image := lowestGroup[0]
		hasMatch := slices.ContainsFunc(groups, func(group []int) bool { return group[0] != image && newRole(group[0]) == newRole(image) })
		wasTrainedOn := len(having(oldRoles, Trains, slices.Concat(groups...))) > 0
		if wasTrainedOn || !hasMatch {
			groupRoles[p.Groups[image]] = Trains
		}
	}
	roles := slices.Clone(oldRoles)
	for _, i := range p.Final {
		roles[i] = newRole(i)
	}
	return roles
}

// comparedClass identifies the images of a class of an open dataset that were compared: by the first of them, and their number.
type comparedClass struct {
	set          *dataset.Set
	first, count int
}

// finder returns a finder for the pool of a set. The opener caches its results, so each class is compared once for all plans and seeds.
func (o *Opener) finder(ctx context.Context, set *dataset.Set, pool *dataset.Split) finder {
	key := func(class []int) comparedClass { return comparedClass{set, class[0], len(class)} }
	return func(classes [][]int) (pairs [][2]int, err error) {
		o.pairsMu.Lock()
		defer o.pairsMu.Unlock()
		if o.pairsByClass == nil {
			o.pairsByClass = map[comparedClass][][2]int{}
		}
		uncached := slices.DeleteFunc(slices.Clone(classes), func(class []int) bool {
			_, isCached := o.pairsByClass[key(class)]
			return isCached
		})
		found, err := compareWithin(ctx, pool, uncached)
		if err != nil {
			return nil, err
		}
		for k, class := range uncached {
			o.pairsByClass[key(class)] = found[k]
		}
		for _, class := range classes {
			pairs = append(pairs, o.pairsByClass[key(class)]...)
		}
		return pairs, nil
	}
}

// compareWithin returns the near-duplicate pairs within each class, by their thumbnails.
func compareWithin(ctx context.Context, pool *dataset.Split, classes [][]int) (pairs [][][2]int, err error) {
	if len(classes) == 0 {
		return nil, nil
	}
	addProgress := progress.Begin(ctx, thumbnailPhase, countAll(classes))
	pairs = make([][][2]int, len(classes))
	for first := 0; first < len(classes); {
		// One round loads the thumbnails of as many classes as fit. starts has the offset of each of these classes in images.
		var images, starts []int
		for _, class := range classes[first:] {
			if len(images) >= thumbnailsAtOnce {
				break
			}
			starts = append(starts, len(images))
			images = append(images, class...)
		}
		thumbnails, err := pool.Thumbnails(ctx, images, func() { addProgress(1) })
		if err != nil {
			return nil, err
		}
		err = parallel.Each(ctx, processors.Cores(), len(starts), func(k int) error {
			class := classes[first+k]
			// Join returns pairs of positions within the class, which are converted to images of the pool.
			found, err := thumbnail.Join(ctx, thumbnails[starts[k]:][:len(class)])
			for _, pair := range found {
				pairs[first+k] = append(pairs[first+k], [2]int{class[pair[0]], class[pair[1]]})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		first += len(starts)
	}
	return pairs, nil
}
