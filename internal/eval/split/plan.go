package split

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/filehash"
	"github.com/metrixml/metrix/recipe"
)

// One in testParts classes or images is held out for the test, and by default one in validationParts for a validation fold.
const (
	testParts       = 5
	validationParts = 4
)

// Plan is the split of a set into training, validation and test images. Images are identified by their index in Pool. A Fold (fold.go)
// lists the images that a model trains on, its queries and their gallery. The protocol says whether the queries are of known classes,
// which were trained on, of new classes, or of both.
type Plan struct {
	Pool *dataset.Split // Pool has all labelled images of the set.
	// Protocol says what Test tests: recipe.ProtocolKnown, ProtocolNew or ProtocolBoth. The recipe may ask for others, such as auto.
	Protocol string
	// Given says that Test is a split of the set. Otherwise it was held out, and Final has more images than Test.Train.
	Given bool
	Test  Fold
	// Validation has the folds that divide Test.Train; it is empty if there are too few images. OwnValidation says that the set has its own
	// validation split.
	Validation    []Fold
	OwnValidation bool
	// Final are the images that the delivered model is trained on.
	Final []int
	// Guessed is the number of unlabelled images of a catalogue, which are not in Pool; 0 for other sets.
	Guessed int
	// Bare says that nearly all classes of a catalogue have a single labelled image.
	Bare bool
	// Featured are the images whose features a head search computes, in ascending order. It is nil if it computes them for all images.
	Featured []int

	// Groups has, for each image, the first image that is related to it. Grouped describes what was grouped, and Ungrouped what
	// could not be.
	Groups             []int32
	Grouped, Ungrouped []string
	// Sums has the content hash of each file, as dataset.Files.Sums returns it. It is nil if the files were not read.
	Sums []uint64
	// Hashes has the full-length hashes, by which features are cached. It is nil unless the head is searched.
	Hashes *filehash.Table
	// Settled says that near-duplicates no longer change the groups. Inherited says that the split comes from the run from which this one
	// starts.
	Settled, Inherited bool
	// BeforeGrouping says that the plan is only estimated, and that near-duplicates may still change it.
	BeforeGrouping bool
	// Stored says that the run's folder has this plan. Folded says that the run validates on its folds, and not on whole classes
	// or the test split.
	Stored, Folded bool
	// SinceParent says how the data has changed since the run whose split has just been inherited. ChangedTests is the number of these
	// changes that are of test images.
	SinceParent  Changes
	ChangedTests int
	// Parent is the run from which this one starts, whether or not its split is inherited. It is nil if that is unknown.
	Parent *Parent

	set          *dataset.Set // the undivided dataset
	recipe       *recipe.Recipe
	reading      splitfile.Reading // how the dataset was read, for split.json
	readHashes   []uint64          // content hashes that a worker has read; see NoteSums
	imageSums    []uint64          // ImageSums of the pool; nil unless identical files are left out of the scores of its given splits
	seenQueries  []int             // images that the initial model was fitted on, and that could be queries; in ascending order
	answers      answers           // near-duplicates that thumbnails have shown for this draw
	copyMark     uint64            // result of the function copyMark for the files from which the plan was drawn
	searchSample []int             // images among Featured on which the head is fitted; see Fitted
	unlabelled   []splitfile.Image // unlabelled images of a catalogue
	indexGroups  bool              // the index shows related images, or groups must decide the validation classes for another reason
	division     division          // division is empty until Divide has chosen it.

	// drawWorkload is the largest search for near-duplicates that this draw has needed, or would need if it were not only estimated.
	drawWorkload workload

	// groupsBesideCameras says that the dataset gives images both groups and cameras, and that both hide matches. Groups that metrix has
	// found do not set it.
	groupsBesideCameras bool

	// The following fields are set only for a run that has begun.
	hasBegun        bool
	storedFoldCount int     // storedFoldCount, if not 0, is the number of validation folds, whatever data.validation says.
	openSet         []Fold  // openSet is what OpenSet returns, if it is stored.
	stages          []Stage // stages are what Stages returns for a recipe whose data.refit is storedRefit.
	storedRefit     string  // storedRefit is the data.refit with which stages were stored.
}

// New divides a set as a recipe says. It knows the related images that the index shows, and reads no file.
func New(set *dataset.Set, r *recipe.Recipe) (*Plan, error) {
	p := &Plan{Pool: set.Pool(), set: set, recipe: r, reading: splitfile.Reading{Layout: set.Layout, Halved: set.Halved}}
	if isCatalogue(set, r) {
		p.takeAsCatalogue() // The set's unlabelled images become part of the plan.
	}
	if err := p.checkLearnable(set); err != nil {
		return nil, err
	}
	p.groupsBesideCameras = p.Pool.HasGroupsBesideCameras()
	p.groupByIndex() // This sets Groups (groups.go).
	return p, p.draw()
}

// HasBegun reports whether the plan was taken from a run's folder.
func (p *Plan) HasBegun() bool { return p.hasBegun }

// Source returns the undivided set and the recipe of the plan.
func (p *Plan) Source() (*dataset.Set, *recipe.Recipe) { return p.set, p.recipe }

