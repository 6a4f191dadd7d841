package split

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/numeric/unionfind"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// storedSplit returns the split.json of the run in the output folder out, which may be "". It returns nil for a new run. If the
// folder lacks the file, package earlier may supply a substitute for a run of an earlier release.
func storedSplit(ctx context.Context, out string, r *recipe.Recipe) (*splitfile.File, error) {
	if out == "" {
		return nil, nil
	}
	f, err := splitfile.Read(ctx, out)
	if f == nil && err == nil {
		f = earlier.MissingSplit(r)
	}
	return f, err
}

// resume returns the plan that f, the split.json of a run, stores. Images that were added to the run's dataset are left out, and any
// other change is an error.
func (o *Opener) resume(ctx context.Context, f *splitfile.File, from Source, r *recipe.Recipe) (*Plan, error) {
	// found.set is the dataset as it is now. found.runsImages is the part that the run began with, or nil if that has changed.
	found, err := o.find(ctx, f, from.Data, r)
	if err != nil {
		return nil, err
	}
	if found.runsImages == nil {
		return nil, o.refuseChanges(ctx, f, found.set, from, r)
	}
	added := countImages(found.set) - countImages(found.runsImages)
	if err := refuseOtherCopy(ctx, f, found.runsImages, added, from, r); err != nil {
		return nil, err
	}
	if from.Note != nil && added > 0 {
		from.Note(fmt.Sprintf("%d images were added since the run began, and are left out of it", added))
	}
	if from.Note != nil && found.readsDifferently {
		from.Note(fmt.Sprintf("the run keeps the images and labels with which it began, although %s now gives others", from.Data))
	}
	set, err := found.runsImages.With(r.Data.Delivery(r.Seed))
	if err != nil {
		return nil, err
	}
	plan, err := load(f, set, from.Stored, r)
	if err != nil {
		return nil, err
	}
	plan.Hashes = f.Hashes
	if f.Reading == nil { // The file is from an earlier release, which did not store how it read the dataset.
		plan.reading = readingOf(plan.set, from.Data)
		plan.reading.Earlier = found.readsDifferently
	}
	return plan, nil
}

func countImages(set *dataset.Set) int { return len(set.Train.Images) + len(set.Test.Images) }

// refuseChanges returns the error for a set that lacks images of a run.
func (o *Opener) refuseChanges(ctx context.Context, f *splitfile.File, set *dataset.Set, from Source, r *recipe.Recipe) error {
	changes, err := o.Compare(ctx, inventoryOf(f), from.Data, r, Contents)
	if err != nil {
		return err
	}
	remedy := RestoreOrRestart
	if text := set.LeftOut(); text != "" { // The text names the flag that reads the dataset in another way.
		remedy += " (" + text + ")"
	}
	return changes.Refusal(from.Data, from.Stored, remedy)
}

// load returns the plan that f, the split.json in the output folder out, describes. set has only the run's own images.
func load(f *splitfile.File, set *dataset.Set, out string, r *recipe.Recipe) (*Plan, error) {
	// drawing.Own says that the file was drawn with this run's settings. A refit, for one, has the file of the run that it refits.
	// Earlier releases stored no reading and no folds, so for their files drawing also says how that release drew the folds.
	drawing := earlier.Drawing{Own: isDrawnBy(f, r)}
	if f.Reading == nil {
		set, drawing = earlier.DrawingOf(f, set, r)
	}
	p := &Plan{
		Pool: set.Pool(), set: set, recipe: r, hasBegun: true,
		copyMark: f.Copy, Parent: (*Parent)(f.Parent), unlabelled: f.Unlabelled,
		Settled: drawing.Own && f.Settled, Inherited: drawing.Own && f.Inherited,
	}
	if f.Reading != nil {
		p.reading = *f.Reading
	}
	p.groupsBesideCameras = f.Folds != nil && f.Folds.GroupsBesideCameras
	if f.IsCatalogue() {
		p.takeAsCatalogue()
	}
	damaged := fmt.Errorf("split.json in %s is damaged; delete it, and the split is drawn again", out)
	groups, roles, valid := p.loadImages(f)
	if !valid {
		return nil, damaged
	}
	// The stored folds are used if they were drawn with this run's settings, and if nobody has edited the roles in the file.
	if f.Folds != nil && drawing.Own {
		if f.Folds.IgnoresCopies && p.Sums != nil {
			p.imageSums = ImageSums(p.Pool, p.Sums)
		}
		if valid := p.loadFolds(f, groups); !valid {
			return nil, damaged
		}
		rolesAreEdited := roles != nil && !slices.Equal(roles, p.Roles())
		if !rolesAreEdited {
			p.Stored = true
			return p, nil
		}
	}
	return p.complete(f, groups, roles, drawing)
}

// loadImages copies the content hashes of a stored split into the plan, and returns the stored groups and roles. These are nil if the file
// lists no images. valid is false if the list is damaged.
func (p *Plan) loadImages(f *splitfile.File) (groups []int32, roles []Role, valid bool) {
	n := len(f.Images)
	if n == 0 {
		return nil, nil, true
	}
	if n != len(p.Pool.Images) {
		return nil, nil, false
	}
	groups, roles = make([]int32, n), make([]Role, n)
	sums, names := make([]uint64, n), roleNames()
	for i, im := range f.Images {
		role := slices.Index(names, im.Role)
		// A group is named by its first image, so its number cannot be above i.
		if role < 0 || im.Group < 0 || int(im.Group) > i {
			return nil, nil, false
		}
		groups[i], roles[i], sums[i] = im.Group, Role(role), im.Sum
	}
	if slices.Max(sums) == 0 { // The file has no hashes.
		return groups, roles, true
	}
	// The hashes of a split that was decided by the index alone were read later, and did not form its groups. So they are kept apart
	// from Sums.
	if f.ByIndex {
		p.readHashes = sums
	} else {
		p.Sums = sums
	}
	return groups, roles, true
}

