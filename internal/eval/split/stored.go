package split

import (
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// This file converts a Plan to split.json. Most fields keep their names, and splitfile.File, Folds and Fold explain each of them.
// A dataset.Set is a whole dataset, and a dataset.Split is a list of images, such as the set's training or test images.

// mostListed is the largest pool whose images split.json lists although the split does not need them. Such a list only lets a later
// command tell which images have changed (Inventory). It is limited because every worker reads it.
const mostListed = 1_000_000

// roleNames returns the stored name of each Role, indexed by the Role.
func roleNames() []string {
	return []string{Trains: splitfile.Train, Validates: splitfile.Val, Tests: splitfile.Test}
}

// drawnBy returns the settings of a recipe that its folds follow from, each as KEY=VALUE.
func drawnBy(r *recipe.Recipe) []string {
	return r.Settings("seed", "data.protocol", "data.validation", "eval.held_out", "eval.gallery", "model.search", "model.search_images")
}

// isDrawnBy reports whether a recipe has the settings that a file states. A key that the file lacks makes no difference.
func isDrawnBy(f *splitfile.File, r *recipe.Recipe) bool {
	own := drawnBy(r)
	for setting := range strings.FieldsSeq(f.DrawnBy) {
		if !slices.Contains(own, setting) {
			return false
		}
	}
	return true
}

// Store writes the split to the output folder of a run.
func Store(out string, plan *Plan) error {
	text, err := Encode(plan)
	if err != nil {
		return err
	}
	return rundir.WriteSplit(out, text)
}

// Encode returns what Store writes.
func Encode(plan *Plan) ([]byte, error) {
	set, r := plan.Source()
	f := splitfile.File{
		// Digest hashes the dataset's index. Guessed counts the unlabelled images of a catalogue, which the digest then includes.
		// Annotations hashes the groups and the validation split that the dataset declares.
		Format: rundir.SplitFormat, Digest: splitfile.DigestOf(set, plan.Guessed > 0), Annotations: splitfile.AnnotationsOf(set),
		// FirstHalf is where the set's test images begin in the pool. Reading is how the dataset was read.
		DrawnBy: strings.Join(drawnBy(r), " "), FirstHalf: len(set.Train.Images), Reading: &plan.reading, Folds: plan.folds(),
		// Grouped and Ungrouped are texts about related images. Settled says that near-duplicates no longer change the groups, and
		// ByIndex that the split was decided without reading the files.
		Grouped: plan.Grouped, Ungrouped: plan.Ungrouped, Settled: plan.Settled, Inherited: plan.Inherited, ByIndex: plan.Sums == nil,
		// Hashes are full-length hashes, by which a head search caches features. Copy identifies the copy of the dataset that was split.
		Hashes: plan.Hashes, Unlabelled: plan.unlabelled, Copy: plan.copyMark, Parent: (*splitfile.Parent)(plan.Parent),
	}
	// The list is needed for a drawn split, and for one that has used the files' contents. Otherwise it serves only the inventory.
	needsList := !plan.Given || !f.ByIndex
	if needsList || len(plan.Pool.Images) <= mostListed {
		f.Images = plan.list()
	}
	return f.Encode()
}

// list returns the images of the pool in their stored form. It takes their annotations from the set, since the pool may have dropped
// the groups that the dataset declares. The pool has the set's training images and then its test images.
func (p *Plan) list() []splitfile.Image {
	names, roles, sums := roleNames(), p.Roles(), p.KnownSums()
	images := make([]splitfile.Image, 0, len(roles))
	for _, part := range []*dataset.Split{p.set.Train, p.set.Test} {
		for _, im := range part.Images {
			i := len(images) // the image's index in the pool
			// Identity is the path, label and box. Group is the index of the first related image, and Super the super class.
			images = append(images, splitfile.Image{
				Identity: splitfile.Identify(p.Pool, i), Role: names[roles[i]], Group: p.Groups[i],
				DeclaredGroup: im.Group, Camera: im.Camera, Super: im.Super, Episode: im.Episode,
			})
			if sums != nil {
				images[i].Sum = sums[i]
			}
		}
	}
	return images
}

// folds returns the folds and the decisions of the plan in their stored form. PlacesOf compresses a list of indices in the pool.
func (p *Plan) folds() *splitfile.Folds {
	folds := &splitfile.Folds{
		// Folded says that the run validates on its folds, and Bare that nearly all classes of a catalogue have one labelled image.
		// Division says how Divide has chosen the images that the workers train on.
		Protocol: p.Protocol, Given: p.Given, OwnValidation: p.OwnValidation, Folded: p.Folded, Bare: p.Bare, Division: p.division,
		IgnoresGroups: !hasGroups(p.Pool) && (hasGroups(p.set.Train) || hasGroups(p.set.Test)),
		// imageSums is set only if identical files are left out of the scores of given splits.
		IgnoresCopies: p.imageSums != nil, GroupsBesideCameras: p.groupsBesideCameras,
		// Refit is the data.refit for which Stages were planned. SeenQueries are queries that the initial model was fitted on.
		Stages: Stages(p.recipe, p), Refit: p.recipe.Data.Refit, SeenQueries: splitfile.PlacesOf(p.seenQueries),
		// Final trains the delivered model. A head search computes the features of Featured, and fits its head on Fitted.
		Test: p.Test.stored(), Final: splitfile.PlacesOf(p.Final), Featured: splitfile.PlacesOf(p.Featured), Fitted: splitfile.PlacesOf(p.searchSample),
	}
	for _, f := range p.Validation {
		folds.Validation = append(folds.Validation, f.stored())
	}
	// A head search also has folds with known and new classes, on which it calibrates the threshold for "unknown".
	if p.recipe.Searches() {
		for _, f := range p.OpenSet() {
			folds.OpenSet = append(folds.OpenSet, f.stored())
		}
	}
	return folds
}

// hasGroups reports whether an image of s has a group that the dataset declares. Group is 0 for an image without one.
func hasGroups(s *dataset.Split) bool {
	return slices.ContainsFunc(s.Images, func(im dataset.Image) bool { return im.Group > 0 })
}

// stored returns the fold as split.json has it. Known, Copied, Fitted and WholeGallery are counts of images, not lists.
func (f Fold) stored() splitfile.Fold {
	return splitfile.Fold{
		Train: splitfile.PlacesOf(f.Train), Queries: splitfile.PlacesOf(f.Queries), Gallery: splitfile.PlacesOf(f.Gallery),
		Known: f.Known, Copied: f.Copied, Fitted: f.Fitted, Given: f.isGiven, Limited: f.limited, WholeGallery: f.wholeGallery,
	}
}

// KnownSums returns the content hashes of the pool's files as the run has last read them, with 0 for an unknown one. It is nil if none
// are known. The hashes of NoteSums take precedence over p.Sums, with which the split was decided.
func (p *Plan) KnownSums() []uint64 {
	if p.readHashes != nil {
		return p.readHashes
	}
	return p.Sums
}

// NoteSums records the content hashes that a worker has read from the set that Divide returned. They are new if the split was decided
// without them, or if a broken image was repaired since. The plan must then be stored again, so that it identifies the data that was
// trained on.
func (p *Plan) NoteSums(divided *dataset.Set, sums []uint64) {
	if len(sums) != len(divided.Train.Images)+len(divided.Test.Images) { // the worker was stopped before it had read them
		return
	}
	hashes := make([]uint64, len(p.Pool.Images))
	copy(hashes, p.KnownSums())
	// sums has the hashes of the divided set's training images and then of its test images. Place gives an image's index in the pool.
	for _, part := range []*dataset.Split{divided.Train, divided.Test} {
		for i, sum := range sums[:len(part.Images)] {
			if sum != 0 && part.Images[i].Class >= 0 { // unlabelled images are not in the pool
				hashes[divided.Place(part, i)] = sum
			}
		}
		sums = sums[len(part.Images):]
	}
	if !slices.Equal(hashes, p.KnownSums()) {
		p.readHashes = hashes
		p.Stored = false // The run's folder no longer has this plan.
	}
}