// Halves reports whether a recipe trains on the first half of the sorted classes, and tests on the second.
func Halves(r *recipe.Recipe) bool {
	return r.Data.Protocol == recipe.ProtocolHalves
}

// draw makes the test and the validation folds for the current groups. It is called again whenever the groups change.
func (p *Plan) draw() error {
	p.openSet, p.stages = nil, nil // What was stored belongs to the previous folds.
	if p.Unscored() {              // A bare catalogue without test images has nothing to hold out.
		p.drawCatalogue()
		return nil
	}
	ownValidation, err := p.chooseTest()
	if err != nil {
		return err
	}
	if p.Given {
		p.Final = p.Test.Train
		p.Test.isGiven = true
		// Queries with an identical training file are not scored, which may change the kinds of classes that remain.
		p.Test = p.withoutCopiedQueries(p.Test)
		p.Protocol = p.Test.Protocol()
	}
	if err := p.checkTest(); err != nil {
		return err
	}
	p.OwnValidation = len(ownValidation) > 0
	if p.OwnValidation {
		if share := p.recipe.Data.Validation; share > 0 {
			return fmt.Errorf("data.validation is %g, but %s has a split for validation: set data.validation to 0", share, p.set.Root)
		}
		// The one fold has the set's validation images as its queries, and trains on the other training images.
		p.Validation = []Fold{p.withoutCopiedQueries(p.fold(without(p.Test.Train, ownValidation), ownValidation))}
	} else if !p.Bare {
		p.crossValidate()
	}
	p.leaveOutSeenQueries() // Queries that the initial model was fitted on are not scored either.
	return nil
}

// chooseTest sets Test, Protocol and Given. If it keeps the set's own splits, it returns the images that the set marks for validation.
func (p *Plan) chooseTest() (ownValidation []int, err error) {
	set, wanted := p.set, p.recipe.Data.Protocol
	// The protocol train, and a bare catalogue, keep the set's splits as auto does.
	if wanted == recipe.ProtocolTrain || p.Bare {
		wanted = recipe.ProtocolAuto
	}
	p.Test, ownValidation = p.givenFold(set)
	p.Protocol = p.Test.Protocol()
	halves := Halves(p.recipe)
	// From here on, p.Protocol says what the given split tests, and wanted what the recipe asks for. The first case that applies decides.
	// set.Halved says that the set has no test split of its own, and halves that the recipe asks for halves.
	mustTestNew := halves || set.IsBenchmark() && !p.hasBegun
	givenFits := !set.Halved && (wanted == recipe.ProtocolAuto || wanted == p.Protocol)
	switch {
	// Halves are asked for, and the given split tests known classes. So its classes are halved.
	case wanted == recipe.ProtocolHalves && p.Protocol == recipe.ProtocolKnown:
		p.Test = p.halve(p.Test, ownValidation)
		p.Protocol = recipe.ProtocolNew
		p.Given = true
		return nil, nil
	// Halves and benchmarks must test only new classes.
	case p.Protocol != recipe.ProtocolNew && mustTestNew:
		return nil, sharedClassesError(set)
	// The given split fits the protocol.
	case halves, givenFits:
		p.Given = true
		return ownValidation, nil
	}
	return nil, p.drawTest(wanted)
}

// drawTest ignores the set's own splits, and holds out test images from the whole pool for the wanted protocol.
func (p *Plan) drawTest(wanted string) error {
	p.Final = span(0, len(p.Pool.Images))
	p.Protocol = wanted
	if wanted == recipe.ProtocolAuto || wanted == recipe.ProtocolAll {
		p.Protocol = recipe.ProtocolBoth
	}
	// deal returns the held-out images of each fold of a cross-validation, by the random numbers of testStream. The test is the first
	// of these folds. holdOut makes a Fold of it, within the bound eval.held_out.
	p.Test = p.holdOut(p.Final, p.deal(p.Final, p.Protocol, oneOf(testParts), testStream)[0])
	if wanted == recipe.ProtocolNew && p.Test.Protocol() != wanted {
		return fmt.Errorf("%s has %d classes, too few to hold out new ones: that takes 4 with two unrelated images or more; use --protocol known", p.set.Root, len(p.Pool.Classes))
	}
	p.Protocol = p.Test.Protocol() // A small set may give only one of the two kinds of queries.
	return nil
}

// crossValidate sets the validation folds, which divide the training images of the test fold.
func (p *Plan) crossValidate() {
	heldShare := oneOf(validationParts)
	if p.storedFoldCount > 0 {
		heldShare = oneOf(p.storedFoldCount)
	} else if share := p.recipe.Data.Validation; share > 0 {
		heldShare = inTotal(share)
	}
	p.Validation = nil
	for _, held := range p.deal(p.Test.Train, p.Protocol, heldShare, validationStream) {
		if len(held) == 0 {
			continue
		}
		f := p.holdOut(p.Test.Train, held)
		p.Validation = append(p.Validation, f)
		if f.limited { // eval.held_out has cut this fold, and further folds would hold out more than that bound.
			return
		}
	}
}

