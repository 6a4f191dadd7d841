package earlier

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/recipe"
)

// Open opens a dataset with today's reader: for training, or with all its images if everything is true. Whoever supplies the
// function closes the sets that it has opened.
type Open func(ctx context.Context, data string, reading dataset.Reading, everything bool) (*dataset.Set, error)

// Reads reports whether an earlier release began the run with this split.json, so that its dataset must be opened with Find.
func Reads(f *splitfile.File) bool { return f.Reading == nil || f.Reading.Earlier }

// search looks for the way in which a run of an earlier release read the dataset at the path data. file is the run's split.json.
type search struct {
	open   Open
	data   string
	file   *splitfile.File
	recipe *recipe.Recipe
}

// Find returns the dataset at an absolute path as a run of an earlier release read it. It also returns the run's own images,
// which are the dataset without the images that were added since. If the dataset has changed in another way, own is nil, and
// read is the reading that shows the fewest changes, if any.
func Find(ctx context.Context, open Open, data string, f *splitfile.File, r *recipe.Recipe) (read, own *dataset.Set) {
	s := search{open, data, f, r}
	// Each reading is tried in turn. f.Identifies reports whether a set has the stored digest. f.Own returns the run's images in
	// a set, with the stored labels and groups, or nil. misfits are the sets that differ from the run's by more than added images.
	var misfits []*dataset.Set
	for _, reading := range s.readings() {
		set, err := s.read(ctx, reading, false)
		if err != nil {
			continue
		}
		if s.isUnrelated(set) {
			return nil, nil
		}
		if !reading.Verbatim && s.hasLaterRelations(ctx, set) {
			continue
		}
		if set = s.asFirst(set, reading); set == nil {
			continue
		}
		if f.Digest == "" { // No digest is stored here, so the workers compare the dataset with the checkpoint.
			return set, set
		}
		found := f.Own(set)
		if found == nil {
			misfits = append(misfits, set)
			continue
		}
		// The set has the run's images, and differs only in how the reader names or groups them. So the run's view counts as read.
		if found != set && f.Identifies(set) && s.keepsLabels(set) {
			set = found
		}
		// The annotations are the groups and the validation split. The reading is right if no digest of them is stored, or if the
		// digest matches, with or without the images that were added since.
		if f.Annotations == "" || splitfile.AnnotationsOf(set) == f.Annotations || !f.Identifies(set) && splitfile.AnnotationsOf(found) == f.Annotations {
			return set, found
		}
		if own == nil { // The groups may have been edited, unless another reading gives the run's groups.
			read, own = set, found
		}
	}
	// No reading gives the run's annotations. A run that read its dataset as 0.7.0 did keeps the first reading with its images.
	// For any other run, and if no reading has the images, the set is rebuilt from the list in split.json.
	if own != nil && r.Version >= withLastDetection {
		return read, own
	}
	if set := s.relist(ctx); set != nil {
		return set, set
	}
	if own == nil && misfits != nil {
		read = slices.MinFunc(misfits, func(a, b *dataset.Set) int { return s.distance(a) - s.distance(b) })
	}
	return read, own
}

// hasLaterRelations reports whether a set has groups, cameras or boxes that 0.7.0 did not read. It checks only if split.json
// has no digest of the annotations, which would reveal them.
func (s search) hasLaterRelations(ctx context.Context, set *dataset.Set) bool {
	related := func(im dataset.Image) bool { return im.Group > 0 || im.Camera > 0 || !im.Box.Empty() }
	if s.file.Annotations != "" || !slices.ContainsFunc(set.Train.Images, related) && !slices.ContainsFunc(set.Test.Images, related) {
		return false
	}
	then, err := s.read(ctx, s.verbatim(), false)
	return err == nil && (then.Digest() != set.Digest() || splitfile.AnnotationsOf(then) != splitfile.AnnotationsOf(set))
}

// distance counts the images that are only in the set or only in split.json.
func (s search) distance(set *dataset.Set) int {
	listed := map[splitfile.Identity]bool{}
	for _, im := range s.file.Images {
		listed[im.Identity] = true
	}
	pool, added := set.Pool(), 0
	for i := range pool.Images {
		if im := splitfile.Identify(pool, i); listed[im] {
			delete(listed, im)
		} else {
			added++
		}
	}
	return added + len(listed)
}

// read opens the dataset. A verbatim reading also accepts ambiguous names in a zip, which it guesses as 0.7.0 did.
func (s search) read(ctx context.Context, reading dataset.Reading, everything bool) (*dataset.Set, error) {
	if reading.Verbatim {
		ctx = archive.WithZipNames(ctx, GuessZipNames)
	}
	return s.open(ctx, s.data, reading, everything)
}

// readings returns the readings to try, the likeliest first.
func (s search) readings() []dataset.Reading {
	plain := s.recipe.Data.Reading()
	all := []dataset.Reading{plain, s.verbatim()}
	// Semi.Unlabelled is the number of unlabelled images in a batch. The digest of such a run lacks the rows without a label, so
	// only verbatim readings are tried.
	if s.recipe.Semi.Unlabelled > 0 {
		all = all[1:]
	}
	// If the recipe left the layout to detection, the run's release may have detected another one than today's reader does.
	if plain.Layout == dataset.LayoutAuto && plain.Pattern+plain.Label == "" {
		for _, layout := range []string{dataset.LayoutFolder, dataset.LayoutNested, dataset.LayoutNames} {
			all = append(all, dataset.Reading{Layout: layout, Verbatim: true})
		}
	}
	return all
}

