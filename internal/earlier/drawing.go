package earlier

import (
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// These are the recipe versions at which the reading or splitting of datasets changed.
const (
	withGroups        = 2  // Splits are stored, and keep related images together.
	withExactShares   = 3  // data.validation is no longer rounded, and groups connect classes.
	withCatalogues    = 6  // The folder "unlabelled" is no class.
	withLastDetection = 10 // Datasets are read as in 0.7.0.
)

// isFirst reports whether a run was started by one of the first three releases, which knew no groups and stored no split.
// WasLegacy is true for a recipe with the protocol of the first two, whatever its version.
func isFirst(r *recipe.Recipe) bool { return r.Version < withGroups || r.WasLegacy() }

// MissingSplit returns an empty stand-in for the split.json that a resumed run lacks. It returns nil if the run's release
// would have written that file.
func MissingSplit(r *recipe.Recipe) *splitfile.File {
	if isFirst(r) {
		return new(splitfile.File)
	}
	return nil
}

// Drawing says how the folds of a run follow from its stored groups and roles. The zero value is today's way.
type Drawing struct {
	Own             bool // Own says that the stored roles are the run's own. A refit has the file of the run that it refits.
	Ungrouped       bool // Ungrouped says that no images are related.
	Evenly          bool // Evenly says that given splits are validated on whole classes, whatever the groups of their images.
	Refits          bool // Refits says that a drawn test split is followed by a refit, whatever data.refit says.
	ValidationFolds int  // ValidationFolds, if not 0, takes the place of data.validation.
}

// DrawingOf returns the Drawing of a run whose split.json has no folds. It also returns the dataset as the run saw it: with or
// without given splits (Set.Halved).
func DrawingOf(f *splitfile.File, set *dataset.Set, r *recipe.Recipe) (*dataset.Set, Drawing) {
	// A refit trains on held-out images too, and has a split.json that was drawn with the protocol of the run that it refits.
	isRefit := (r.Data.Protocol == recipe.ProtocolAll || r.Data.Protocol == recipe.ProtocolTrain) && !agrees(f, r, "data.protocol")
	how := Drawing{
		Own:       !isRefit && agrees(f, r, "seed"),
		Ungrouped: isFirst(r),
		Evenly:    isFirst(r) || r.Version < withExactShares,
		// Before withGroups, a head search, in which validation chooses how the head is made, was followed by a refit.
		Refits: r.Version < withGroups && r.Searches(),
	}
	// Those releases rounded the validation share to one of a whole number of folds.
	if share := r.Data.Validation; share > 0 && how.Evenly {
		how.ValidationFolds = max(2, int(math.Round(1/share)))
	}
	if halved := wasHalved(f, set); halved != set.Halved {
		set = new(*set)
		set.Halved = halved
	}
	return set, how
}

// agrees reports whether a recipe has the value of a key with which the split in f was drawn. It is true if f states no value.
// f.DrawnBy lists the settings of that drawing as key=value, separated by spaces.
func agrees(f *splitfile.File, r *recipe.Recipe, key string) bool {
	return !strings.Contains(f.DrawnBy, key+"=") || drawnWith(f, r.Settings(key)[0])
}

// drawnWith reports whether the split in f was drawn with a setting, which has the form key=value.
func drawnWith(f *splitfile.File, setting string) bool {
	return slices.Contains(strings.Fields(f.DrawnBy), setting)
}

// wasHalved reports whether a run found no given splits in its dataset; see Set.Halved. The stored roles tell that, unless the
// run's protocol may have overruled the splits; then today's reader decides.
func wasHalved(f *splitfile.File, today *dataset.Set) bool {
	if len(f.Images) == 0 {
		return today.Halved
	}
	// given says that the run tested on the test split of its dataset. With the protocol auto, that decides. With halves, legacy
	// and all, the roles prove nothing. With any other protocol, a run that tested on other images counts as having no splits.
	switch given := testsSecondPart(f); {
	case drawnWith(f, "data.protocol=auto"):
		return !given
	case drawnWith(f, "data.protocol=halves"), drawnWith(f, "data.protocol=legacy"), drawnWith(f, "data.protocol=all"), given:
		return today.Halved
	}
	return true
}

// testsSecondPart reports whether the images with the role test are exactly the dataset's test split. f lists that split last,
// after the f.FirstHalf images of the training split.
func testsSecondPart(f *splitfile.File) bool {
	for i, im := range f.Images {
		if (im.Role == splitfile.Test) != (i >= f.FirstHalf) {
			return false
		}
	}
	return true
}
