package split

import (
	"context"
	"runtime"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// A run first draws its split without regard to near-duplicates, and then compares the thumbnails within each class that has a held-out
// image. If it finds no near-duplicates, the split stays. Otherwise it is drawn again, which needs the thumbnails of all classes. Where
// that would more than double the cost, the split stays too, and only the near-duplicates change sides.
//
// A head search finds near-duplicates by its features instead, unless it computes features only for a sample.

const (
	byThumbnails   = "near-duplicates" // the name of these groups in Plan.Grouped
	thumbnailPhase = "images checked for near-duplicates"
)

// thumbnailsAtOnce limits the thumbnails in memory. The thumbnails of one class are always loaded together, even beyond the limit.
const thumbnailsAtOnce = 1 << 19

// finder returns the near-duplicate pairs that thumbnail.Join finds within each of the given lists of images.
type finder func(classes [][]int) ([][2]int, error)

// keepTogether returns the plan of a new run, in which near-duplicates are on one side. parent is nil unless its split may be inherited.
func (o *Opener) keepTogether(ctx context.Context, drawn *Plan, parent *Record, from Source) (*Plan, error) {
	r, plan := drawn.recipe, drawn
	var err error
	if parent != nil {
		plan, err = parent.Apply(drawn, r)
	}
	if err == nil {
		err = plan.chooseDivision()
	}
	if err != nil || !plan.usesThumbnails() {
		return plan, err
	}
	// A plan that is only estimated decodes no image, and says that near-duplicates may still change it.
	find, results := finder(findNothing), answers{}
	if !from.Estimated {
		set, err := o.Whole(ctx, from.Data, r)
		if err != nil {
			return nil, err
		}
		decode := plan.bounded(ctx, o.finder(ctx, set, plan.Pool), from.MostDecoded)
		find = o.answering(results, plan, decode)
	}
	var largest workload
	plan, err = plan.grouped(measuring(&largest, find), drawn, parent)
	if err != nil {
		return nil, err
	}
	plan.answers, plan.drawWorkload, plan.BeforeGrouping = results, largest, from.Estimated
	return plan, nil
}

// grouped returns the plan with the near-duplicates that a finder shows. drawn is the plan before it has inherited from the parent.
func (p *Plan) grouped(find finder, drawn *Plan, parent *Record) (*Plan, error) {
	if !p.Inherited {
		return p.withThumbnails(find)
	}
	pairs, err := p.duplicatesOfAdded(find, parent)
	if err != nil || len(pairs) == 0 {
		return p, err
	}
	return parent.Apply(drawn.WithRelated(byThumbnails, pairs), drawn.recipe)
}

// usesThumbnails reports whether the plan needs thumbnails to find near-duplicates. It does if it scores images whose side has just been
// drawn, unless a head search will find their near-duplicates by its features.
func (p *Plan) usesThumbnails() bool {
	r := p.recipe
	// An inherited split is already grouped, except for added images. A head search without Featured computes all features.
	switch {
	case !r.GroupsNearDuplicates():
		return false
	case p.Inherited:
		return !p.OwnValidation && p.SinceParent.Added.Images > 0
	case r.Searches() && p.Featured == nil:
		return false
	}
	return p.drawsValidation() || !p.Given && (r.Searches() || !r.DeliversLast())
}

// duplicatesOfAdded returns the near-duplicate pairs that added images may have brought into an inherited plan. It searches the classes
// that have both a held-out image and an image that the parent lacks.
func (p *Plan) duplicatesOfAdded(find finder, parent *Record) ([][2]int, error) {
	roles, was := p.Roles(), parent.find(p)
	held, _ := p.comparable(func(i int) bool { return roles[i] != Trains })
	pairs, err := find(slices.DeleteFunc(held, func(class []int) bool {
		return !slices.ContainsFunc(class, func(i int) bool { return was[i] == nil })
	}))
	return p.unrelated(pairs), err
}

// unrelated filters the pairs of a finder, and keeps those that would change the groups. As in a head search, near-duplicates stay apart
// if the set declares the groups of them all.
func (p *Plan) unrelated(pairs [][2]int) [][2]int {
	undeclared := map[int]bool{} // keyed by the first image of a pair
	for _, pair := range pairs {
		if p.Pool.Images[pair[0]].Group == 0 || p.Pool.Images[pair[1]].Group == 0 {
			undeclared[pair[0]] = true
		}
	}
	return slices.DeleteFunc(pairs, func(pair [2]int) bool { return !undeclared[pair[0]] || p.Groups[pair[0]] == p.Groups[pair[1]] })
}

func (p *Plan) drawsValidation() bool { return len(p.Validation) > 0 && !p.OwnValidation }

// withThumbnails returns a plan in which no held-out image has a near-duplicate on another side. The plan must have its division.
func (p *Plan) withThumbnails(find finder) (*Plan, error) {
	roles := p.Roles()
	held, others := p.comparable(func(i int) bool { return roles[i] != Trains })
	pairs, err := find(held)
	pairs = p.unrelated(pairs)
	if err != nil || len(pairs) == 0 {
		return p, err
	}
	if p.division == byClasses { // The groups do not decide which classes are held out, unless they leave these classes no match.
		kept := *p
		if kept.join(byThumbnails, pairs) && kept.givesScore(kept.Validation[0]) {
			return &kept, nil
		}
		p.indexGroups = true
		// Comparing the other classes would more than double the cost, so the near-duplicates are moved instead, if that works.
	} else if countAll(others) > countAll(held) {
		if moved := p.withMoved(pairs, roles); moved != nil {
			return moved, nil
		}
	}
	// The split is drawn again with the near-duplicates of all classes.
	more, err := find(others)
	if err != nil {
		return nil, err
	}
	next := p.WithRelated(byThumbnails, slices.Concat(pairs, p.unrelated(more)))
	if slices.Equal(next.Groups, p.Groups) {
		return next, nil
	}
	// The sample of a head search belongs to the old split. chooseDivision draws a new one.
	next.Featured, next.fitted = nil, nil
	if err := next.checkOthers(); err != nil {
		return nil, err
	}
	return next, next.chooseDivision()
}

// comparable lists, by class, the readable images that the run divides. classes has the classes with a wanted image, and others has the
// rest. Classes in which thumbnails could join nothing are left out.
func (p *Plan) comparable(wanted func(image int) bool) (classes, others [][]int) {
	byClass := make([][]int, len(p.Pool.Classes))
	for _, i := range p.Final {
		if class := p.Pool.Images[i].Class; p.Sums[i] != 0 {
			byClass[class] = append(byClass[class], i)
		}
	}
	for _, own := range byClass {
		switch {
		// Thumbnails can join nothing in a class with a single image, or in one whose groups the dataset declares throughout.
		case len(own) < 2, !slices.ContainsFunc(own, func(i int) bool { return p.Pool.Images[i].Group == 0 }):
		case slices.ContainsFunc(own, wanted):
			classes = append(classes, own)
		default:
			others = append(others, own)
		}
	}
	return classes, others
}

func countAll(classes [][]int) (images int) {
	for _, own := range classes {
		images += len(own)
	}
	return images
}

// withMoved returns the plan in which each group that the pairs form has the role of its first image, or nil if that plan gives no score.
func (p Plan) withMoved(pairs [][2]int, roles []Role) *Plan {
	if !p.join(byThumbnails, pairs) {
		return nil
	}
	roles = p.unite(pairs, roles)
	if protocol := p.Protocol; !p.Given {
		p.Test = p.drawnFold(p.Final, having(roles, Tests, p.Final))
		if p.Test.Protocol() != protocol || !p.givesScore(p.Test) {
			return nil
		}
	}
	if p.drawsValidation() {
		p.validateOn(roles)
		if len(p.Validation) == 0 || !p.givesScore(p.Validation[0]) {
			return nil
		}
	}
	if p.Featured != nil {
		p.Featured, p.fitted = nil, nil
		p.sampleForSearch()
	}
	return &p
}

func (p *Plan) givesScore(f Fold) bool {
	return p.scorable(f, "", func(a, b int) bool { return p.Groups[a] == p.Groups[b] }) == nil
}

// unite returns roles in which both images of each pair are on one side. A group that has to move is trained on if it spans several
// classes, since some of these may have had no thumbnails. As in a draw, a class that is trained on keeps a group, and a new class needs
// two groups.
func (p *Plan) unite(pairs [][2]int, before []Role) []Role {
	moves, touched := map[int32]Role{}, map[int]bool{}
	for _, pair := range pairs {
		// The ID of a group is its first image, so before[group] is that image's role.
		touched[p.Pool.Images[pair[0]].Class] = true
		if group := p.Groups[pair[0]]; before[pair[0]] != before[pair[1]] {
			moves[group] = before[group]
		}
	}
	for i, group := range p.Groups {
		if _, moved := moves[group]; moved && p.Pool.Images[i].Class != p.Pool.Images[group].Class {
			moves[group] = Trains
		}
	}
	after := func(i int) Role {
		if role, moved := moves[p.Groups[i]]; moved {
			return role
		}
		return before[i]
	}
	for class, groups := range p.groupsByClass(p.Groups, p.Final) {
		if !touched[class] {
			continue
		}
		// least is an image of the class's group with the lowest role, in the order Trains, Validates, Tests. That group is trained on if
		// the class had training images before, or if no other group has its role, which would leave it without a match.
		least := slices.MinFunc(groups, func(a, b []int) int { return int(after(a[0])) - int(after(b[0])) })[0]
		others := slices.ContainsFunc(groups, func(group []int) bool { return group[0] != least && after(group[0]) == after(least) })
		if !others || len(having(before, Trains, slices.Concat(groups...))) > 0 {
			moves[p.Groups[least]] = Trains
		}
	}
	roles := slices.Clone(before)
	for _, i := range p.Final {
		roles[i] = after(i)
	}
	return roles
}

// comparison identifies the images of a class of an open dataset that were compared.
type comparison struct {
	set          *dataset.Set
	first, count int
}

// finder returns a finder for the pool of a set. The opener caches its results, so each class is compared once for all plans and seeds.
func (o *Opener) finder(ctx context.Context, set *dataset.Set, pool *dataset.Split) finder {
	key := func(class []int) comparison { return comparison{set, class[0], len(class)} }
	return func(classes [][]int) (pairs [][2]int, err error) {
		o.comparing.Lock()
		defer o.comparing.Unlock()
		if o.compared == nil {
			o.compared = map[comparison][][2]int{}
		}
		unknown := slices.DeleteFunc(slices.Clone(classes), func(class []int) bool {
			_, known := o.compared[key(class)]
			return known
		})
		found, err := compareWithin(ctx, pool, unknown)
		if err != nil {
			return nil, err
		}
		for k, class := range unknown {
			o.compared[key(class)] = found[k]
		}
		for _, class := range classes {
			pairs = append(pairs, o.compared[key(class)]...)
		}
		return pairs, nil
	}
}

// compareWithin returns the near-duplicate pairs within each class, by their thumbnails.
func compareWithin(ctx context.Context, pool *dataset.Split, classes [][]int) (pairs [][][2]int, err error) {
	if len(classes) == 0 {
		return nil, nil
	}
	compared := progress.Begin(ctx, thumbnailPhase, countAll(classes))
	pairs = make([][][2]int, len(classes))
	for first := 0; first < len(classes); {
		var images, starts []int
		for _, class := range classes[first:] {
			if len(images) >= thumbnailsAtOnce {
				break
			}
			starts = append(starts, len(images))
			images = append(images, class...)
		}
		thumbnails, err := pool.Thumbnails(ctx, images, func() { compared(1) })
		if err != nil {
			return nil, err
		}
		err = parallel.Each(ctx, runtime.GOMAXPROCS(0), len(starts), func(k int) error {
			class := classes[first+k]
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