// loadFolds copies the folds and all other decisions of a stored split into the plan, and reports whether they are a valid
// split of the pool.
func (p *Plan) loadFolds(f *splitfile.File, groups []int32) bool {
	valid := true
	list := func(places splitfile.Places) []int {
		images, ok := places.List(len(p.Pool.Images))
		valid = valid && ok
		return images
	}
	fold := func(s splitfile.Fold) Fold {
		return Fold{
			Train: list(s.Train), Queries: list(s.Queries), Gallery: list(s.Gallery), Known: s.Known, Copied: s.Copied, Fitted: s.Fitted,
			isGiven: s.Given, limited: s.Limited, wholeGallery: s.WholeGallery,
		}
	}
	s := f.Folds
	// A file without images is that of a run that drew nothing. Its groups follow from the dataset's index, which is unchanged.
	if groups == nil {
		p.groupByIndex()
	} else {
		p.Groups = groups
	}
	if s.IgnoresGroups {
		p.dropDeclaredGroups()
	}
	p.Grouped, p.Ungrouped = f.Grouped, f.Ungrouped
	p.Protocol, p.Given, p.OwnValidation, p.Folded, p.Bare = s.Protocol, s.Given, s.OwnValidation, s.Folded, s.Bare
	p.division, p.stages, p.storedRefit = s.Division, s.Stages, s.Refit
	p.Test, p.Final, p.Featured, p.fitted = fold(s.Test), list(s.Final), list(s.Featured), list(s.Fitted)
	p.seenQueries = list(s.SeenQueries)
	for _, stored := range s.Validation {
		p.Validation = append(p.Validation, fold(stored))
	}
	for _, stored := range s.OpenSet {
		p.openSet = append(p.openSet, fold(stored))
	}
	return valid && p.isConsistent()
}

// isConsistent reports whether no fold trains on its own queries or on a test image, and whether the plan has the validation fold
// that its division needs. The division says which images the workers get; see divide.go.
func (p *Plan) isConsistent() bool {
	for _, f := range slices.Concat([]Fold{p.Test}, p.Validation, p.openSet) {
		if f.Known < 0 || f.Known > len(f.Queries) || !slices.IsSorted(f.Train) {
			return false
		}
		if trainsOnTestImage := len(without(f.Train, p.Test.Train)) > 0; trainsOnTestImage {
			return false
		}
		// Only an unscored plan, which has no test images, may train on its queries.
		if trainsOnQuery := len(without(f.Queries, f.Train)) < len(f.Queries); trainsOnQuery && !p.Unscored() {
			return false
		}
	}
	if len(p.Test.Train) == 0 {
		return false
	}
	switch p.division {
	case byClasses: // The training images must all be of the set's training split, with which the pool begins.
		return len(p.Validation) > 0 && slices.Max(p.Test.Train) < len(p.set.Train.Images)
	case byFold: // Folded says that the run validates on its folds.
		return len(p.Validation) > 0 || !p.Folded
	}
	return true
}

// complete makes the folds for a stored split that lacks this run's folds, or whose roles were edited. Stored images keep their groups. If
// the file is the run's own, they also keep their roles. The result is then stored in turn.
func (p *Plan) complete(f *splitfile.File, groups []int32, roles []Role, drawing earlier.Drawing) (*Plan, error) {
	p.Featured, p.fitted = nil, nil // chooseDivision draws the sample of a head search again.
	p.groupByIndex()
	// A file that lists its images has their groups. Otherwise the groups are those of the index, or there are none if the earlier
	// release that began the run did not group images (drawing.Ungrouped).
	switch {
	case groups != nil:
		p.Grouped, p.Ungrouped = f.Grouped, f.Ungrouped
	case drawing.Ungrouped:
		groups = unionfind.New(len(p.Groups)) // Each image is its own group.
		p.Grouped, p.Ungrouped = nil, nil
	default:
		groups = p.Groups
	}
	// The other rules of that release stay too. If it did not group images, a head search must not add groups of near-duplicates.
	if drawing.Ungrouped && p.recipe.Searches() {
		p.Settled = true
	}
	p.parts = drawing.ValidationFolds
	if drawing.Evenly { // The release validated on whole classes, whatever their groups.
		p.indexGroups = false
	}
	if !drawing.Own {
		roles = nil
	}
	p, err := p.WithRoles(groups, roles)
	if err == nil {
		err = p.chooseDivision()
	}
	if err != nil {
		return nil, err
	}
	p.leaveOutSeenQueries()
	// The drawn folds need not hold out the stored validation images, so a single fold with exactly these replaces them.
	differsFromStored := slices.Contains(roles, Validates) && !slices.Equal(roles, p.Roles())
	if differsFromStored && len(p.Validation) > 0 {
		p.validateOn(roles)
	}
	trainsOnStoredTest := roles != nil && len(having(roles, Tests, p.Test.Train)) > 0
	if trainsOnStoredTest || !p.isConsistent() {
		return nil, fmt.Errorf("the stored split does not fit the splits of %s; %s", p.set.Root, RestoreOrRestart)
	}
	// drawing.Refits says that the release followed every drawn test split with a refit, whatever data.refit said.
	if drawing.Refits && !p.Given && !HasStage(RefitStage, p.recipe, p) {
		p.stages, p.storedRefit = append(Stages(p.recipe, p), RefitStage), p.recipe.Data.Refit
	}
	return p, nil
}