// verbatim is the recipe's reading without the text checks, groups, cameras and boxes that were added after 0.7.0.
func (s search) verbatim() dataset.Reading {
	reading := s.recipe.Data.Reading()
	reading.Verbatim = true
	return reading
}

// isUnrelated reports whether a set has none of the file names of the listed images, so that no other reading is worth trying.
func (s search) isUnrelated(set *dataset.Set) bool {
	if len(s.file.Images) == 0 || s.file.Identifies(set) {
		return false
	}
	names := map[string]bool{}
	for _, im := range s.file.Images {
		names[path.Base(im.Path)] = true
	}
	pool := set.Pool()
	for i := range pool.Images {
		if names[path.Base(splitfile.Identify(pool, i).Path)] {
			return false
		}
	}
	return true
}

// mayRename reports whether today's reader may give another name to the whole class with this label. From the version
// withLastDetection on, only a list of class names can rename a class, and only if its label is a number.
func (s search) mayRename(label string) bool {
	_, err := strconv.Atoi(label)
	return s.recipe.Version < withLastDetection || err == nil
}

// keepsLabels reports whether a set with the run's digest has the run's labels, apart from those that the reader may have renamed.
func (s search) keepsLabels(set *dataset.Set) bool {
	pool := set.Pool()
	for i, im := range s.file.Images {
		if splitfile.Identify(pool, i).Label != im.Label && !s.mayRename(im.Label) {
			return false
		}
	}
	return true
}

// asFirst returns a set as it was read by the oldest releases, which did not list their images in split.json. It returns nil
// if they would have chosen another layout.
func (s search) asFirst(set *dataset.Set, reading dataset.Reading) *dataset.Set {
	r := s.recipe
	// The first two releases (WasLegacy) detected none of the later layouts, and read a table only if it was the given path.
	if r.WasLegacy() && reading.Layout == dataset.LayoutAuto {
		later := []string{dataset.LayoutNested, dataset.LayoutNames, dataset.LayoutMarket, dataset.LayoutOmniglot}
		if slices.Contains(later, set.Layout) || set.Layout == dataset.LayoutTable && set.TableFile != s.data {
			return nil
		}
	}
	// Before withCatalogues, the folder "unlabelled" was a class. If split.json lists the images, relist can restore it instead.
	if r.Version < withCatalogues && len(s.file.Images) == 0 {
		set = withUnlabelledClass(set)
	}
	if !isFirst(r) {
		return set
	}
	// The first three releases read no groups. The first two read only paths and classes from a table, and no cameras from the
	// other layouts, except for benchmarks and packs. A pack is a dataset that dataset.Pack has written.
	switch {
	case !r.WasLegacy() || set.IsBenchmark() || set.Layout == dataset.LayoutPack:
		return changeImages(set, withoutGroup)
	case set.Layout == dataset.LayoutTable:
		return changeImages(set, func(im dataset.Image) dataset.Image { return dataset.Image{Path: im.Path, Class: im.Class} })
	}
	return changeImages(set, withoutCamera)
}

func withoutGroup(im dataset.Image) dataset.Image {
	im.Group = 0
	return im
}

func withoutCamera(im dataset.Image) dataset.Image {
	im.Camera = 0
	return im
}

// changeImages returns a set with a function applied to its images. It returns the same set if no image changes.
func changeImages(set *dataset.Set, change func(dataset.Image) dataset.Image) *dataset.Set {
	differs := func(im dataset.Image) bool { return change(im) != im }
	if !slices.ContainsFunc(set.Train.Images, differs) && !slices.ContainsFunc(set.Test.Images, differs) {
		return set
	}
	out := *set
	out.Train, out.Test = new(*set.Train), new(*set.Test)
	for _, part := range []*dataset.Split{out.Train, out.Test} {
		part.Images = slices.Clone(part.Images)
		for i, im := range part.Images {
			part.Images[i] = change(im)
		}
	}
	return &out
}

// withUnlabelledClass returns a set in which the folder "unlabelled" is an ordinary class, if the dataset consists of class
// folders without splits. It returns any other set unchanged.
func withUnlabelledClass(set *dataset.Set) *dataset.Set {
	// with has the unlabelled images appended to its training split. It is set itself if there are none.
	with := set.WithUnlabelled()
	nested := set.Layout == dataset.LayoutNested
	if with == set || !set.Halved || set.Layout != dataset.LayoutFolder && !nested {
		return set
	}
	// The unlabelled images join the pool under the names of their folders. The classes are then sorted by label and halved
	// again, with the larger half for training.
	pool := set.Pool()
	var rows []row
	for i, im := range slices.Concat(pool.Images, with.Train.Images[len(set.Train.Images):]) {
		label, _, _ := strings.Cut(im.Path, "/")
		if i < len(pool.Images) {
			label = pool.Classes[im.Class]
		} else if nested {
			label = path.Dir(im.Path)
		}
		rows = append(rows, row{Image: im, label: label})
	}
	slices.SortStableFunc(rows, byLabel)
	labels := slices.CompactFunc(slices.Clone(rows), func(a, b row) bool { return a.label == b.label })
	half := slices.IndexFunc(rows, func(r row) bool { return r.label == labels[(len(labels)+1)/2].label })
	train, _ := splitOf(pool, pool.Root, rows[:half], byLabel, 0)
	test, _ := splitOf(pool, pool.Root, rows[half:], byLabel, 0)
	return set.WithSplits(train, test, 0).WithoutNotes()
}
