package split

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/unionfind"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// This file turns a run's split.json (splitfile.File, called f) back into a Plan. f.Images gives each image of the pool a hash, a group
// of related images, and a role: whether it trains, validates or tests. f.Folds has the folds and all other decisions. A fold lists
// training images, queries and a gallery. Files of earlier releases may lack f.Images, f.Folds or f.Reading (how the dataset was read).
// In a Source, Data is the dataset's path, and Stored is the run's output folder.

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
	// In a run that has no checkpoint yet, more images mean that another node has drawn the split on a different copy. That is refused.
	if err := refuseOtherCopy(ctx, f, found.runsImages, added, from, r); err != nil {
		return nil, err
	}
	if from.Note != nil && added > 0 {
		from.Note(usertext.Count(added, "image was added since the run began, and is left out of it", "images were added since the run began, and are left out of it"))
	}
	if from.Note != nil && found.readsDifferently {
		from.Note(fmt.Sprintf("the run keeps the images and labels with which it began, although %s now gives others", from.Data))
	}
	// With applies the recipe's way of decoding images.
	set, err := found.runsImages.With(r.Data.Delivery(r.Seed))
	if err != nil {
		return nil, err
	}
	plan, err := loadPlan(f, set, from.Stored, r)
	if err != nil {
		return nil, err
	}
	plan.Hashes = f.Hashes // These are the full-length hashes, by which a head search caches features.
	if f.Reading == nil {  // The file is from an earlier release, which did not store how it read the dataset.
		plan.reading = readingOf(plan.set, from.Data)
		plan.reading.Earlier = found.readsDifferently
	}
	return plan, nil
}

// countImages returns the number of images in the training and the test split.
func countImages(set *dataset.Set) int { return len(set.Train.Images) + len(set.Test.Images) }

// refuseChanges returns the error for a set in which images of a run are missing or changed. The error lists the changes.
func (o *Opener) refuseChanges(ctx context.Context, f *splitfile.File, set *dataset.Set, from Source, r *recipe.Recipe) error {
	// The inventory is the paths, labels and hashes of the stored images. Contents compares the hashes too, and not only the names.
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

// loadPlan returns the plan that f, the split.json in the output folder out, describes. set has only the run's own images.
func loadPlan(f *splitfile.File, set *dataset.Set, out string, r *recipe.Recipe) (*Plan, error) {
	// drawing.Own says that the file was drawn with this run's settings. That is false for a refit, for example, which has the file of
	// the run that it refits.
	// Earlier releases stored no reading and no folds, so for their files drawing also says how that release drew the folds.
	drawing := earlier.Drawing{Own: isDrawnBy(f, r)}
	if f.Reading == nil {
		set, drawing = earlier.DrawingOf(f, set, r)
	}
	// copyMark identifies the copy of the files on which the split was drawn, and Parent the run from which this one started. Settled
	// says that near-duplicates no longer change the groups, and Inherited that the split is the parent's.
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
		p.takeAsCatalogue() // It adds the unlabelled images of the set to the plan.
	}
	damaged := fmt.Errorf("split.json in %s is damaged; delete it, and the split is drawn again", out)
	groups, roles, valid := p.loadImages(f)
	if !valid {
		return nil, damaged
	}
	// The stored folds are used if they were drawn with this run's settings, and if nobody has edited the roles in the file.
	if f.Folds != nil && drawing.Own {
		// IgnoresCopies leaves identical files out of the scores of given splits. imageSums is what finds them.
		if f.Folds.IgnoresCopies && p.Sums != nil {
			p.imageSums = ImageSums(p.Pool, p.Sums)
		}
		if valid := p.loadFolds(f, groups); !valid {
			return nil, damaged
		}
		rolesAreEdited := roles != nil && !slices.Equal(roles, p.Roles())
		if !rolesAreEdited {
			p.Stored = true // The folder has this very plan, so it need not be stored again.
			return p, nil
		}
	}
	return p.drawMissingFolds(f, groups, roles, drawing)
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
	sums, knownRoles := make([]uint64, n), roleNames()
	for i, im := range f.Images {
		role := slices.Index(knownRoles, im.Role)
		// A group is named by its first image, so its number cannot be above i.
		if role < 0 || im.Group < 0 || int(im.Group) > i {
			return nil, nil, false
		}
		groups[i], roles[i], sums[i] = im.Group, Role(role), im.Sum
	}
	if slices.Max(sums) == 0 { // The file has no hashes.
		return groups, roles, true
	}
	// With ByIndex, the split was decided without reading the images. Their hashes were added later and did not form its groups, so they
	// are kept apart from Sums.
	if f.ByIndex {
		p.readHashes = sums
	} else {
		p.Sums = sums
	}
	return groups, roles, true
}

