package split

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// Start returns the model from which a run starts, and which of that model's earlier heads it uses, or "" for its own head. With an
// inherited split, the head is one that has seen neither the validation nor the test images. Otherwise, if the new run holds out
// validation images (holdsOut), it is the head from before the refit, which has not seen the earlier run's test images.
func Start(r *recipe.Recipe, plan *Plan, holdsOut bool) (m recipe.Model, head string) {
	m = r.Model
	switch {
	case plan != nil && plan.Inherited:
		// If the earlier run has refitted in a stage of its own, its checkpoint from before that is taken. Parent, the hash of the
		// other checkpoint, is cleared.
		if tested := rundir.BeforeRefit(m.Pretrained); tested != m.Pretrained {
			m.Pretrained, m.Parent = tested, ""
		}
		return m, HeadBeforeValidation
	case holdsOut:
		return m, HeadBeforeRefit
	}
	return m, ""
}

// Apply returns the plan with the recorded split, if the recipe asks for the same kind of split and the plan has most of the recorded
// images. Otherwise it returns the plan unchanged. A recorded image keeps its role, even under another label. An added image goes with
// its group, or with its class if the whole class was held out; otherwise it is trained on.
func (c *Record) Apply(plan *Plan, r *recipe.Recipe) (*Plan, error) {
	asksForOtherValidation := r.Data.Validation != 0 && r.Data.Validation != c.Validation
	if c.Protocol != r.Data.Protocol || asksForOtherValidation {
		return plan, nil
	}
	records := c.find(plan)
	recordedImages := 0
	for _, im := range records {
		if im != nil {
			recordedImages++
		}
	}
	if 2*recordedImages <= len(c.images) {
		return plan, nil
	}
	// Images that were in one group in the earlier run are related here too.
	sameGroup := Equal(len(records), func(i int) (uint64, bool) {
		if records[i] == nil {
			return 0, false
		}
		return records[i].group, true
	})
	inherited := *plan.WithRelated("as in the earlier run", sameGroup)
	roles := c.roles(&inherited, records)
	// The recorded split is of no use if none of its validation images is left, or none of the test images that it has drawn.
	hasValidation := slices.Contains(roles, Validates)
	hasTest := inherited.Given || slices.Contains(roles, Tests)
	if !hasValidation || !hasTest {
		return plan, nil
	}
	inherited.Settled = true // Near-duplicates no longer change the groups.
	inherited.Inherited = true
	inherited.SinceParent, inherited.ChangedTests = c.changes(&inherited, records, roles)
	return inherited.WithRoles(inherited.Groups, roles)
}

// fileOfClass is a file with a label: its content hash, and the hash of the label (classTag), as a Record has them.
type fileOfClass struct{ sum, class uint64 }

// find returns the record of each image of a plan, or nil for a new one. An image is found by its contents and its label, or else by its
// contents alone, among the files that are no longer there with their recorded label.
func (c *Record) find(plan *Plan) []*recorded {
	byFile := map[fileOfClass]*recorded{}
	for i, im := range c.images {
		byFile[fileOfClass{im.sum, im.class}] = &c.images[i]
	}
	records, isPresent := make([]*recorded, len(plan.Sums)), map[fileOfClass]bool{}
	for i, sum := range plan.Sums {
		file := fileOfClass{sum, classTag(plan, i)}
		records[i] = byFile[file]
		isPresent[file] = true
	}
	missingFiles := map[uint64]*recorded{}
	for i, im := range c.images {
		if im.sum != 0 && !isPresent[fileOfClass{im.sum, im.class}] {
			missingFiles[im.sum] = &c.images[i]
		}
	}
	for i, sum := range plan.Sums {
		if records[i] == nil {
			records[i] = missingFiles[sum]
		}
	}
	return records
}

// roles returns the role of each image of a plan, given what find returns.
func (c *Record) roles(plan *Plan, records []*recorded) []Role {
	ofRecordedClass := map[uint64]Role{} // lowest role in each class of the earlier run, by its classTag
	for _, im := range c.images {
		keepLowest(ofRecordedClass, im.class, im.role)
	}
	ofGroup, ofClass := map[int32]Role{}, map[int]Role{} // lowest role among the recorded images of each group and each class
	for i, im := range records {
		if im == nil {
			continue
		}
		keepLowest(ofGroup, plan.Groups[i], im.role)
		keepLowest(ofClass, plan.Pool.Images[i].Class, im.role)
		if im.class != classTag(plan, i) { // The image's new class counts as held out only if its old class was.
			keepLowest(ofClass, plan.Pool.Images[i].Class, ofRecordedClass[im.class])
		}
	}
	roles := make([]Role, len(records))
	for i, im := range records {
		if im != nil {
			roles[i] = im.role
		} else {
			// A new image is held out if all recorded images of its group, or of its class, are. An unknown group or class gives Trains.
			roles[i] = max(ofGroup[plan.Groups[i]], ofClass[plan.Pool.Images[i].Class])
		}
	}
	return roles
}

// keepLowest keeps the lowest role for a key, in the order Trains, Validates, Tests.
func keepLowest[K comparable](roles map[K]Role, key K, role Role) {
	if old, ok := roles[key]; !ok || role < old {
		roles[key] = role
	}
}

// changes returns how the images of a plan differ from the recorded ones, and how many of the changes are of test images. A record has no
// paths, so a replaced file counts as removed and added.
func (c *Record) changes(plan *Plan, records []*recorded, roles []Role) (changes Changes, tests int) {
	count := func(t *Tally, path string, role Role) {
		t.add(path)
		if role == Tests {
			tests++
		}
	}
	for i, im := range records {
		switch path := splitfile.Identify(plan.Pool, i).Path; {
		case im == nil:
			count(&changes.Added, path, roles[i])
		case im.class != classTag(plan, i):
			count(&changes.Relabelled, path, roles[i])
		}
	}
	present := Seen{}.With(plan.Sums)
	for _, im := range c.images {
		isGone := im.sum != 0 && present.Among([]uint64{im.sum}) == 0 // Among counts the given files that are present.
		if isGone {
			count(&changes.Removed, "", im.role)
		}
	}
	return changes, tests
}

// ChangesSinceParent says in a sentence how the data has changed since the run whose split the plan inherits. It is empty if the data
// is unchanged.
func (p *Plan) ChangesSinceParent() string {
	if p.SinceParent.None() {
		return ""
	}
	text := fmt.Sprintf("since the earlier run, %v; its images keep their split", p.SinceParent)
	if p.ChangedTests > 0 {
		text += fmt.Sprintf("; the changes include %d of the test images, so the test scores of the two runs may not be comparable", p.ChangedTests)
	}
	return text
}
