package split

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// A run that starts from the checkpoint of an earlier run (its parent) takes over that run's split if it can. Otherwise it would be
// scored on images that its initial model was trained on. The checkpoint's Record (record.go) has a value of type recorded for each
// image: its content hash (sum), the hash of its label (class, see classTag), its group and its role. The roles are
// Trains, Validates and Tests, in ascending order.

// Start returns the model from which a run starts, and the name of the head to load from its checkpoint. The checkpoint of a head
// search keeps two earlier heads beside the final one. The name is:
//
//   - HeadBeforeValidation if the split is inherited. That head has seen neither the validation nor the test images.
//   - HeadBeforeRefit if the new run holds out other validation images (holdsOut). That head has not seen the parent's test images.
//   - "" otherwise, for the final head.
//
// It is an error if the split is inherited, and the earlier run's checkpoints cannot be read now.
func Start(r *recipe.Recipe, plan *Plan, holdsOut bool) (m recipe.Model, head string, err error) {
	m = r.Model
	if plan != nil && plan.Inherited {
		// If the earlier run has refitted in a stage of its own, its checkpoint from before that is taken. m.Parent is the hash of
		// the refitted weights, which no longer applies.
		tested, err := rundir.BeforeRefit(m.Pretrained)
		if err != nil {
			return recipe.Model{}, "", err
		}
		if tested != m.Pretrained {
			m.Pretrained, m.Parent = tested, ""
		}
	}
	return m, startHead(plan, holdsOut), nil
}

// startHead returns the name of the head that Start returns.
func startHead(plan *Plan, holdsOut bool) string {
	switch {
	case plan != nil && plan.Inherited:
		return HeadBeforeValidation
	case holdsOut:
		return HeadBeforeRefit
	}
	return ""
}

// TestedHead returns the name of the head with which a run that validates tests the model that Start returns.
func (p *Plan) TestedHead() string {
	if p.Inherited {
		return ModelBeforeRefit
	}
	return HeadBeforeRefit
}

// Apply returns the plan with the recorded split, if the recipe asks for the same kind of split and the plan has most of the recorded
// images. Otherwise it returns the plan unchanged. A recorded image keeps its role, even under another label. An added image goes with
// its group, or with its class if the whole class was held out; otherwise it is trained on.
func (parent *Record) Apply(plan *Plan, r *recipe.Recipe) (*Plan, error) {
	asksForOtherValidation := r.Data.Validation != 0 && r.Data.Validation != parent.Validation
	if parent.Protocol != r.Data.Protocol || asksForOtherValidation {
		return plan, nil
	}
	records := parent.recordOfEachImage(plan)
	recordedImages := 0
	for _, record := range records {
		if record != nil {
			recordedImages++
		}
	}
	if 2*recordedImages <= len(parent.images) {
		return plan, nil
	}
	// Images that were in one group in the earlier run are related here too.
	// Equal returns pairs of images with the same key. WithRelated joins their groups, and its text describes them to the user.
	sameGroup := Equal(len(records), func(i int) (uint64, bool) {
		if records[i] == nil {
			return 0, false
		}
		return records[i].group, true
	})
	inherited := *plan.WithRelated("as in the earlier run", sameGroup)
	roles := parent.roles(&inherited, records)
	// The recorded split is of no use if none of its validation images is left, or none of the test images that it has drawn.
	// If the test split is given, it comes with the dataset and needs no recorded image.
	hasValidation := slices.Contains(roles, Validates)
	hasTest := inherited.Given || slices.Contains(roles, Tests)
	if !hasValidation || !hasTest {
		return plan, nil
	}
	inherited.Settled = true // Near-duplicates no longer change the groups.
	inherited.Inherited = true
	inherited.SinceParent, inherited.ChangedTests = parent.changes(&inherited, records, roles)
	// WithRoles builds the folds from the roles, with a single validation fold.
	return inherited.WithRoles(inherited.Groups, roles)
}

// fileOfClass is a file with a label: its content hash, and the hash of the label (classTag), as a Record has them.
type fileOfClass struct{ sum, class uint64 }

// recordOfEachImage returns the record of each image of a plan, or nil for a new one. An image is found by its contents and its label,
// or else by its contents alone, among the files that are no longer there with their recorded label. plan.Sums has the content hashes.
func (parent *Record) recordOfEachImage(plan *Plan) []*recordedImage {
	byFile := map[fileOfClass]*recordedImage{}
	for i, record := range parent.images {
		byFile[fileOfClass{record.sum, record.class}] = &parent.images[i]
	}
	records, isPresent := make([]*recordedImage, len(plan.Sums)), map[fileOfClass]bool{}
	for i, sum := range plan.Sums {
		file := fileOfClass{sum, classTag(plan, i)}
		records[i] = byFile[file]
		isPresent[file] = true
	}
	// A recorded file that is missing under its label may have been relabelled. A sum of 0 identifies no file.
	missingFiles := map[uint64]*recordedImage{}
	for i, record := range parent.images {
		if record.sum != 0 && !isPresent[fileOfClass{record.sum, record.class}] {
			missingFiles[record.sum] = &parent.images[i]
		}
	}
	for i, sum := range plan.Sums {
		if records[i] == nil {
			records[i] = missingFiles[sum]
		}
	}
	return records
}

// roles returns the role of each image of a plan, given what recordOfEachImage returns. The lowest role of a group or a class is
// Trains if any of its images was trained on, so it is higher only if all of them were held out.
func (parent *Record) roles(plan *Plan, records []*recordedImage) []Role {
	ofRecordedClass := map[uint64]Role{} // lowest role in each class of the earlier run, by its classTag
	for _, record := range parent.images {
		keepLowest(ofRecordedClass, record.class, record.role)
	}
	ofGroup, ofClass := map[int32]Role{}, map[int]Role{} // lowest role among the recorded images of each group and each class
	for i, record := range records {
		if record == nil {
			continue
		}
		keepLowest(ofGroup, plan.Groups[i], record.role)
		keepLowest(ofClass, plan.Pool.Images[i].Class, record.role)
		if record.class != classTag(plan, i) { // The image's new class counts as held out only if its old class was.
			keepLowest(ofClass, plan.Pool.Images[i].Class, ofRecordedClass[record.class])
		}
	}
	roles := make([]Role, len(records))
	for i, record := range records {
		if record != nil {
			roles[i] = record.role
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
func (parent *Record) changes(plan *Plan, records []*recordedImage, roles []Role) (changes Changes, changedTests int) {
	count := func(tally *Tally, path string, role Role) {
		tally.add(path)
		if role == Tests {
			changedTests++
		}
	}
	for i, record := range records {
		switch path := splitfile.Identify(plan.Pool, i).Path; {
		case record == nil:
			count(&changes.Added, path, roles[i])
		case record.class != classTag(plan, i):
			count(&changes.Relabelled, path, roles[i])
		}
	}
	present := Seen{}.With(plan.Sums) // Seen serves here as a plain set of content hashes.
	for _, record := range parent.images {
		if isGone := record.sum != 0 && !present.Has(record.sum); isGone {
			count(&changes.Removed, "", record.role)
		}
	}
	return changes, changedTests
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