// loadFolds copies the folds and all other decisions of a stored split into the plan, and reports whether they are a valid
// split of the pool. The fields of splitfile.Folds mirror those of Plan, and are explained there.
func (p *Plan) loadFolds(f *splitfile.File, groups []int32) bool {
	valid := true
	// Places is a list of images in run-length encoding. decode expands it, and clears valid if it does not fit the pool.
	decode := func(places splitfile.Places) []int {
		images, ok := places.List(len(p.Pool.Images))
		valid = valid && ok
		return images
	}
	fold := func(stored splitfile.Fold) Fold {
		return Fold{
			Train: decode(stored.Train), Queries: decode(stored.Queries), Gallery: decode(stored.Gallery),
			Known: stored.Known, Copied: stored.Copied, Fitted: stored.Fitted,
			isGiven: stored.Given, limited: stored.Limited, wholeGallery: stored.WholeGallery,
		}
	}
	folds := f.Folds
	// A file without images is that of a run that drew nothing. Its groups follow from the dataset's index, which is unchanged.
	if groups == nil {
		p.groupByIndex()
	} else {
		p.Groups = groups
	}
	if folds.IgnoresGroups { // The dataset declares groups that the run does not use.
		p.dropDeclaredGroups()
	}
	p.Grouped, p.Ungrouped = f.Grouped, f.Ungrouped // These texts say what was grouped, and what could not be.
	p.Protocol, p.Given, p.OwnValidation, p.Folded, p.Bare = folds.Protocol, folds.Given, folds.OwnValidation, folds.Folded, folds.Bare
	p.division, p.stages, p.storedRefit = folds.Division, folds.Stages, folds.Refit
	p.Test, p.Final, p.Featured, p.searchSample = fold(folds.Test), decode(folds.Final), decode(folds.Featured), decode(folds.Fitted)
	p.seenQueries = decode(folds.SeenQueries)
	for _, stored := range folds.Validation {
		p.Validation = append(p.Validation, fold(stored))
	}
	for _, stored := range folds.OpenSet {
		p.openSet = append(p.openSet, fold(stored))
	}
	return valid && p.isConsistent()
}

// isConsistent reports whether no fold trains on its own queries or on a test image, and whether the plan has the validation fold
// that its division needs. The division says which images the workers get; see divide.go.
func (p *Plan) isConsistent() bool {
	for _, f := range slices.Concat([]Fold{p.Test}, p.Validation, p.openSet) {
		// Known counts the leading queries whose classes are trained on. without, below, needs its second list sorted.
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

// drawMissingFolds makes the folds for a stored split that lacks this run's folds, or whose roles were edited. Stored images keep their
// groups. If the file is the run's own, they also keep their roles. The result is a new Plan, which is later stored in turn.
func (p *Plan) drawMissingFolds(f *splitfile.File, groups []int32, roles []Role, drawing earlier.Drawing) (*Plan, error) {
	p.Featured, p.searchSample = nil, nil // chooseDivision draws the sample of a head search again.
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
	p.storedFoldCount = drawing.ValidationFolds // If it is not 0, it replaces data.validation as the number of folds.
	if drawing.Evenly {                         // The release validated on whole classes, whatever their groups.
		p.indexGroups = false
	}
	if !drawing.Own {
		roles = nil
	}
	// WithRoles makes the folds, from the groups alone if roles is nil. chooseDivision decides on what the run validates.
	p, err := p.WithRoles(groups, roles)
	if err == nil {
		err = p.chooseDivision()
	}
	if err != nil {
		return nil, err
	}
	p.leaveOutSeenQueries() // These are the queries that the initial model was fitted on.
	// The drawn folds need not hold out the stored validation images, so a single fold with exactly these replaces them.
	differsFromStored := slices.Contains(roles, Validates) && !slices.Equal(roles, p.Roles())
	if differsFromStored && len(p.Validation) > 0 {
		p.validateOn(roles)
	}
	// having returns those training images whose stored role is to test.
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
