package split

import (
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// In a Plan, Given says that the test split is the dataset's own, and OwnValidation says the same of the validation split. Inherited
// says that the split is that of the run from which this one starts. Final has the images that the delivered model is trained on.
// Test is the fold of the test, and Validation has the folds that divide Test.Train. A Fold lists its training images, its queries and
// its gallery by their indices in Pool. p.set is the undivided dataset, whose training images come first in Pool.

// division says which images the workers of a run get.
type division = string

const (
	undivided division = "undivided" // The workers get the set as it is.
	byClasses division = "classes"   // The workers validate on whole classes of the set's training split.
	byFold    division = "fold"      // The workers get a fold of the pool.
)

// Divide returns the set whose Train a run trains on, and whose Test it evaluates meanwhile. It sets Folded, which says that the
// run validates on the plan's folds, and leaves in Validation only what the run validates on. A head search has many folds, so it
// gets the undivided set.
func (p *Plan) Divide() (*dataset.Set, error) {
	if p.division == "" { // A run that has begun has stored its division.
		if err := p.chooseDivision(); err != nil {
			return nil, err
		}
	}
	switch p.division {
	case undivided:
		return p.withCameraRule(p.set), nil
	case byClasses:
		// The held-out classes become the test split of the returned set. With markGroups, related images among
		// them do not count as matches of each other.
		train := p.Validation[0].Train
		heldOut := without(p.Test.Train, train)
		set := p.set.HoldOutImages(train, heldOut)
		if p.recipe.GroupsNearDuplicates() && !p.OwnValidation {
			p.markGroups(set.Test, heldOut)
		}
		return p.withCameraRule(set), nil
	}
	// The division is byFold. The workers evaluate the first validation fold, or the test if the run does not validate.
	fold := p.Test
	if p.Folded {
		fold = p.Validation[0]
	}
	// A run that delivers its last model selects nothing, so it trains on all images of Final.
	if p.recipe.DeliversLast() {
		fold.Train = p.Final
	}
	// p.Split makes a test split of the fold's queries and gallery. HeldOut marks that split as one for validation.
	set := p.set.Divide(p.Pool.Select(fold.Train), p.Split(fold))
	set.HeldOut = p.Folded
	return set, nil
}

// withCameraRule returns the set with CamerasAlone set on its test images where Plan.Split would set it, so that both score alike.
// CamerasAlone says that only an image's camera hides matches from it, and its group does not. Both hide matches
// only if the dataset itself declares both (groupsBesideCameras). The argument is not changed.
func (p *Plan) withCameraRule(set *dataset.Set) *dataset.Set {
	if p.groupsBesideCameras || !set.Test.HasGroupsBesideCameras() {
		return set
	}
	setCopy := *set
	setCopy.Test = new(*set.Test)
	setCopy.Test.CamerasAlone = true
	return &setCopy
}

// chooseDivision decides on what a new run validates. It sets division and Folded, and drops the validation folds that the run will not use.
func (p *Plan) chooseDivision() error {
	r := p.recipe
	// A head search validates on all folds itself, so its workers get the undivided set.
	p.Folded, p.division = r.Searches(), undivided
	if p.Folded {
		p.sampleForSearch() // It limits the search to a sample of the images, if model.search_images says so.
		return nil
	}
	// The run validates if the recipe asks for it, if the set has a validation split, or if the split is inherited; but never with the
	// protocol train, whose scores are on the training images.
	validates := (r.AsksForValidation() || p.OwnValidation || p.Inherited) && r.Data.Protocol != recipe.ProtocolTrain
	// A run may do without a fold if its test split is given and shares no class with training, as in benchmarks.
	if p.Given && len(p.set.ClassesInBoth()) == 0 && !p.Inherited {
		if validates && p.canValidateEvenly() {
			return p.validateEvenly()
		}
		// The set stays undivided, unless identical files change the test. The workers then need the plan's fold instead.
		if !validates && !p.hasCopiesIn(p.Test) {
			p.Validation = nil
			return nil
		}
	}
	p.division = byFold
	// With a drawn test split, a run that selects a checkpoint validates even unasked, so that the test images do not select it.
	p.Folded = (validates || !p.Given) && len(p.Validation) > 0 && !r.DeliversLast()
	if !p.Folded {
		p.Validation = nil
	}
	return nil
}

// canValidateEvenly reports whether validateEvenly can take the place of a drawn validation fold.
func (p *Plan) canValidateEvenly() bool {
	if p.OwnValidation {
		return !p.hasCopiesIn(p.Validation[0]) // Only the plan's fold leaves identical files out of the scores.
	}
	// Only a drawn fold keeps the bound of eval.held_out on the number of queries.
	isLimited := len(p.Validation) > 0 && p.Validation[0].limited
	// The default share, 1/validationParts, would hold out fewer than two classes.
	hasFewClasses := p.recipe.Data.Validation == 0 && len(p.set.Train.Classes) < 2*validationParts
	// With groups in the index, only a drawn fold keeps each group on one side.
	return !isLimited && !hasFewClasses && !p.indexGroups
}

// ValidatesOnlyIfAsked reports whether it is up to the recipe alone whether a run with the plan has validation images.
func (p *Plan) ValidatesOnlyIfAsked() bool { return p.Given && !p.OwnValidation && !p.Inherited }

// validateEvenly holds out evenly spaced training classes for validation, so that all seeds of a benchmark have the same ones.
// A set with its own validation split holds that out.
func (p *Plan) validateEvenly() error {
	share := p.recipe.Data.Validation
	if share == 0 && !p.OwnValidation {
		share = 1.0 / validationParts
	}
	set, err := p.set.HoldOut(share) // The held-out classes are the result's Test. A share of 0 takes the set's own validation split.
	if err != nil {
		return err
	}
	heldOut := make([]int, len(set.Test.Images))
	for i := range heldOut {
		heldOut[i] = set.Place(set.Test, i) // Place returns the image's index in the pool.
	}
	// The only fold trains on the other training images, and has the held-out ones as its queries.
	p.Validation = []Fold{p.fold(without(p.Test.Train, heldOut), heldOut)}
	p.division = byClasses
	return nil
}

// Trained returns the images that the batches of a run are drawn from, given the set that Plan.Divide returns.
func Trained(set *dataset.Set, plan *Plan, r *recipe.Recipe) *dataset.Split {
	if r.Searches() { // A head search gets the undivided set. Fitted keeps the images of its sample, if it takes one.
		return plan.Pool.Select(plan.Fitted(plan.Final))
	}
	return set.Train
}