// OpenSet returns folds of the training images with both known and new classes, on which a threshold for "unknown" is calibrated.
func (p *Plan) OpenSet() (folds []Fold) {
	if p.openSet != nil {
		return slices.Clone(p.openSet)
	}
	images := p.Fitted(p.Test.Train) // A head search on a sample fits only on some of them.
	for _, held := range p.deal(images, recipe.ProtocolBoth, oneOf(validationParts), validationStream) {
		if len(held) > 0 {
			folds = append(folds, p.fold(without(images, held), held))
		}
	}
	return p.unseenValidation(folds)
}

// checkLearnable refuses a set from which no similarity can be learned: one with a single class, or with a single image of each class
// and no unlabelled images.
func (p *Plan) checkLearnable(set *dataset.Set) error {
	images, classes := len(p.Pool.Images), len(p.Pool.Classes)
	switch {
	case classes < 2:
		return fmt.Errorf("%s has a single class; there must be two or more", set.Root)
	case images == classes && p.Guessed == 0:
		return fmt.Errorf("%s has too few images to learn from: each of its %d classes, such as %q, has a single one; "+
			"only the head search adapts to such a catalogue, with unlabelled images (metrix help docs/guides/data.md)", set.Root, classes, p.Pool.Classes[0])
	}
	return nil
}

// Notes returns the notes of the set. It adds warnings if the set's splits are not kept, or if a bare catalogue has few unlabelled images.
func (p *Plan) Notes() []string {
	notes := p.Described().Notes()
	if p.Bare && p.Guessed < fewUnlabelled {
		notes = append(notes, fmt.Sprintf("with fewer than %d unlabelled images, the head can be worse than the pretrained model; add a few hundred", fewUnlabelled))
	}
	if !p.Given && !p.set.Halved && p.recipe.Data.Protocol != recipe.ProtocolAll {
		notes = append(notes, fmt.Sprintf("the given splits do not fit --protocol %s, so they are pooled and split anew, and classes of the same name are merged; "+
			"if each split numbers its own identities, give them different names", p.recipe.Data.Protocol))
	}
	return notes
}

// NotComparable returns those of Notes that say that a copy of a benchmark differs from the published one.
func (p *Plan) NotComparable() []string { return p.Described().NotesWith(event.NotComparable) }

// givenFold returns the set's own splits as a fold, and the training images that the set marks for validation.
func (p *Plan) givenFold(set *dataset.Set) (f Fold, validation []int) {
	trainCount, poolSize := len(set.Train.Images), len(p.Pool.Images)
	for i := range trainCount {
		if set.Part(set.Train, i) == "val" {
			validation = append(validation, i)
		}
	}
	train := span(0, trainCount)
	// The pool has the training images first. A test split with separate queries has its own gallery after them. Otherwise the
	// gallery is that of any fold, without the validation images.
	if queries := set.Test.QueryImages; queries > 0 {
		f = p.fold(train, span(trainCount, trainCount+queries))
		f.Gallery = span(trainCount+queries, poolSize)
		return f, validation
	}
	f = p.fold(train, span(trainCount, poolSize))
	f.Gallery = without(f.Gallery, validation)
	return f, validation
}

// halve turns a fold of known classes into one of new classes. It trains on the first half of the sorted classes, and keeps the queries
// and the gallery of the second half.
func (p *Plan) halve(f Fold, validation []int) Fold {
	// middle is the name of the first class of the second half. Of an odd number of classes, the first half has one more.
	middle := slices.Sorted(slices.Values(p.Pool.Classes))[(len(p.Pool.Classes)+1)/2]
	inFirstHalf := func(i int) bool { return p.Pool.Classes[p.Pool.Images[i].Class] < middle }
	inSecondHalf := func(i int) bool { return !inFirstHalf(i) }
	return Fold{
		Train:   slices.DeleteFunc(without(f.Train, validation), inSecondHalf),
		Queries: slices.DeleteFunc(slices.Clone(f.Queries), inFirstHalf),
		Gallery: slices.DeleteFunc(slices.Clone(f.Gallery), inFirstHalf),
	}
}

// sharedClassesError returns the error for a set that has classes in both of its splits.
func sharedClassesError(set *dataset.Set) error {
	both, advice := set.ClassesInBoth(), ""
	if !set.IsBenchmark() {
		advice = ", or use --protocol auto to test with new images of seen classes"
	}
	return fmt.Errorf("%s has classes in both splits (%d, such as %s): classes for testing must not be used in training, so move "+
		"the images of each class to one split%s; `metrix data verify` lists these classes", set.Root, len(both), both[0], advice)
}

// span returns the integers in [lo, hi).
func span(lo, hi int) []int {
	out := make([]int, hi-lo)
	for i := range out {
		out[i] = lo + i
	}
	return out
}

// without returns the images that are not in others. others must be in ascending order.
func without(images, others []int) []int {
	return slices.DeleteFunc(slices.Clone(images), func(i int) bool {
		_, found := slices.BinarySearch(others, i)
		return found
	})
}
